//! A reader of an honest station gets no false alarm, wherever it starts or resumes.

use tidings_common::formats::times::utc;

use super::hiding::{entries, forge, mesh};
use super::{REPLAY, Realm, UP};
use crate::backbone::nats::Nats;
use crate::common::{numbers, setting};
use crate::daily_use::mesh::silent_peer;
use crate::daily_use::site::{Process, Site};

/// Asserts that a reader ends without a loss or an alarm. Returns its facts.
#[track_caller]
fn ends_quietly(reader: Process) -> String {
    let reader = reader.exits(0);
    for alarm in ["skipped", "unproven", "overdue"] {
        assert!(!reader.err().contains(alarm), "{}", reader.err());
    }
    reader.out()
}

/// Publishes in five runs, and returns the lines.
fn publish(publisher: impl Fn() -> Process) -> String {
    let each = setting("TIDINGS_PROOF_FACTS", 2500) / 5;
    for run in 0..5 {
        publisher()
            .feed(numbers(run * each, (run + 1) * each))
            .exits(0);
    }
    numbers(0, 5 * each)
}

/// Reads in several runs that stop within a run of the publisher, and right at its end.
fn resume(all: &str, reader: impl Fn(&str) -> Process) {
    let (each, mut read) = (all.lines().count() / 5, String::new());
    for count in [each / 2, each - each / 2, 1, 2 * each] {
        read += &ends_quietly(reader(&format!(
            "--since start --resume at --count {count}"
        )));
    }
    let last = reader("--resume at --until-now").awaits("from the beginning");
    assert_eq!(read + &ends_quietly(last), all);
}

#[test]
fn a_slow_reader_waits_for_a_late_distributor_and_resumes_midway() {
    let realm = Realm::start(Site::new());
    let all = publish(|| realm.publisher("app", "a", "--tally 1s"));
    resume(&all, |flags| realm.read(flags));

    let Realm { site, up } = realm;
    up.stops("-TERM", 0);
    let station = site
        .start("station --config team/station.toml")
        .awaits("listening");
    let slowly = "{ sleep 1; cat; }";
    let read = format!(
        "$T {} {REPLAY}",
        super::READ.replace("demo/acme/**", "\"demo/acme/**\"")
    );
    let reader = site.shell(&format!("bash -c 'set -o pipefail; {read} | {slowly}'"));
    let reader = reader.awaits("delayed");
    station.stops("-TERM", 0);
    let _up = site.start(UP).awaits("invite team");
    assert_eq!(ends_quietly(reader.awaits("from the beginning")), all);
}

#[test]
fn a_reader_resumes_midway_in_a_mesh() {
    let site = Site::new();
    site.keygen("a.key");
    site.keygen("app");
    let (_listener, peer) = silent_peer(&site, "b.key");
    let [a, b] = mesh(&site, &peer);
    resume_elsewhere(&site, &a.1, &b.1);
}

#[test]
fn a_reader_resumes_midway_on_a_backbone() {
    let (Some(nats), site) = (Nats::start(""), Site::new()) else {
        return;
    };
    site.keygen("app");
    let [a, b] = [(); 2].map(|()| nats.station(&["--keep=demo"]));
    resume_elsewhere(&site, &a.address, &b.address);
}

/// Publishes sealed facts at `a`, and reads them at `b`.
fn resume_elsewhere(site: &Site, a: &str, b: &str) {
    site.start("group keygen demo/acme keys").exits(0);
    let line = format!("pub demo/acme/a --keys keys --key app --outbox o --tally 1s --station {a}");
    let reader = |flags: &str| {
        let from = format!("--keys keys --from open --station {b}");
        site.start(&format!("sub demo/acme/** {from} --complete {flags}"))
    };
    let all = publish(|| site.start(&line));
    resume(&all, reader);
    let last = reader("--last").awaits("caught_up");
    site.start(&line).feed("more\n").exits(0);
    let last = last.awaits(", closed");
    last.running.signal("-TERM");
    assert_eq!(ends_quietly(last).lines().count(), 2);
}

#[test]
fn a_proof_starts_at_every_offset_by_time_by_retention_and_after_last_values() {
    let mut realm = Realm::start(Site::new());
    for topic in ["a", "b", "a"] {
        let publisher = realm.publisher("app", topic, "--tally 1h --rate 50");
        publisher.feed(numbers(0, 2)).exits(0);
    }
    let (data, mut log) = (realm.site.folder.join("team/data"), Vec::new());
    realm = realm.restart(|_| log = entries(&data));
    assert_eq!(log.len(), 12);
    let flags = "--until-now --complete-from 0s";
    for entry in &log {
        let since = utc(entry.stored_at.as_millis());
        ends_quietly(
            realm
                .read(&format!("--since {since} {flags}"))
                .awaits("tally: "),
        );
    }

    let last = realm.read("--last").awaits("caught_up");
    realm.publish("b", "more\n");
    let last = last.awaits("complete on demo/acme/** from 20");
    last.running.signal("-TERM");
    assert_eq!(ends_quietly(last), "1\n1\nmore\n");

    for removed in 1..log.len() {
        realm = realm.restart(|_| forge(&data, log[removed..].to_vec()));
        ends_quietly(
            realm
                .read(&format!("--since start {flags}"))
                .awaits("tally: "),
        );
    }
}
