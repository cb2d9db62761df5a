//! What subscribers see when a stream is kept, damaged or replaced.

use std::time::{Duration, Instant};

use tidings::{Item, Publish, Subscribe};
use tidings_tokio::Subscription;
use tokio::time::timeout;

use crate::backbone::nats::{Nats, log_stream, shell};
use crate::backbone::nodes::{connect, publish, read_three, read_until, realm, request, subscribe};
use crate::backbone::watched::Watched;
use crate::common::{Station, TIMEOUT};

/// Grows the stream past the position, and resumes at a station that knows nothing of the past. The
/// gap is followed by `retained`, and then by what the stream has gained.
async fn assert_gap(nats: &Nats, resume: Subscribe, retained: &[u32]) {
    let station = nats.station(&[]);
    let publisher = connect(&station).await;
    publish(&publisher, 10..30).await;
    let mut reader = subscribe(&station, resume).await;
    publish(&publisher, 30..31).await;
    let numbers = retained.iter().copied().chain(10..31);
    let expected: String = numbers.map(|number| format!(" {number}")).collect();
    assert_eq!(
        read_until(&mut reader, "30").await,
        format!("gap{expected}")
    );
}

async fn assert_live_gap(station: &Station, mut reader: Subscription) {
    let words = read_until(&mut reader, "gap").await;
    assert!(
        words.contains("interrupted") && !words.contains(char::is_numeric),
        "{words}"
    );
    publish(&connect(station).await, 40..41).await;
    read_until(&mut reader, "40").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_replay_of_several_pages_survives_the_restart_of_everything() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    let station = nats.station(&[]);
    let (_, resume) = read_three(&station).await;
    let publisher = connect(&station).await;
    for number in 3..7 {
        let large = Publish::new(realm(), "demo/large", &"x".repeat(1_040_000));
        _ = publisher.publish(large.unwrap()).await.unwrap();
        publish(&publisher, number..number + 1).await;
    }
    drop((publisher, station));
    nats.restart(|_| ());
    let station = nats.station(&[]);
    let mut reader = subscribe(&station, resume).await;
    assert_eq!(read_until(&mut reader, "6").await, "resumed 3 4 5 6");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purged_stream_is_a_gap() {
    let Some(nats) = Nats::start("") else { return };
    let (_, resume) = read_three(&nats.station(&[])).await;
    let stream = nats.jetstream().await.get_stream(log_stream()).await;
    stream.unwrap().purge().await.unwrap();
    assert_gap(&nats, resume, &[]).await;
}

async fn assert_deletion_is_a_gap(nats: &Nats) {
    let station = nats.station(&[]);
    let (reader, resume) = read_three(&station).await;
    let before = Instant::now();
    nats.jetstream()
        .await
        .delete_stream(log_stream())
        .await
        .unwrap();
    assert_live_gap(&station, reader).await;
    // The station leaves NATS time to remove the files, before it creates the stream again.
    assert!(before.elapsed() >= Duration::from_secs(2));
    assert_gap(nats, resume, &[40]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_deleted_stream_is_created_again_and_is_a_gap() {
    if let Some(nats) = Nats::start("") {
        assert_deletion_is_a_gap(&nats).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for elections, and 5 s for the new leader"]
async fn a_replicated_stream_that_stays_shorter_is_a_gap() {
    if let Some(cluster) = Nats::cluster() {
        assert_deletion_is_a_gap(&cluster[0]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_stream_that_was_rolled_back_and_has_regrown_is_a_gap() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    subscribe(&nats.station(&[]), request("demo/a")).await;
    nats.restart(shell("cp -R store backup"));
    let station = nats.station(&[]);
    let (reader, resume) = read_three(&station).await;
    station.process.signal("-STOP");
    nats.restart(shell("rm -r store && mv backup store"));
    assert_gap(&nats, resume, &[]).await;
    station.process.signal("-CONT");
    assert_live_gap(&station, reader).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_position_that_has_left_the_stream_gives_a_gap_and_then_all_that_is_stored() {
    let Some(nats) = Nats::start("") else { return };
    let station = nats.station(&[]);
    let (_, resume) = read_three(&station).await;
    let node = connect(&station).await;
    publish(&node, 3..6).await;
    let stream = nats.jetstream().await.get_stream(log_stream()).await;
    let stream = stream.unwrap();
    publish(&node, 6..9).await;
    let first_kept = stream.cached_info().state.last_sequence + 1;
    stream.purge().sequence(first_kept).await.unwrap();
    let late = nats.station(&[]);
    let mut reader = subscribe(&late, resume).await;
    publish(&node, 9..10).await;
    assert_eq!(read_until(&mut reader, "9").await, "gap 6 7 8 9");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_stored_facts_of_two_publishers_follow_a_gap() {
    for is_deleted in [false, true] {
        let Some(nats) = Nats::start("") else { return };
        let station = Watched::start(&nats.url(), &[]);
        let (_, resume) = read_three(&station).await;
        let nodes = [connect(&station).await, connect(&station).await];
        publish(&nodes[0], 3..20).await;
        let jetstream = nats.jetstream().await;
        if is_deleted {
            jetstream.delete_stream(log_stream()).await.unwrap();
            station.logs("backbone_log_changed");
        } else {
            let stream = jetstream.get_stream(log_stream()).await.unwrap();
            stream.purge().await.unwrap();
        }
        for (number, node) in (20..40).zip(nodes.iter().cycle()) {
            publish(node, number..number + 1).await;
        }
        // This station has none of these entries in its cache.
        let late = nats.station(&[]);
        let mut reader = subscribe(&late, resume).await;
        assert_eq!(read_until(&mut reader, "gap").await, "gap");
        let mut numbers = Vec::new();
        for _ in 20..40 {
            match timeout(TIMEOUT, super::nodes::next(&mut reader)).await {
                Ok(Some(Item::Fact(fact))) => numbers.push(fact.decode::<u64>().unwrap()),
                other => panic!("{other:?} after {numbers:?}"),
            }
        }
        println!("{numbers:?}");
        // Only each publisher's own facts have an order.
        numbers.sort_by_key(|number| number % 2);
        let expected = (20..40).step_by(2).chain((21..40).step_by(2));
        assert_eq!(numbers, Vec::from_iter(expected));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_is_a_gap_after_the_station_that_noticed_it_has_gone() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    let (_, resume) = read_three(&nats.station(&[])).await;
    nats.restart(shell("cp -R store backup"));
    let station = Watched::start(&nats.url(), &[]);
    publish(&connect(&station).await, 3..6).await;
    nats.restart(shell("rm -r store && mv backup store"));
    station.logs("backbone_log_changed");
    publish(&connect(&station).await, 6..7).await;
    drop(station);
    let station = nats.station(&[]);
    let mut reader = subscribe(&station, resume).await;
    let words = read_until(&mut reader, "6").await;
    assert!(matches!(&*words, "gap 6" | "resumed gap 6"), "{words}");
}

#[tokio::test(flavor = "multi_thread")]
async fn junk_is_reported_and_never_delivered() {
    let Some(nats) = Nats::start("") else { return };
    let (station, jetstream) = (nats.station(&[]), nats.jetstream().await);
    let (mut reader, publisher) = (
        subscribe(&station, request("demo/a")).await,
        connect(&station).await,
    );
    publish(&publisher, 0..1).await;
    let Some(Item::Fact(fact)) = super::nodes::next(&mut reader).await else {
        panic!("a fact is expected")
    };
    let length = (fact.bytes().len() as u32).to_be_bytes();
    let mut forged = [&b"TIDINGS\x01"[..], &[0; 16], &length, fact.bytes()].concat();
    *forged.last_mut().unwrap() ^= 1;
    for junk in [Vec::new(), b"junk".to_vec(), forged] {
        let sent = jetstream.publish(format!("tidings.default.log.{}", realm()), junk.into());
        sent.await.unwrap().await.unwrap();
        publish(&publisher, 1..2).await;
        assert_eq!(read_until(&mut reader, "1").await, "gap 1");
    }
}
