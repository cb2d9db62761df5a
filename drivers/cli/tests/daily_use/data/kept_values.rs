//! Last values that outlast the log of a station.

mod private_realm;

use std::fs;

use super::{check, log_in};
use crate::common::wait_until;
use crate::daily_use::mesh::{silent_peer, station};
use crate::daily_use::monitoring::{monitored_at, request};
use crate::daily_use::site::{Process, Site};

const KEEP_LAST: &str = "--keep-last demo/set/**";

fn set(site: &Site, topic: &str, flags: &str) {
    site.start(&format!("pub demo/{topic} AT {flags}")).exits(0);
}

fn read(site: &Site, flags: &str) -> Process {
    site.start(&format!("sub demo/** --from open --until-now {flags}"))
}

fn last_values(site: &Site) -> Vec<String> {
    let out = read(site, "AT --last").exits(0).out();
    let mut lines = Vec::from_iter(out.lines().map(String::from));
    lines.sort();
    lines
}

/// Waits until `sub` with these arguments finds no history. A replay that the expiry overtakes ends
/// with a gap.
fn await_expiry(site: &Site, args: &str) {
    wait_until(|| {
        let mut replay = site.start(&format!("sub {args} --from open --since start --until-now"));
        replay.running.0.wait().unwrap().success() && replay.out().is_empty()
    });
}

fn has_metric(http: &str, name: &str, value: u64) -> bool {
    let (start, end) = (format!("tidings_{name}{{"), format!("}} {value}.0"));
    let metrics = request(http, "GET /metrics").1;
    metrics
        .lines()
        .any(|line| line.starts_with(&start) && line.ends_with(&end))
}

#[test]
#[ignore = "slow"]
fn a_value_outlasts_the_age_and_its_flag_until_it_is_cleared_or_forgotten() {
    let flags = "--data data --keep demo=1s";
    let (site, station, _) = monitored_at(Site::new(), &format!("{flags} {KEEP_LAST}"));
    for (topic, value) in [("set/a", "old"), ("set/b", "cleared"), ("other", "passing")] {
        set(&site, topic, &format!("-m {value}"));
    }
    await_expiry(&site, "demo/** AT");
    site.start("data backup data copy").exits(0);
    drop(station);

    let (site, station, http) = monitored_at(site, flags);
    assert_eq!(last_values(&site), ["cleared", "old"]);
    assert!(has_metric(&http, "kept_values", 2));
    set(&site, "set/a", "-m new");
    set(&site, "set/b", "--clear");
    assert!(has_metric(&http, "kept_values", 1));
    await_expiry(&site, "demo/** AT");
    assert_eq!(last_values(&site), ["new"]);
    station.stops("-TERM", 0);

    let (site, station, _) = monitored_at(site, &format!("{flags} --forget-last demo/set/**"));
    assert!(last_values(&site).is_empty());
    station.logged("deleted 1 values").stops("-TERM", 0);

    let log = check(&site, "copy", 0)
        .into_iter()
        .find(|it| it["kind"] == "log")
        .unwrap();
    assert!(log["kept_values"] == 2 && log["keep_last"][0] == "demo/set/**");
    let mut bytes = fs::read(log_in(&site, "copy")).unwrap();
    while let Some(at) = bytes.windows(7).position(|it| it == b"cleared") {
        bytes[at] ^= 1;
    }
    fs::write(log_in(&site, "copy"), bytes).unwrap();
    let report = site.start("data check copy").exits(1).out();
    assert!(report.contains("value of demo/set/b is lost"), "{report}");
    let (site, _station, _) = monitored_at(site, "--data copy --keep demo");
    assert_eq!(
        read(&site, "AT --last").exits(1).logged("damaged").out(),
        "old\n"
    );
}

#[test]
#[ignore = "slow"]
fn at_the_quota_only_new_topics_and_much_growth_are_refused() {
    let flags = format!("--data data --keep demo=1d --keep-bytes 1MiB {KEEP_LAST}");
    let (site, station, _) = monitored_at(Site::new(), &flags);
    let send = |site: &Site, topic: &str, kilobytes: usize, flags: &str| {
        let publisher = site.start(&format!("pub demo/{topic} AT {flags}"));
        publisher.feed("x".repeat(1000 * kilobytes) + "\n")
    };
    send(&site, "set/a", 120, "").exits(0);
    send(&site, "set/b", 120, "").exits(0);
    station.awaits("kept_values").stops("-TERM", 0);

    // The values still count after a restart, although they are only in the log.
    let (site, station, _) = monitored_at(site, &flags);
    let refused = [("set/c", 30), ("set/a", 240)];
    for publisher in refused.map(|(topic, kilobytes)| send(&site, topic, kilobytes, "--wait 5s")) {
        publisher.exits(4).logged("not_stored");
    }
    send(&site, "set/a", 200, "").exits(0);
    send(&site, "other", 100, "").exits(0);
    set(&site, "set/a", "--clear");
    send(&site, "set/c", 30, "").exits(0);
    station.awaits("kept_values_full");
}

#[test]
#[ignore = "slow"]
fn a_station_keeps_the_values_of_its_peer_beyond_its_own_quota() {
    let mut site = Site::new();
    site.keygen("a.key");
    let (_listener, b) = silent_peer(&site, "b.key");
    let (_a, at_a) = station(
        &site,
        &format!("--key a.key --data a --keep demo=1d --peer {b}"),
    );
    let small = format!("--keep demo=1s --keep-bytes 1MiB {KEEP_LAST}");
    let (b, at_b) = station(
        &site,
        &format!("--key b.key --data b --peer {at_a} {small}"),
    );
    let _b = b.awaits("connected to 1 of 1 peers");
    site.station.address = at_b;
    let live = site.sub("--count 3");
    for topic in ["a", "b", "c"] {
        let publisher = site.start(&format!("pub demo/set/{topic} --station {at_a}"));
        publisher.feed(topic.repeat(150_000) + "\n").exits(0);
    }
    live.exits(0);
    await_expiry(&site, "demo/** AT");
    assert_eq!(last_values(&site).len(), 3);
}

#[test]
#[ignore = "slow"]
fn a_peer_that_joins_after_a_value_has_left_the_log_reports_a_gap() {
    let flags = format!("--data a --keep demo=1s {KEEP_LAST}");
    let (site, alone, _) = monitored_at(Site::new(), &flags);
    set(&site, "set/a", "-m early");
    await_expiry(&site, "demo/** AT");
    alone.stops("-TERM", 0);

    let (_listener, b) = silent_peer(&site, "b.key");
    let (_a, at_a) = station(&site, &format!("{flags} --peer {b}"));
    let (b, at_b) = station(
        &site,
        &format!("--key b.key --data b --keep demo=1d --peer {at_a}"),
    );
    let _b = b.awaits("connected to 1 of 1 peers");
    read(&site, &format!("--since start --station {at_b}"))
        .exits(1)
        .logged("gaps 1");
}

#[test]
fn a_filter_that_cannot_work_is_refused_with_the_next_step() {
    let site = Site::new();
    for (flags, message) in [
        ("--keep-last demo/a", "add --keep demo"),
        ("--keep demo --forget-last shop/a", "add --keep shop"),
        ("--keep demo --keep-last demo/#", "** for the rest"),
        (
            "--keep demo --keep-last demo/a --forget-last demo/a",
            "give only one",
        ),
        (
            "--keep demo --keep-last demo/a --backbone nats://127.0.0.1:PORT",
            "a backbone cannot keep",
        ),
    ] {
        let station = site.start(&format!("station --listen tcp://127.0.0.1:0 {flags}"));
        station.exits(2).logged(message);
    }
}
