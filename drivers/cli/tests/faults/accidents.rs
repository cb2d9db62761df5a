//! Wrong clocks, forgotten flags and shared keys delete nothing, and hide nothing from a reader.

use tidings_tokio::LogStore;

use crate::common::TIMEOUT;
use crate::daily_use::site::{Process, Site};

const STATION: &str = "--station tcp://127.0.0.1:PORT";

/// Starts a station on the folder `data`.
fn start(site: &Site, flags: &str) -> Process {
    let line = format!("station --listen tcp://127.0.0.1:PORT --data data {flags}");
    site.start(&line).awaits("Ctrl-C")
}

fn restart(site: &Site, station: Process, flags: &str) -> Process {
    station.stops("-TERM", 0);
    start(site, flags)
}

#[track_caller]
fn publish(site: &Site, topic: &str, message: &str) {
    let line = format!("pub demo/{topic} -m {message} {STATION}");
    site.start(&line).exits(0);
}

/// Checks the lines and the exit code of a reader of `demo/a` that starts with these flags.
#[track_caller]
fn assert_reads(site: &Site, flags: &str, lines: &str, code: i32) -> Process {
    let line = format!("sub demo/a --from open --until-now {flags} {STATION}");
    let reader = site.start(&line).exits(code);
    assert_eq!(reader.out().replace('\n', " ").trim(), lines);
    reader
}

#[test]
#[ignore = "slow"]
fn a_clock_that_is_40_days_ahead_deletes_nothing() {
    let Some(site) = Site::shifted() else { return };
    let mut station = start(&site, "--keep demo=7d");
    publish(&site, "a", "1");
    site.shift("+40d");
    publish(&site, "b", "wrong");
    station = station.awaits("expiry_held");
    assert_reads(&site, "--since start --resume position", "1", 0);
    site.shift("+0");
    publish(&site, "a", "2");
    assert_reads(&site, "--resume position", "2", 0);
    station = restart(&site, station, "--keep demo=7d");
    assert_reads(&site, "--since start", "1 2", 0);

    site.shift("+40d");
    for _ in 0..2 {
        station = restart(&site, station, "--keep demo=7d");
        publish(&site, "b", "wrong");
        station = station.awaits("expiry_held");
    }
    site.shift("+0");
    let _station = restart(&site, station, "--keep demo=7d");
    assert_reads(&site, "--since start", "1 2", 0);
}

#[test]
#[ignore = "slow"]
fn lines_of_a_clock_that_was_behind_are_never_missing_in_silence() {
    let Some(site) = Site::shifted() else { return };
    let _station = start(&site, "--keep demo=7d");
    for (offset, line) in [("+0", "1"), ("-1h", "2"), ("+0", "3")] {
        site.shift(offset);
        publish(&site, "a", line);
    }
    assert_reads(&site, "--since 30m", "1 3", 1).logged("gaps 1");
    assert_reads(&site, "--since 2h", "1 2 3", 0);
}

#[test]
#[ignore = "slow"]
fn only_a_stated_value_shortens_the_retention() {
    let site = Site::new();
    let station = start(&site, "--keep demo=forever").awaits("forever, up to 4.0 GiB");
    let rerun = |station, flags, part| restart(&site, station, flags).awaits(part);
    publish(&site, "a", "1");
    let station = rerun(station, "--keep demo", "forever, up to 4.0 GiB");
    let shorter = "--keep demo=1y --keep-bytes 9GiB";
    let station = rerun(station, shorter, "was kept forever");
    publish(&site, "a", "2");
    let station = rerun(station, "--keep demo", "for 1year, up to 9.0 GiB");
    assert_reads(&site, "--since 2y", "1 2", 0);
    let smaller = "--keep demo --keep-bytes 5GiB --keep-full evict";
    rerun(station, smaller, "was kept up to 9.0 GiB");
}

#[test]
#[ignore = "slow"]
fn a_run_that_a_program_has_marked_as_unkept_gives_readers_one_gap() {
    let site = Site::new();
    let station = start(&site, "--keep demo=7d");
    publish(&site, "a", "1");
    assert_reads(&site, "--since start --resume position", "1", 0);
    station.stops("-TERM", 0);
    LogStore::mark_unkept(&site.folder.join("data"), &[]);
    let _station = start(&site, "--keep demo").awaits("for 7d");
    publish(&site, "a", "2");
    assert_reads(&site, "--resume position", "2", 1).logged("gaps 1");
    assert_reads(&site, "--resume position", "", 0);
    assert_reads(&site, "--since start", "1 2", 1);
}

#[test]
#[ignore = "slow"]
fn the_size_limit_refuses_what_cannot_fit_and_warns_of_what_it_removes() {
    let site = Site::new();
    let station = start(&site, "--keep demo=7d --keep-bytes 1MiB --keep-full evict");
    let send = |kib: usize| {
        site.write("large", vec![b'x'; kib << 10]);
        site.start(&format!("pub demo/large large {STATION}"))
    };
    publish(&site, "a", "1");
    let mut refused = send(1000).awaits("too_large");
    assert_ne!(refused.running.wait(TIMEOUT), 0);
    assert_reads(&site, "--since start", "1", 0);
    assert!(!station.err().contains("log_evicting"));

    for _ in 0..2 {
        send(895).exits(0);
    }
    // After a restart, the publication must come from the disk.
    let station = station.awaits("log_evicting");
    let _station = restart(&site, station, "--keep demo=7d --keep-bytes 1MiB");
    let line = format!("sub demo/large --from open --since start --until-now {STATION}");
    let mut reader = site.start(&line);
    reader.running.wait(TIMEOUT);
    assert_eq!(reader.out().trim().len(), 895 << 10);
}

#[test]
#[ignore = "slow"]
fn a_resuming_reader_gets_the_lines_of_a_publisher_that_returned_to_a_snapshot() {
    let site = Site::new();
    let _station = start(&site, "--keep demo=7d");
    site.keygen("key");
    // The stored epoch is ahead of the clock, so the time of a run does not affect its epoch.
    let snapshot = "4000000000000000\n";
    let mut published = 0;
    // A run may begin above or below the runs that the snapshot has undone.
    for runs in [1, 1, 4, 1, 1] {
        site.write("key.epoch", snapshot);
        for _ in 0..runs {
            published += 1;
            publish(&site, "a --key key", &published.to_string());
            let flags = "--since start --resume positions";
            assert_reads(&site, flags, &published.to_string(), 0);
        }
    }
}
