//! History in a stream.

use std::time::Duration;

use async_nats::jetstream::stream::Config;
use tidings::Item;

use crate::backbone::nats::{Nats, log_stream};
use crate::backbone::nodes::{realm, request, subscribe};
use crate::backbone::settings::config;
use crate::backbone::watched::Watched;
use crate::common::raw_publisher::wall;
use crate::common::{Station, publish_to, run, stderr, stdout};

fn publish(station: &Station, topic: &str, lines: &str) {
    let (code, log) = publish_to(topic, &["--station", &station.address], lines.as_bytes());
    assert_eq!(code, 0, "{log}");
}

/// Returns the lines and the log of a subscriber that stops when it has caught up.
fn read(station: &Station, start: &[&str]) -> (String, String) {
    let flags = ["sub", "demo/*", "--from", "open", "--until-now"];
    let output = run(&[&flags, start, &["--station", &station.address]].concat());
    (stdout(&output), stderr(&output))
}

#[tokio::test(flavor = "multi_thread")]
async fn keep_serves_the_history_of_an_existing_stream() {
    let Some(nats) = Nats::start("") else { return };
    let plain = nats.station(&[]);
    publish(&plain, "demo/a", "1\n2\n");
    publish(&plain, "demo/b", "3\n4\n");
    let (lines, log) = read(&plain, &["--last"]);
    assert!(lines.is_empty() && log.contains("--keep"), "{log}");

    let keeping = nats.station(&["--keep", "demo=7d"]);
    let age = nats.config(&log_stream()).await.max_age;
    assert_eq!(age, Duration::from_hours(7 * 24));
    publish(&plain, "demo/a", "5\n");
    for (start, expected) in [
        (&["--since", "start"][..], "1\n2\n3\n4\n5\n"),
        (&["--since", "1h"], "1\n2\n3\n4\n5\n"),
        (&["--last"], "5\n4\n"),
    ] {
        let (lines, log) = read(&keeping, start);
        assert_eq!(lines, expected, "{start:?}: {log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_station_without_keep_leaves_the_age_of_the_stream() {
    let Some(nats) = Nats::start("") else { return };
    for flags in [&["--keep", "demo=2d"][..], &["--keep", "demo=1m"], &[]] {
        nats.station(flags);
    }
    let age = nats.config(&log_stream()).await.max_age;
    assert_eq!(age, Duration::from_mins(1));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn only_a_stated_age_shortens_that_of_the_stream() {
    let Some(nats) = Nats::start("") else { return };
    for (keep, hours) in [
        ("demo=forever", 876_000),
        ("demo", 876_000),
        ("demo=1h", 1),
        ("demo", 24),
    ] {
        let station = nats.station(&["--keep", keep]);
        let age = nats.config(&log_stream()).await.max_age;
        assert_eq!(age, Duration::from_hours(hours), "{keep}");
        publish(&station, "demo/a", "1\n");
        assert_eq!(read(&station, &["--last"]).0, "1\n");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keep_opens_a_stream_of_layout_1_and_changes_only_its_age_and_policy() {
    open_documented_stream("tidings layout 1", &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn keep_opens_a_stream_of_layout_2_and_changes_only_its_age_and_policy() {
    let date = [&b"UPLOADED"[..], &wall().to_be_bytes()].concat();
    open_documented_stream("tidings layout 2, upload 1f-3", &date).await;
}

/// Builds a stream from its documented layout, with `prefix` before each entry, and reads it.
async fn open_documented_stream(description: &str, prefix: &[u8]) {
    let Some(nats) = Nats::start("") else { return };
    let (jetstream, subject) = (
        nats.jetstream().await,
        format!("tidings.default.log.{}", realm()),
    );
    let config = Config {
        name: log_stream(),
        subjects: vec![subject.clone()],
        description: Some(description.into()),
        max_age: Duration::from_mins(65),
        ..Config::default()
    };
    let stream = jetstream.create_stream(config).await.unwrap();
    let signer = Station::start(&[]);
    let mut reader = subscribe(&signer, request("demo/a")).await;
    let mut entries = Vec::new();
    for (number, lines) in (1_u64..).zip([&["1", "2"][..], &[], &["3"]]) {
        let mut entry = [prefix, b"TIDINGS\x01a writer", &number.to_be_bytes()].concat();
        for line in lines {
            publish(&signer, "demo/a", line);
            let Some(Item::Fact(fact)) = super::nodes::next(&mut reader).await else {
                panic!("a fact is expected")
            };
            entry.extend((fact.bytes().len() as u32).to_be_bytes());
            entry.extend_from_slice(fact.bytes());
        }
        let sent = jetstream.publish(subject.clone(), entry.clone().into());
        sent.await.unwrap().await.unwrap();
        entries.push(entry);
    }

    let station = nats.station(&["--keep", "demo=7d"]);
    for (start, expected) in [
        (&["--since", "start"][..], "1\n2\n3\n"),
        (&["--last"], "3\n"),
    ] {
        let (lines, log) = read(&station, start);
        assert_eq!(lines, expected, "{start:?}: {log}");
    }
    for (sequence, entry) in (1..).zip(entries) {
        assert_eq!(
            stream.get_raw_message(sequence).await.unwrap().payload,
            entry
        );
    }
    let expected = Config {
        max_age: Duration::from_hours(7 * 24),
        discard: async_nats::jetstream::stream::DiscardPolicy::New,
        max_messages: 1_000_000_000_000 + 2 * 7 * 24 * 3600,
        ..stream.cached_info().config.clone()
    };
    assert_eq!(nats.config(&log_stream()).await, expected);
}

#[test]
fn keep_alone_names_the_realm_of_a_backbone() {
    let Some(nats) = Nats::start("") else { return };
    let station = Station::start(&["--backbone", &nats.url(), "--keep", "demo=7d"]);
    publish(&station, "demo/a", "1\n");
    assert_eq!(read(&station, &["--since", "start"]).0, "1\n");
}

#[test]
#[ignore = "slow"]
fn a_station_warns_once_if_a_cluster_keeps_one_replica_of_a_kept_realm() {
    let (Some(cluster), Some(lone)) = (Nats::cluster(), Nats::start("")) else {
        return;
    };
    let (one, keep) = (config("replicas = 1"), "--keep=demo=7d");
    let cases: [(&Nats, &[&str], usize); 5] = [
        (&cluster[0], &[&one], 0),
        // The stream exists by now, and keeps its one replica.
        (&cluster[1], &[keep], 1),
        (&cluster[1], &[keep, &one, "--backbone-name=new"], 1),
        (&cluster[2], &[keep, "--backbone-name=three"], 0),
        (&lone, &[keep], 0),
    ];
    for (nats, flags, warnings) in cases {
        let station = Watched::start(&nats.url(), flags);
        publish(&station, "demo/a", "1\n");
        assert_eq!(station.log().matches("one replica").count(), warnings);
    }
}
