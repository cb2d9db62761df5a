//! Wrong clocks, forgotten flags and shared keys delete nothing, and hide nothing from a reader.

use std::fs;
use std::path::PathBuf;

use tidings_tokio::LogStore;

use crate::common::{folder, publish_to, stdout};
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
