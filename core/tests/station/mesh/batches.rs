//! Batch signatures, and the fallback for readers and peers without the capability.

use std::ops::RangeInclusive;

use tidings::{Batches, Outcome, StationLimits};

use crate::common::{NOTHING, TOPIC};
use crate::mesh::net::{MeshNet, Reader, limits, member, pushing};

/// A reader that joins within a sequence holds its first facts for less than this.
const FIRST_FACTS_MS: u64 = 2000;

fn limited(stations: usize, change: fn(&mut StationLimits)) -> MeshNet {
    let config = |host| member(host, stations).limits(limits(change));
    let mut mesh = MeshNet::of((0..stations).map(|host| config(host).batch_signatures(true)));
    mesh.batches = Batches::Sign;
    mesh
}

fn mesh(stations: usize) -> MeshNet {
    limited(stations, |_| {})
}

/// Subscribes on a new node without the capability. No time passes.
fn old_reader(mesh: &mut MeshNet, stations: &[usize]) -> Reader {
    mesh.batches = Batches::Off;
    let node = mesh.node(stations);
    mesh.batches = Batches::Sign;
    let reader = mesh.subscribe(node, TOPIC);
    mesh.run(0);
    reader
}

fn facts(numbers: RangeInclusive<u64>) -> Vec<String> {
    numbers.map(|seq| seq.to_string()).collect()
}

#[test]
fn an_old_reader_gets_everything_after_its_acceptance() {
    let layouts: [(usize, &[usize], &[usize]); _] = [
        (1, &[0], &[0]),
        (2, &[0], &[1]),
        (2, &[0, 1], &[1]),
        (2, &[0, 1], &[0, 1]),
        (3, &[0, 1], &[2]),
    ];
    for (stations, from, to) in layouts {
        let mut mesh = mesh(stations);
        let (publisher, new) = (mesh.node(from), mesh.reader(to));
        mesh.publish(publisher, 10);
        let old = old_reader(&mut mesh, to);
        mesh.run(50);
        mesh.publish(publisher, 10);
        mesh.publish(publisher, 10);
        mesh.run(FIRST_FACTS_MS);
        assert_eq!(mesh.words(old), facts(11..=30));
        assert_eq!(mesh.words(new), facts(1..=30));
        assert_eq!(mesh.count(to[0], "batch_signed"), 10);
        assert_eq!(mesh.count(from[0], "turned_back"), 10);
        let routed = |outcome: &&Outcome| matches!(outcome, Outcome::Routed { .. });
        assert_eq!(mesh.outcomes.iter().filter(routed).count(), 30);
    }
}

#[test]
fn a_lone_publication_does_not_overtake_a_batch_that_was_turned_back() {
    let mut mesh = mesh(1);
    let (publisher, old) = (mesh.node(&[0]), old_reader(&mut mesh, &[0]));
    mesh.stalled.insert((0, publisher));
    mesh.publish(publisher, 3);
    mesh.publish(publisher, 1);
    mesh.send(publisher, 2, "another/topic", false);
    assert_eq!(mesh.count(0, "turned_back"), 4);
    mesh.stalled.clear();
    mesh.run(0);
    assert_eq!(mesh.words(old), facts(1..=4));
}

#[test]
fn an_old_reader_starts_after_the_batches_that_are_on_their_way() {
    let mut mesh = mesh(2);
    let (publisher, new) = (mesh.node(&[0]), mesh.reader(&[1]));
    mesh.stalled.insert((0, 1));
    let old = old_reader(&mut mesh, &[1]);
    for count in [5, 1, 4] {
        mesh.publish(publisher, count);
    }
    mesh.run(2000);
    mesh.heal();
    mesh.publish(publisher, 10);
    mesh.run(FIRST_FACTS_MS);
    assert_eq!(mesh.words(old), facts(11..=20));
    assert_eq!(mesh.words(new), facts(1..=20));
}

#[test]
fn an_unanswered_subscription_does_not_hold_up_the_feed() {
    let mut mesh = limited(2, |limits| limits.ring_items = 8);
    let (publisher, first) = (mesh.node(&[0]), mesh.reader(&[1]));
    let node = mesh.node(&[1]);
    let second = mesh.subscribe(node, "weather/**");
    mesh.run(0);
    mesh.publish(publisher, 20);
    assert_eq!(mesh.words(first), facts(1..=20));
    mesh.run(50);
    mesh.publish(publisher, 20);
    mesh.run(FIRST_FACTS_MS);
    assert_eq!(mesh.words(second), facts(21..=40));
}

#[test]
fn a_replayed_batch_is_a_gap_for_an_old_reader_and_a_single_copy_still_arrives() {
    let mut mesh = mesh(2);
    let (publisher, new) = (mesh.node(&[0, 1]), mesh.reader(&[1]));
    mesh.stalled.extend([(1, 0), (publisher, 1)]);
    let old = old_reader(&mut mesh, &[1]);
    mesh.run(5000);
    let published = mesh.now();
    mesh.publish(publisher, 3);
    mesh.stalled.remove(&(publisher, 1));
    assert_eq!(mesh.gaps_over(old, published), ["station_skipped"]);
    mesh.run(0);
    assert_eq!(mesh.words(old), facts(1..=3));
    assert_eq!(mesh.words(new), facts(1..=3));
}

#[test]
fn the_need_for_single_signatures_lingers_and_then_ends() {
    let mut mesh = mesh(2);
    let (publisher, _new) = (mesh.node(&[0]), mesh.reader(&[1]));
    let old = old_reader(&mut mesh, &[1]);
    mesh.run(50);
    mesh.cut(old.0, 1);
    mesh.run(1000);
    mesh.publish(publisher, 3);
    mesh.heal();
    assert!(mesh.words(old).ends_with(&facts(1..=3)));

    mesh.cut(old.0, 1);
    mesh.run(121_000);
    let published = mesh.now();
    mesh.publish(publisher, 3);
    assert_eq!(mesh.count(1, "batch_signed"), 3);
    mesh.heal();
    assert_ne!(mesh.gaps_over(old, published), NOTHING);
    assert_eq!(mesh.count(1, "resumes_expired"), 1);
}

#[test]
fn a_peer_without_the_capability_gets_single_signatures() {
    let mut mesh = MeshNet::of([member(0, 2).batch_signatures(true), member(1, 2)]);
    mesh.batches = Batches::Sign;
    let (publisher, reader) = (mesh.node(&[0]), mesh.reader(&[1]));
    mesh.publish(publisher, 5);
    assert_eq!(mesh.words(reader), facts(1..=5));
    assert_eq!(mesh.count(0, "turned_back"), 5);
}

#[test]
fn a_publication_that_is_too_long_only_by_its_path_is_signed_singly() {
    let mut mesh = limited(1, |limits| limits.publication_bytes = 400);
    let (publisher, reader) = (mesh.node(&[0]), mesh.reader(&[0]));
    mesh.publish(publisher, 64);
    assert_eq!(mesh.words(reader), facts(1..=64));
    assert_eq!(mesh.count(0, "turned_back"), 64);
}

#[test]
fn an_old_worker_gets_its_share_of_anycasts() {
    let mut mesh = mesh(2);
    let publisher = mesh.node(&[0]);
    mesh.batches = Batches::Off;
    let old = mesh.worker(&[1]);
    mesh.batches = Batches::Sign;
    let new = mesh.worker(&[1]);
    mesh.send(publisher, 10, TOPIC, true);
    assert_eq!(mesh.work([old, new]).map(|jobs| jobs.len()), [5, 5]);
}

#[test]
fn a_full_window_makes_a_batching_publisher_wait() {
    let mut mesh = limited(1, |limits| {
        (limits.publish_window, limits.ring_items) = (4, 32)
    });
    let (publisher, reader) = (mesh.node(&[0]), mesh.reader(&[0]));
    mesh.publish(publisher, 100);
    assert_eq!(mesh.outcomes, [Outcome::Routed { subscribers: 1 }; 100]);
    assert_eq!(mesh.words(reader), facts(1..=100));
}

#[test]
fn a_burst_of_pushed_anycasts_waits_for_a_worker_until_it_stalls() {
    let mut mesh = MeshNet::of([pushing(member(0, 1).batch_signatures(true))]);
    mesh.batches = Batches::Sign;
    let (publisher, worker) = (mesh.node(&[0]), mesh.worker(&[0]));
    mesh.send(publisher, 200, TOPIC, true);
    assert_eq!(mesh.items(worker).len(), 200);

    mesh.stalled.insert((0, worker.0));
    mesh.send(publisher, 100, TOPIC, true);
    mesh.run(999);
    assert_eq!(mesh.count(0, "publications_refused"), 0);
    mesh.run(1);
    assert_eq!(mesh.count(0, "publications_refused"), 100 - 64);
}
