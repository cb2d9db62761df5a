//! Wrong clocks, forgotten flags and shared keys delete nothing, and hide nothing from a reader.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use tidings::crypto::Profile;
use tidings::store::{Commit, Event, Rank, Read, Request};
use tidings::wire::Publication;
use tidings::{RealmId, WallMs};
use tidings_tokio::LogStore;

use crate::common::{folder, numbers, publish_to, stdout, wait_until};
use crate::faults::checks::in_memory;
use crate::faults::commands::Tidings;
use crate::faults::history::shift_clocks;
use crate::faults::party::{Ended, Party, Signal};

/// A station on one data folder, whose flags change from run to run.
struct Site {
    commands: Tidings,
    folder: PathBuf,
    station: Party,
    /// The flag that names the running station.
    at: Option<String>,
}

impl Site {
    fn new() -> Self {
        let folder = folder("faults");
        println!("the logs are in {}", folder.display());
        Self {
            commands: in_memory(),
            station: Party::new(folder.join("station.log")),
            folder,
            at: None,
        }
    }

    /// Returns the site, and a function that sets the offset of all its wall clocks.
    fn with_clock() -> Option<(Self, impl Fn(&str))> {
        let mut site = Self::new();
        let clock = shift_clocks(&mut site.commands, &site.folder)?;
        let environment = &mut site.commands.environment;
        environment.push(("FAKETIME_NO_CACHE", "1".into()));
        Some((site, move |offset: &str| {
            crate::common::shifted_clock::set(&clock, offset)
        }))
    }

    /// Starts the station again with these flags, and returns its log.
    fn restart(&mut self, flags: &str) -> String {
        if self.at.is_some() {
            self.station.stop(Signal::TERM);
        }
        let key = self.commands.key(&self.folder, 0);
        let line = format!("station --listen tcp://127.0.0.1:0 --key {key} --data data {flags}");
        self.station
            .start(self.commands.command(&self.folder, &line));
        self.station.wait_for_log("Ctrl-C");
        let log = self.station.log();
        let address = log
            .split("listening on ")
            .nth(1)
            .unwrap()
            .split_whitespace()
            .next();
        self.at = Some(format!("--station {}", address.unwrap()));
        log
    }

    fn run(&self, line: &str) -> (String, Ended) {
        let line = format!("{line} {}", self.at.as_ref().unwrap());
        let output = self.commands.command(&self.folder, &line).output().unwrap();
        let ended = Ended {
            code: output.status.code(),
            log: crate::common::stderr(&output),
        };
        (stdout(&output).replace('\n', " "), ended)
    }

    #[track_caller]
    fn publish(&self, topic: &str, message: &str) {
        let (_, Ended { code, log }) = self.run(&format!("pub demo/{topic} -m {message}"));
        assert_eq!(code, Some(0), "{log}");
    }

    /// Checks the lines and the exit code of a reader of `demo/a` that starts with these flags.
    #[track_caller]
    fn assert_reads(&self, flags: &str, lines: &str, code: i32) -> String {
        let (read, ended) = self.run(&format!("sub demo/a --from open --until-now {flags}"));
        assert_eq!(
            (read.trim(), ended.code),
            (lines, Some(code)),
            "{}",
            ended.log
        );
        ended.log
    }
}

#[test]
#[ignore = "slow"]
fn a_clock_that_is_40_days_ahead_deletes_nothing() {
    let Some((mut site, set_clock)) = Site::with_clock() else {
        return;
    };
    site.restart("--keep demo=7d");
    site.publish("a", "1");
    set_clock("+40d");
    site.publish("b", "wrong");
    site.station.wait_for_log("expiry_held");
    site.assert_reads("--since start --resume position", "1", 0);
    set_clock("+0");
    site.publish("a", "2");
    site.assert_reads("--resume position", "2", 0);
    site.restart("--keep demo=7d");
    site.assert_reads("--since start", "1 2", 0);

    set_clock("+40d");
    for _ in 0..2 {
        site.restart("--keep demo=7d");
        site.publish("b", "wrong");
        site.station.wait_for_log("expiry_held");
    }
    set_clock("+0");
    site.restart("--keep demo=7d");
    site.assert_reads("--since start", "1 2", 0);
}

#[test]
#[ignore = "slow"]
fn lines_of_a_clock_that_was_behind_are_never_missing_in_silence() {
    let Some((mut site, set_clock)) = Site::with_clock() else {
        return;
    };
    site.restart("--keep demo=7d");
    for (offset, line) in [("+0", "1"), ("-1h", "2"), ("+0", "3")] {
        set_clock(offset);
        site.publish("a", line);
    }
    let log = site.assert_reads("--since 30m", "1 3", 1);
    assert!(log.contains("gaps 1"), "{log}");
    site.assert_reads("--since 2h", "1 2 3", 0);
}

#[test]
#[ignore = "slow"]
fn only_a_stated_value_shortens_the_retention() {
    let mut site = Site::new();
    let expect = |log: String, part: &str| assert!(log.contains(part), "{log}");
    expect(
        site.restart("--keep demo=forever"),
        "forever, up to 4.0 GiB",
    );
    site.publish("a", "1");
    expect(site.restart("--keep demo"), "forever, up to 4.0 GiB");
    expect(
        site.restart("--keep demo=1y --keep-bytes 9GiB"),
        "was kept forever",
    );
    site.publish("a", "2");
    expect(site.restart("--keep demo"), "for 1year, up to 9.0 GiB");
    site.assert_reads("--since 2y", "1 2", 0);
    expect(
        site.restart("--keep demo --keep-bytes 5GiB --keep-full evict"),
        "was kept up to 9.0 GiB",
    );
}

#[test]
#[ignore = "slow"]
fn a_run_that_a_program_has_marked_as_unkept_gives_readers_one_gap() {
    let mut site = Site::new();
    site.restart("--keep demo=7d");
    site.publish("a", "1");
    site.assert_reads("--since start --resume position", "1", 0);
    site.station.stop(Signal::TERM);
    site.at = None;
    LogStore::mark_unkept(&site.folder.join("data"), &[]);
    let log = site.restart("--keep demo");
    assert!(log.contains("for 7d"), "{log}");
    site.publish("a", "2");
    let log = site.assert_reads("--resume position", "2", 1);
    assert!(log.contains("gaps 1"), "{log}");
    site.assert_reads("--resume position", "", 0);
    site.assert_reads("--since start", "1 2", 1);
}

#[test]
#[ignore = "slow"]
fn the_size_limit_refuses_what_cannot_fit_and_warns_of_what_it_removes() {
    let mut site = Site::new();
    site.restart("--keep demo=7d --keep-bytes 1MiB --keep-full evict");
    let publish = |site: &Site, kib: usize| {
        let at: Vec<_> = site.at.as_ref().unwrap().split(' ').collect();
        publish_to("demo/large", &at, &vec![b'x'; kib << 10])
    };
    site.publish("a", "1");
    let (code, log) = publish(&site, 1000);
    assert!(code != 0 && log.contains("too_large"), "{log}");
    site.assert_reads("--since start", "1", 0);
    assert!(!site.station.log().contains("log_evicting"));

    for _ in 0..2 {
        assert_eq!(publish(&site, 895).0, 0);
    }
    site.station.wait_for_log("log_evicting");
    // After a restart, the publication must come from the disk.
    site.restart("--keep demo=7d --keep-bytes 1MiB");
    let (read, _) = site.run("sub demo/large --from open --since start --until-now");
    assert_eq!(read.trim().len(), 895 << 10);
}

/// Appends a copy of each entry of a stopped station's log, as a late peer would.
fn append_copies(data: &Path) {
    let mut store = LogStore::open(data, RealmId::of_name("demo")).unwrap();
    let extent = store.contents().extent;
    let read = Read {
        after: 0,
        until: extent.last,
        filter: None,
        last_values: false,
        max_bytes: usize::MAX,
    };
    let Event::Read(page) = store.handle(Request::Read(read)) else {
        panic!("a page is expected");
    };
    for mut entry in page.entries.into_iter().rev() {
        // The publication follows a header of 17 bytes.
        let copy = Publication::parse(&entry.bytes[17..], Profile::ED25519).unwrap();
        let rank = Rank {
            publisher: copy.publisher,
            epoch: copy.epoch.unwrap(),
            seq: copy.seq,
        };
        (entry.number, entry.stored_at) = (store.contents().extent.last + 1, extent.last_at);
        store.handle(Request::Commit(Commit {
            entries: vec![(entry, Some(rank))],
            state: None,
            remove_before: WallMs::new(0),
            max_bytes: u64::MAX,
            usage: None,
        }));
    }
    assert_eq!(store.contents().extent.last, 2 * extent.last);
}

#[test]
#[ignore = "slow"]
fn a_service_takes_the_last_value_back_from_a_later_run_of_its_key() {
    let mut site = Site::new();
    site.restart("--keep demo=1d");
    let (key, at) = (site.commands.key(&site.folder, 1), site.at.clone().unwrap());
    let mut service = Party::new(site.folder.join("service.log"));
    let line = format!("pub demo/a --key {key} {at}");
    let mut input = service.start(site.commands.command(&site.folder, &line));
    writeln!(input, "1").unwrap();
    wait_until(|| site.run("sub demo/a --from open --last --until-now").0 == "1 ");
    site.publish("a", &format!("manual --key {key}"));
    site.assert_reads("--last", "manual", 0);
    input.write_all(numbers(2, 31).as_bytes()).unwrap();
    drop(input);
    assert_eq!(service.wait().code, Some(0));
    site.assert_reads("--last", "30", 0);

    site.station.stop(Signal::TERM);
    site.at = None;
    append_copies(&site.folder.join("data"));
    site.restart("--keep demo");
    site.assert_reads("--last", "30", 0);
}

#[test]
#[ignore = "slow"]
fn a_resuming_reader_gets_the_lines_of_a_publisher_that_returned_to_a_snapshot() {
    let mut site = Site::new();
    site.restart("--keep demo=7d");
    let key = site.commands.key(&site.folder, 1);
    let epochs = site.folder.join(format!("{key}.epoch"));
    // The stored epoch is ahead of the clock, so the time of a run does not affect its epoch.
    let snapshot = "4000000000000000\n";
    let mut published = 0;
    // A run may begin above or below the runs that the snapshot has undone.
    for runs in [1, 1, 4, 1, 1] {
        fs::write(&epochs, snapshot).unwrap();
        for _ in 0..runs {
            published += 1;
            site.publish(&format!("a --key {key}"), &published.to_string());
            let flags = "--since start --resume positions";
            site.assert_reads(flags, &published.to_string(), 0);
        }
    }
}
