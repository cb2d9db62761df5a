//! Batch signatures, and the fallback for readers and peers without the capability.

use std::ops::RangeInclusive;

use tidings::{Batches, Outcome, StationLimits};

use crate::NOTHING;
use crate::common::TOPIC;
use crate::world::{Reader, World, limits, member};

/// A reader that joins within a sequence holds its first facts for less than this.
const FIRST_FACTS_MS: u64 = 2000;

fn limited(stations: usize, change: fn(&mut StationLimits)) -> World {
    let config = |host| member(host, stations).limits(limits(change));
    let mut world = World::of((0..stations).map(|host| config(host).batch_signatures(true)));
    world.batches = Batches::Sign;
    world
}

fn world(stations: usize) -> World {
    limited(stations, |_| {})
}

/// Subscribes on a new node without the capability. No time passes.
fn old_reader(world: &mut World, stations: &[usize]) -> Reader {
    world.batches = Batches::Off;
    let node = world.node(stations);
    world.batches = Batches::Sign;
    let reader = world.subscribe(node, TOPIC);
    world.run(0);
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
        let mut world = world(stations);
        let (publisher, new) = (world.node(from), world.reader(to));
        world.publish(publisher, 10);
        let old = old_reader(&mut world, to);
        world.run(50);
        world.publish(publisher, 10);
        world.publish(publisher, 10);
        world.run(FIRST_FACTS_MS);
        assert_eq!(world.words(old), facts(11..=30));
        assert_eq!(world.words(new), facts(1..=30));
        assert_eq!(world.count(to[0], "batch_signed"), 10);
        assert_eq!(world.count(from[0], "turned_back"), 10);
        let routed = |outcome: &&Outcome| matches!(outcome, Outcome::Routed { .. });
        assert_eq!(world.outcomes.iter().filter(routed).count(), 30);
    }
}

#[test]
fn a_lone_publication_does_not_overtake_a_batch_that_was_turned_back() {
    let mut world = world(1);
    let (publisher, old) = (world.node(&[0]), old_reader(&mut world, &[0]));
    world.stalled.insert((0, publisher));
    world.publish(publisher, 3);
    world.publish(publisher, 1);
    world.send(publisher, 2, "another/topic", false);
    assert_eq!(world.count(0, "turned_back"), 4);
    world.stalled.clear();
    world.run(0);
    assert_eq!(world.words(old), facts(1..=4));
}

#[test]
fn an_old_reader_starts_after_the_batches_that_are_on_their_way() {
    let mut world = world(2);
    let (publisher, new) = (world.node(&[0]), world.reader(&[1]));
    world.stalled.insert((0, 1));
    let old = old_reader(&mut world, &[1]);
    for count in [5, 1, 4] {
        world.publish(publisher, count);
    }
    world.run(2000);
    world.heal();
    world.publish(publisher, 10);
    world.run(FIRST_FACTS_MS);
    assert_eq!(world.words(old), facts(11..=20));
    assert_eq!(world.words(new), facts(1..=20));
}

#[test]
fn an_unanswered_subscription_does_not_hold_up_the_feed() {
    let mut world = limited(2, |limits| limits.ring_items = 8);
    let (publisher, first) = (world.node(&[0]), world.reader(&[1]));
    let node = world.node(&[1]);
    let second = world.subscribe(node, "weather/**");
    world.run(0);
    world.publish(publisher, 20);
    assert_eq!(world.words(first), facts(1..=20));
    world.run(50);
    world.publish(publisher, 20);
    world.run(FIRST_FACTS_MS);
    assert_eq!(world.words(second), facts(21..=40));
}

#[test]
fn a_replayed_batch_is_a_gap_for_an_old_reader_and_a_single_copy_still_arrives() {
    let mut world = world(2);
    let (publisher, new) = (world.node(&[0, 1]), world.reader(&[1]));
    world.stalled.extend([(1, 0), (publisher, 1)]);
    let old = old_reader(&mut world, &[1]);
    world.run(5000);
    let published = world.now();
    world.publish(publisher, 3);
    world.stalled.remove(&(publisher, 1));
    assert_eq!(world.gaps_over(old, published), ["station_skipped"]);
    world.run(0);
    assert_eq!(world.words(old), facts(1..=3));
    assert_eq!(world.words(new), facts(1..=3));
}

#[test]
fn the_need_for_single_signatures_lingers_and_then_ends() {
    let mut world = world(2);
    let (publisher, _new) = (world.node(&[0]), world.reader(&[1]));
    let old = old_reader(&mut world, &[1]);
    world.run(50);
    world.cut(old.0, 1);
    world.run(1000);
    world.publish(publisher, 3);
    world.heal();
    assert!(world.words(old).ends_with(&facts(1..=3)));

    world.cut(old.0, 1);
    world.run(121_000);
    let published = world.now();
    world.publish(publisher, 3);
    assert_eq!(world.count(1, "batch_signed"), 3);
    world.heal();
    assert_ne!(world.gaps_over(old, published), NOTHING);
    assert_eq!(world.count(1, "resumes_expired"), 1);
}

#[test]
fn a_peer_without_the_capability_gets_single_signatures() {
    let mut world = World::of([member(0, 2).batch_signatures(true), member(1, 2)]);
    world.batches = Batches::Sign;
    let (publisher, reader) = (world.node(&[0]), world.reader(&[1]));
    world.publish(publisher, 5);
    assert_eq!(world.words(reader), facts(1..=5));
    assert_eq!(world.count(0, "turned_back"), 5);
}

#[test]
fn a_publication_that_is_too_long_only_by_its_path_is_signed_singly() {
    let mut world = limited(1, |limits| limits.publication_bytes = 400);
    let (publisher, reader) = (world.node(&[0]), world.reader(&[0]));
    world.publish(publisher, 64);
    assert_eq!(world.words(reader), facts(1..=64));
    assert_eq!(world.count(0, "turned_back"), 64);
}

#[test]
fn an_old_worker_gets_its_share_of_anycasts() {
    let mut world = world(2);
    let (publisher, old) = (world.node(&[0]), old_reader(&mut world, &[1]));
    let new = world.reader(&[1]);
    world.send(publisher, 10, TOPIC, true);
    assert_eq!([old, new].map(|worker| world.items(worker).len()), [5, 5]);
}

#[test]
fn a_full_window_makes_a_batching_publisher_wait() {
    let mut world = limited(1, |limits| {
        (limits.publish_window, limits.ring_items) = (4, 32)
    });
    let (publisher, reader) = (world.node(&[0]), world.reader(&[0]));
    world.publish(publisher, 100);
    assert_eq!(world.outcomes, [Outcome::Routed { subscribers: 1 }; 100]);
    assert_eq!(world.words(reader), facts(1..=100));
}

#[test]
fn a_burst_of_anycasts_waits_for_a_worker_until_it_stalls() {
    let mut world = world(1);
    let (publisher, worker) = (world.node(&[0]), world.reader(&[0]));
    world.send(publisher, 200, TOPIC, true);
    assert_eq!(world.items(worker).len(), 200);

    world.stalled.insert((0, worker.0));
    world.send(publisher, 100, TOPIC, true);
    world.run(999);
    assert_eq!(world.count(0, "publications_refused"), 0);
    world.run(1);
    assert_eq!(world.count(0, "publications_refused"), 100 - 64);
}
