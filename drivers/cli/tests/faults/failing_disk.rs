//! A disk that fails reads, writes and syncs for a while loses nothing that was acknowledged.

use std::ops::RangeInclusive;
use std::thread::{self, sleep};
use std::time::Duration;

use tidings::Seed;

use crate::common::failing_disk::Disk;
use crate::common::folder;
use crate::faults::checks::{assert_complete, assert_stored, kept, losses, publish, replay};
use crate::faults::party::{Ended, Signal};
use crate::faults::pipeline::{Layout, Pipeline};

/// Reads, writes and syncs: each alone, and together.
const KINDS: [&str; 7] = ["r", "w", "s", "rw", "rs", "ws", "rws"];
/// A log of 1 MiB holds more lines than this.
const LINES_IN_A_MIB: u64 = 1000;

/// Starts a pipeline on a disk that can fail. Its station gets these further flags.
fn start(flags: &str) -> (Disk, Pipeline) {
    let (mut commands, folder) = (kept(), folder("faults"));
    println!("the logs are in {}", folder.display());
    let disk = Disk::new(&folder);
    commands.station += flags;
    commands.environment = disk.environment();
    (
        disk,
        Pipeline::start(Box::new(commands), folder, Layout::Lone),
    )
}

/// Empties the station's caches, so that it must read from the disk.
fn restart(pipeline: &mut Pipeline) {
    pipeline.servers[0].stop(Signal::TERM);
    pipeline.start_server(0);
}

#[test]
#[ignore = "slow"]
fn a_replay_waits_for_a_disk_that_fails_reads() {
    let (disk, mut pipeline) = start("");
    publish(&mut pipeline, 0..1000);
    assert_complete(&pipeline.finish());
    restart(&mut pipeline);
    disk.fail("rw");
    thread::scope(|scope| {
        scope.spawn(|| disk.repair(Duration::from_secs(1)));
        assert_stored(&pipeline, 1000);
    });
    let log = pipeline.servers[0].log();
    assert!(
        log.contains("cannot read") && !log.contains("damaged"),
        "{log}"
    );
}

#[test]
#[ignore = "slow"]
fn a_log_is_neither_served_before_a_sync_nor_called_damaged_after_a_failed_read() {
    let (disk, mut pipeline) = start("");
    publish(&mut pipeline, 0..100);
    pipeline.servers[0].stop(Signal::KILL);
    for kind in ["s", "r"] {
        disk.fail(kind);
        pipeline.spawn_server(0);
        assert!(!pipeline.servers[0].logs("listening on"), "{kind}");
        let Ended { code, log } = pipeline.servers[0].wait();
        assert!(code == Some(2) && log.contains("cannot open"), "{log}");
    }
    disk.fail("");
    pipeline.start_server(0);
    assert_stored(&pipeline, 100);
}

/// Fails each of `kinds` at a seeded moment while lines flow, and for a seeded time.
///
/// With `is_full`, the log is at its size limit throughout.
fn fail_under_load(seed: u8, kinds: &[&str], millis: RangeInclusive<u64>, is_full: bool) {
    let mut rng = Seed::new([seed; 32]).fork("disk");
    let small = " --keep-bytes 1MiB --keep-full evict";
    let (disk, mut pipeline) = start(if is_full { small } else { "" });
    publish(&mut pipeline, 0..if is_full { 16_000 } else { 500 });
    for kind in kinds {
        let first = pipeline.lines;
        pipeline.output.wait_for(first - 1);
        restart(&mut pipeline);
        pipeline.start_publisher(Some(1000));
        let time = Duration::from_millis(rng.between(*millis.start(), *millis.end()));
        let before = rng.below(200);
        println!("failing {kind} for {time:?} after {before} lines");
        pipeline.feed(first..first + before);
        sleep(Duration::from_millis(rng.below(before + 1)));
        disk.fail(kind);
        pipeline.feed(first + before..first + 400);
        // The reader has its own pace. It reads pages that no commit has brought into the cache.
        let during = thread::scope(|scope| {
            scope.spawn(|| disk.repair(time));
            replay(&pipeline, &[0]).0
        });
        let Ended { code, log } = pipeline.end_publisher();
        assert_eq!(code, Some(0), "{log}");
        let log = pipeline.servers[0].log();
        assert!(!log.contains("damaged"), "{log}");

        let (after, ended) = replay(&pipeline, &[0]);
        assert_eq!(
            (&*losses(&after), ended.code),
            ("", Some(0)),
            "{}",
            ended.log
        );
        let oldest = after.numbers[0];
        assert!(after.numbers.iter().copied().eq(oldest..pipeline.lines));
        if is_full {
            assert!(
                (1..pipeline.lines - LINES_IN_A_MIB).contains(&oldest),
                "{oldest}"
            );
        } else {
            assert_eq!((oldest, &*losses(&during)), (0, ""));
        }
        // Only the size limit may have overtaken that reader.
        assert!((oldest..first).all(|line| during.distinct.contains(&line)));
    }
    assert_complete(&pipeline.finish());
}

#[test]
#[ignore = "slow"]
fn a_disk_that_fails_briefly_loses_nothing() {
    fail_under_load(1, &["w", "s", "rws"], 100..=500, false);
}

#[test]
#[ignore = "slow"]
fn a_disk_that_fails_briefly_at_the_size_limit_loses_nothing() {
    fail_under_load(2, &["r", "rws"], 100..=500, true);
}

#[test]
#[ignore = "takes up to five minutes"]
fn a_disk_that_fails_for_up_to_30_seconds_loses_nothing() {
    fail_under_load(3, &KINDS, 1000..=30_000, false);
}

#[test]
#[ignore = "takes up to five minutes"]
fn a_disk_that_fails_for_up_to_30_seconds_at_the_size_limit_loses_nothing() {
    fail_under_load(4, &KINDS, 1000..=30_000, true);
}
