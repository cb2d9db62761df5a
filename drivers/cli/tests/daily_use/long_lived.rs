//! Sequences that outlast the lifetime of their facts, in a kept realm.

use std::ops::RangeInclusive;

use serde_json::Value;

use crate::common::raw_publisher::{Keys, Publisher, wall};
use crate::common::{example, numbers};
use crate::daily_use::monitoring::monitored_at;
use crate::daily_use::site::{Process, Site};

const REPLAY: &str = "sub demo/acme/** --from open --since start --until-now AT";

/// A station, and a publisher that can leave out the numbers that a log would have lost.
struct Log {
    site: Site,
    publisher: Publisher,
    minutes: u64,
    _station: Process,
}

impl Log {
    fn start() -> Option<Self> {
        let (site, _station, _) = monitored_at(Site::shifted()?, "--data data --keep demo=1d");
        Some(Self {
            publisher: Publisher::connect(&site.station),
            site,
            minutes: 0,
            _station,
        })
    }

    fn pass(&mut self, minutes: u64) {
        self.minutes += minutes;
        self.site.shift(&format!("+{}m", self.minutes));
    }

    fn now(&self) -> u64 {
        wall() + self.minutes * 60_000
    }

    fn store(&mut self, numbers: RangeInclusive<u64>) {
        numbers.for_each(|seq| self.store_as(seq, None, &seq.to_string()));
    }

    fn store_as(&mut self, seq: u64, keys: Option<&Keys>, text: &str) {
        let now = self.now();
        let period = keys.map(|keys| keys.at(now).0);
        self.publisher.continue_at(seq);
        self.publisher.publish_at(now, period.as_ref(), text);
    }

    #[track_caller]
    fn replay(&self, flags: &str, code: i32) -> Process {
        self.site.start(&format!("{REPLAY} {flags}")).exits(code)
    }

    /// Saves a signed export as `export`.
    #[track_caller]
    fn export(&self, flags: &str, code: i32) -> Process {
        let sub = self.replay(&format!("--json --signed {flags}"), code);
        self.site.write("export", sub.out());
        sub
    }
}

#[test]
fn a_reading_every_twenty_minutes_causes_no_notice() {
    let Some(mut log) = Log::start() else { return };
    let mut sensor = log.site.start("pub demo/acme/news AT");
    let (program, at) = (example("read"), &log.site.station.address);
    let program = log.site.shell(&format!("{} {at}", program.display()));
    let (mut program, mut live) = (program.awaits("reading as"), log.site.sub(""));
    for number in 1..=3 {
        let reading = format!("reading {number}\n");
        sensor = sensor.feed(&reading);
        (program, live) = (program.awaits(&reading), live.awaits(&reading));
        assert_eq!(log.replay("--resume replayed", 0).out(), reading);
        log.pass(20);
    }
    sensor.exits(0);
    assert_eq!(log.replay("", 0).out(), live.stops("-TERM", 0).out());
}

#[test]
fn a_number_that_is_lost_between_two_quiet_readings_is_skipped() {
    let Some(mut log) = Log::start() else { return };
    log.store(1..=1);
    log.pass(40);
    log.store(3..=3);
    let replay = log.replay("", 1).logged("skipped: number 2 ");
    assert_eq!(replay.out(), "1\n3\n");
}

#[test]
#[ignore = "slow"]
fn a_position_that_was_saved_after_its_facts_expired_shows_a_hole() {
    let Some(mut log) = Log::start() else { return };
    log.store(1..=10);
    log.pass(20);
    assert_eq!(log.replay("--resume positions", 0).out(), numbers(1, 11));
    log.store(21..=30);
    let resumed = log.replay("--resume positions", 1);
    let resumed = resumed.logged("skipped: numbers 11 to 20 ");
    assert_eq!(resumed.out(), numbers(21, 31));
}

#[test]
fn a_replay_owes_a_later_run_from_one_and_so_does_verify() {
    let Some(mut log) = Log::start() else { return };
    // The retention may have removed the start of the first run.
    log.store(7..=8);
    log.pass(10);
    log.publisher.restart_at(log.now());
    log.store(51..=52);
    let replay = log.replay("", 1).logged("skipped: numbers 1 to 50 ");
    replay.logged("missing 50,");
    log.export("", 1);
    let verify = log.site.start("verify export --from open").exits(1);
    verify.logged("numbers 1 to 50 are missing before it");
}

/// Stores two publications as number 1, 20 minutes apart, and passes the flags that read them.
fn repeat_number(sealed: bool, second: &str, check: impl FnOnce(&Log, &str)) {
    let Some(mut log) = Log::start() else { return };
    let keys = sealed.then(|| Keys::make("group.keys", 60_000));
    for text in ["pay 10", second] {
        log.store_as(1, keys.as_ref(), text);
        log.pass(20);
    }
    let flags = keys.map(|keys| format!("--keys {}", keys.file));
    check(&log, &flags.unwrap_or_default());
}

#[test]
fn an_export_has_both_publications_of_a_conflict_and_delivers_only_the_first() {
    for sealed in [false, true] {
        repeat_number(sealed, "pay 99", |log, keys| {
            let replay = log.replay(keys, 1).logged("conflict: 1 not delivered");
            assert_eq!(replay.out(), "pay 10\n");
            let export = log.export(keys, 1).logged("delivered 1, late 0,");
            let export = export.logged("conflicts 1,").out();
            let lines = export.lines().map(|line| line.parse::<Value>().unwrap());
            let signed = Vec::from_iter(lines.filter(|line| line["signed"].is_string()));
            let [first, second] = &signed[..] else {
                panic!("{export}");
            };
            assert_eq!(first["payload"], "pay 10");
            assert!(second["notice"] == "conflict" && second.get("payload").is_none());
            let verify = log
                .site
                .start(&format!("verify export --from open {keys}"))
                .exits(1);
            verify.logged("also signed an earlier line as number 1");
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_twin_is_a_copy_in_a_replay_and_in_joined_exports() {
    for sealed in [false, true] {
        repeat_number(sealed, "pay 10", |log, keys| {
            let all = log.export(keys, 0).logged("delivered 1,").out();
            let line = format!(
                "sub demo/acme/** --from open --since 30m --until-now --json --signed AT {keys}"
            );
            log.site
                .write("export", all + &log.site.start(&line).exits(0).out());
            let report = log
                .site
                .start(&format!("verify export --from open {keys}"))
                .exits(0);
            assert!(report.out().contains("verified 1, late 0, repeated 1"));
        });
    }
}

#[test]
fn latest_only_follows_a_service_again_after_somebody_has_published_with_its_key() {
    let site = Site::new();
    site.keygen("service.key");
    let reader = site.sub("--mode latest_only");
    let service = site.publish("--key service.key", "one\n");
    let reader = reader.awaits("one\n");
    site.publish("--key service.key -m by-hand", "").exits(0);
    let reader = reader.awaits("by-hand\n");
    service.feed("two\nthree\n").exits(0);
    let reader = reader.awaits("three\n").stops("-TERM", 0);
    assert_eq!(reader.out(), "one\nby-hand\ntwo\nthree\n");
}
