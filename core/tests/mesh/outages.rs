//! Every loss between stations ends in a replay or in a gap that contains it.

use tidings::Now;

use crate::NOTHING;
use crate::world::{Reader, World};

/// Publishes at station 0, and then lets several `progress` frames pass. Returns the time.
fn publish_and_wait(world: &mut World, count: usize) -> Now {
    let (publisher, now) = (world.node(&[0]), world.now());
    world.publish(publisher, count);
    world.run(40_000);
    now
}

/// Subscribes at station 1, and cuts it off from station 0.
fn partitioned(mut world: World) -> (World, Reader) {
    let reader = world.reader(&[1]);
    world.cut(0, 1);
    (world, reader)
}

#[test]
fn a_short_partition_is_replayed() {
    let (mut world, reader) = partitioned(World::limited(2, |l| l.peer_ring_items = 3));
    publish_and_wait(&mut world, 3);
    world.run(68_000);
    world.heal();
    world.run(300_000);
    assert_eq!(world.words(reader), ["1", "2", "3"]);
    let memory = world.stations[0].memory();
    assert_eq!(memory.line("peer_ring_bytes").expect("listed").used, 0);
}

#[test]
fn an_overflowed_feed_gives_a_gap_and_the_rest() {
    let (mut world, reader) = partitioned(World::limited(2, |l| l.peer_ring_items = 3));
    publish_and_wait(&mut world, 4);
    world.heal();
    assert_eq!(world.words(reader), ["gap", "2", "3", "4"]);
}

#[test]
fn a_long_partition_gives_gaps_only_where_a_peer_was_lost() {
    let mut world = World::new(3);
    let (cut_off, bystander) = (world.reader(&[1]), world.reader(&[2]));
    world.cut(0, 1);
    let first = publish_and_wait(&mut world, 1);
    world.run(90_000);
    assert_eq!(world.gaps_over(cut_off, first), ["peer_interrupted"]);
    let last = publish_and_wait(&mut world, 1);
    world.heal();
    assert_eq!(world.gaps_over(cut_off, last), ["peer_interrupted"]);
    assert_eq!(world.words(bystander), ["1", "1"]);
    publish_and_wait(&mut world, 1);
    world.run(300_000);
    assert_eq!(world.words(cut_off), ["1"]);
}

#[test]
fn a_one_way_partition_gives_a_gap() {
    let mut world = World::new(2);
    let reader = world.reader(&[1]);
    world.stalled.insert((0, 1));
    let lost = publish_and_wait(&mut world, 1);
    world.run(80_000);
    assert_eq!(world.gaps_over(reader, lost), ["peer_interrupted"]);
}

#[test]
fn a_restart_of_either_station_gives_a_gap() {
    for (station, reason) in [(0, "peer_interrupted"), (1, "expired")] {
        let (mut world, reader) = partitioned(World::new(2));
        let lost = publish_and_wait(&mut world, 1);
        world.restart(station);
        world.heal();
        assert_eq!(world.gaps_over(reader, lost), [reason]);
    }
}

#[test]
fn a_resume_across_a_hole_expires() {
    let (mut world, reader) = partitioned(World::new(2));
    let lost = publish_and_wait(&mut world, 1);
    world.stalled.clear();
    world.cut(reader.0, 1);
    world.restart(0);
    world.run(1000);
    world.heal();
    assert_eq!(world.gaps_over(reader, lost), ["expired"]);
}

#[test]
fn a_resume_replays_what_came_from_a_peer() {
    let mut world = World::new(2);
    let reader = world.reader(&[1]);
    world.cut(reader.0, 1);
    publish_and_wait(&mut world, 2);
    world.heal();
    assert_eq!(world.words(reader), ["interrupted", "resumed", "1", "2"]);
}

#[test]
fn a_subscription_made_during_a_partition_gets_its_own_gap() {
    let (mut world, old) = partitioned(World::new(2));
    let host = world.node(&[1]);
    let new = world.subscribe(host, "other");
    world.run(2000);
    let exposed = world.now();
    world.heal();
    assert_eq!(world.gaps_over(new, exposed), ["peer_interrupted"]);
    assert_eq!(world.words(old), NOTHING);
}

#[test]
fn a_subscriber_that_moves_takes_the_open_hole_along() {
    for (overlap, reconnect) in [(false, false), (true, false), (true, true)] {
        let mut world = World::new(3);
        world.cut(3, 2);
        let reader = world.reader(&[1, 2]);
        world.cut(0, 1);
        let lost = publish_and_wait(&mut world, 1);
        world.stalled.retain(|(a, b)| *a != 2 && *b != 2);
        if overlap {
            world.run(31_000);
        }
        world.cut(reader.0, 1);
        if reconnect {
            world.cut(reader.0, 2);
            world.stalled.retain(|(a, b)| *a != 2 && *b != 2);
        }
        world.run(160_000);
        assert_eq!(
            world.gaps_over(reader, lost),
            ["lost"],
            "{overlap} {reconnect}"
        );
    }
}

#[test]
fn a_second_carrier_covers_the_end_of_the_first() {
    let mut world = World::new(3);
    let reader = world.reader(&[1, 2]);
    world.run(30_000);
    world.cut(reader.0, 1);
    publish_and_wait(&mut world, 1);
    world.run(200_000);
    assert_eq!(world.words(reader), ["1"]);
}

#[test]
fn an_overrun_after_a_replay_reaches_back_to_the_origin() {
    let (mut world, reader) = partitioned(World::limited(2, |l| l.ring_items = 4));
    let lost = publish_and_wait(&mut world, 10);
    world.stalled.clear();
    while world.count(1, "peer_events_received") < 10 {
        world.stalled.insert((1, reader.0));
        world.run(15_000);
        world.stalled.clear();
        world.run(0);
    }
    assert_eq!(world.gaps_over(reader, lost), ["station_skipped"]);
}

#[test]
fn a_full_table_at_the_receiver_gives_a_gap_for_that_topic() {
    let mut world = World::limited(2, |l| l.topics = 1);
    let (host, publisher) = (world.node(&[1]), world.node(&[0]));
    let readers = ["a", "b"].map(|topic| world.subscribe(host, topic));
    world.run(100);
    for topic in ["a", "b"] {
        world.send(publisher, 1, topic, false);
    }
    assert_eq!(readers.map(|reader| world.words(reader)), [["1"], ["gap"]]);
}

#[test]
fn a_dropped_claim_gives_gaps_until_it_fits() {
    let mut world = World::limited(2, |l| l.claims_per_peer = 1);
    let host = world.node(&[1]);
    let first = world.subscribe(host, "other");
    let reader = world.reader(&[1]);
    let lost = publish_and_wait(&mut world, 1);
    // The claim is repeated every 10 s, and each window starts 11 s early, so two of them overlap.
    assert_eq!(world.gaps_over(reader, lost), ["peer_interrupted"; 2]);
    assert_eq!(world.words(first), NOTHING);
    assert!(world.reports.contains(&(0, "too_many_claims")));
    world.cut(host, 1);
    world.run(140_000);
    world.items(reader);
    publish_and_wait(&mut world, 1);
    assert_eq!(world.words(reader), ["1"]);
}

#[test]
fn a_draining_station_flushes_its_feeds() {
    let mut world = World::new(2);
    let (reader, publisher) = (world.reader(&[1]), world.node(&[0]));
    world.stalled.insert((0, 1));
    world.publish(publisher, 2);
    let now = world.now();
    world.stations[0].drain(now);
    world.stalled.clear();
    world.run(0);
    assert!(world.stations[0].is_drained());
    assert_eq!(world.words(reader), ["1", "2"]);
}
