//! A reader of an honest station gets no false alarm, wherever it starts or resumes.

use std::time::Duration;

use tidings::{Item, Notice, Sources, Start};
use tidings_common::files::NodeConfig;
use tidings_common::formats::times::utc;
use tidings_tokio::Node;
use tokio::time::{sleep, timeout};

use super::hiding::{entries, forge, mesh};
use super::{Realm, UP};
use crate::backbone::nats::Nats;
use crate::common::{TIMEOUT, numbers, setting};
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

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_slow_reader_waits_for_a_late_distributor_and_resumes_midway() {
    let realm = Realm::start(Site::new());
    let all = publish(|| realm.publisher("app", "a", "--tally 1s"));
    resume(&all, |flags| realm.read(flags));

    let Realm { site, up } = realm;
    up.stops("-TERM", 0);
    let station = site
        .start("station --config team/station.toml")
        .awaits("listening");
    // A node with an outbox opens without its keys.
    let mut config = NodeConfig::load(site.folder.join("auditor/node.toml")).unwrap();
    config.outbox = Some(site.folder.join("auditor/outbox"));
    let node = Node::open(config).await.unwrap();
    let read = node
        .read("demo/acme/**", Sources::Invited)
        .since(Start::Oldest);
    let mut reader = read.until_now().complete().await.unwrap();
    let (mut service, mut is_late, mut lines, mut last) = (station, true, String::new(), None);
    while let Some(item) = timeout(TIMEOUT, reader.next()).await.unwrap().unwrap() {
        let notice = match item {
            Item::Notice(notice) => *notice,
            Item::Fact(fact) => {
                lines += &(fact.decode::<String>().unwrap() + "\n");
                if fact.seq() % 250 == 0 {
                    sleep(Duration::from_millis(100)).await;
                }
                continue;
            }
            _ => continue,
        };
        assert!(
            !notice.is_loss() && !matches!(notice, Notice::Overdue { .. }),
            "{notice}"
        );
        match notice {
            Notice::Tally { proof } => last = Some(proof),
            Notice::Delayed { .. } if std::mem::take(&mut is_late) => {
                // The proofs are reviewed twice in that time.
                sleep(Duration::from_secs(4)).await;
                service.stops("-TERM", 0);
                service = site.start(UP).awaits("invite team");
            }
            _ => {}
        }
    }
    assert!(!is_late && lines == all);
    assert!(last.is_some_and(|proof| proof.from.is_none() && proof.is_closed));
}

#[test]
#[ignore = "slow"]
fn a_reader_resumes_midway_in_a_mesh() {
    let site = Site::new();
    site.keygen("a.key");
    site.keygen("app");
    let (_listener, peer) = silent_peer(&site, "b.key");
    let [a, b] = mesh(&site, &peer);
    resume_elsewhere(&site, &a.1, &b.1);
}

#[test]
#[ignore = "slow"]
fn a_reader_resumes_midway_on_a_backbone() {
    let (Some(nats), site) = (Nats::start(""), Site::new()) else {
        return;
    };
    site.keygen("app");
    let [a, b] = [(); 2].map(|()| nats.station(&["--keep=demo=1d"]));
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
#[ignore = "slow"]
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
