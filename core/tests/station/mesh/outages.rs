//! Every loss between stations ends in a replay or in a gap that contains it.

use tidings::Now;

use crate::common::NOTHING;
use crate::mesh::net::{MeshNet, Reader};

/// Publishes at station 0, and then lets several `progress` frames pass. Returns the time.
fn publish_and_wait(mesh: &mut MeshNet, count: usize) -> Now {
    let (publisher, now) = (mesh.node(&[0]), mesh.now());
    mesh.publish(publisher, count);
    mesh.run(40_000);
    now
}

/// Subscribes at station 1, and cuts it off from station 0.
fn partitioned(mut mesh: MeshNet) -> (MeshNet, Reader) {
    let reader = mesh.reader(&[1]);
    mesh.cut(0, 1);
    (mesh, reader)
}

#[test]
fn a_short_partition_is_replayed() {
    let (mut mesh, reader) = partitioned(MeshNet::limited(2, |l| l.peer_ring_items = 3));
    publish_and_wait(&mut mesh, 3);
    mesh.run(68_000);
    mesh.heal();
    mesh.run(300_000);
    assert_eq!(mesh.words(reader), ["1", "2", "3"]);
    let memory = mesh.stations[0].memory();
    assert_eq!(memory.line("peer_ring_bytes").expect("listed").used, 0);
}

#[test]
fn publications_in_flight_at_a_cut_are_sent_again() {
    let mut mesh = MeshNet::new(2);
    let (reader, publisher) = (mesh.reader(&[1]), mesh.node(&[0]));
    mesh.publish(publisher, 1);
    // Station 0 writes two more, and the network loses them.
    mesh.rewrites.insert(0, Box::new(|_| Vec::new()));
    mesh.publish(publisher, 2);
    mesh.rewrites.clear();
    mesh.cut(0, 1);
    assert_eq!(mesh.words(reader), ["1"]);
    mesh.run(1000);
    mesh.stalled.clear();
    mesh.run(20_000);
    assert_eq!(mesh.words(reader), ["2", "3"]);
}

#[test]
fn an_overflowed_feed_gives_a_gap_and_the_rest() {
    let (mut mesh, reader) = partitioned(MeshNet::limited(2, |l| l.peer_ring_items = 3));
    publish_and_wait(&mut mesh, 4);
    mesh.heal();
    assert_eq!(mesh.words(reader), ["gap", "2", "3", "4"]);
}

#[test]
fn a_long_partition_gives_gaps_only_where_a_peer_was_lost() {
    let mut mesh = MeshNet::new(3);
    let (cut_off, bystander) = (mesh.reader(&[1]), mesh.reader(&[2]));
    mesh.cut(0, 1);
    let first = publish_and_wait(&mut mesh, 1);
    mesh.run(90_000);
    assert_eq!(mesh.gaps_over(cut_off, first), ["peer_interrupted"]);
    let last = publish_and_wait(&mut mesh, 1);
    mesh.heal();
    assert_eq!(mesh.gaps_over(cut_off, last), ["peer_interrupted"]);
    assert_eq!(mesh.words(bystander), ["1", "1"]);
    publish_and_wait(&mut mesh, 1);
    mesh.run(300_000);
    assert_eq!(mesh.words(cut_off), ["1"]);
}

#[test]
fn a_one_way_partition_gives_a_gap() {
    let mut mesh = MeshNet::new(2);
    let reader = mesh.reader(&[1]);
    mesh.stalled.insert((0, 1));
    let lost = publish_and_wait(&mut mesh, 1);
    mesh.run(80_000);
    assert_eq!(mesh.gaps_over(reader, lost), ["peer_interrupted"]);
}

#[test]
fn a_restart_of_either_station_gives_a_gap() {
    for (station, reason) in [(0, "peer_interrupted"), (1, "expired")] {
        let (mut mesh, reader) = partitioned(MeshNet::new(2));
        let lost = publish_and_wait(&mut mesh, 1);
        mesh.restart(station);
        mesh.heal();
        assert_eq!(mesh.gaps_over(reader, lost), [reason]);
    }
}

#[test]
fn a_resume_across_a_hole_expires() {
    let (mut mesh, reader) = partitioned(MeshNet::new(2));
    let lost = publish_and_wait(&mut mesh, 1);
    mesh.stalled.clear();
    mesh.cut(reader.0, 1);
    mesh.restart(0);
    mesh.run(1000);
    mesh.heal();
    assert_eq!(mesh.gaps_over(reader, lost), ["expired"]);
}

#[test]
fn a_resume_replays_what_came_from_a_peer() {
    let mut mesh = MeshNet::new(2);
    let reader = mesh.reader(&[1]);
    mesh.cut(reader.0, 1);
    publish_and_wait(&mut mesh, 2);
    mesh.heal();
    assert_eq!(mesh.words(reader), ["interrupted", "resumed", "1", "2"]);
}

#[test]
fn a_subscription_made_during_a_partition_gets_its_own_gap() {
    let (mut mesh, old) = partitioned(MeshNet::new(2));
    let host = mesh.node(&[1]);
    let new = mesh.subscribe(host, "other");
    mesh.run(2000);
    let exposed = mesh.now();
    mesh.heal();
    assert_eq!(mesh.gaps_over(new, exposed), ["peer_interrupted"]);
    assert_eq!(mesh.words(old), NOTHING);
}

#[test]
fn a_subscriber_that_moves_takes_the_open_hole_along() {
    for (overlap, reconnect) in [(false, false), (true, false), (true, true)] {
        let mut mesh = MeshNet::new(3);
        mesh.cut(3, 2);
        let reader = mesh.reader(&[1, 2]);
        mesh.cut(0, 1);
        let lost = publish_and_wait(&mut mesh, 1);
        mesh.stalled.retain(|(a, b)| *a != 2 && *b != 2);
        if overlap {
            mesh.run(31_000);
        }
        mesh.cut(reader.0, 1);
        if reconnect {
            mesh.cut(reader.0, 2);
            mesh.stalled.retain(|(a, b)| *a != 2 && *b != 2);
        }
        mesh.run(160_000);
        assert_eq!(
            mesh.gaps_over(reader, lost),
            ["lost"],
            "{overlap} {reconnect}"
        );
    }
}

#[test]
fn a_second_carrier_covers_the_end_of_the_first() {
    let mut mesh = MeshNet::new(3);
    let reader = mesh.reader(&[1, 2]);
    // The `progress` after the first probe shows that the station is past the other's acceptance.
    mesh.run(40_000);
    mesh.cut(reader.0, 1);
    publish_and_wait(&mut mesh, 1);
    mesh.run(200_000);
    assert_eq!(mesh.words(reader), ["1"]);
}

#[test]
fn an_overrun_after_a_replay_reaches_back_to_the_origin() {
    let (mut mesh, reader) = partitioned(MeshNet::limited(2, |l| l.ring_items = 4));
    let lost = publish_and_wait(&mut mesh, 10);
    mesh.stalled.clear();
    while mesh.count(1, "peer_events_received") < 10 {
        mesh.stalled.insert((1, reader.0));
        mesh.run(15_000);
        mesh.stalled.clear();
        mesh.run(0);
    }
    assert_eq!(mesh.gaps_over(reader, lost), ["station_skipped"]);
}

#[test]
fn a_full_table_at_the_receiver_gives_a_gap_for_that_topic() {
    let mut mesh = MeshNet::limited(2, |l| l.topics = 1);
    let (host, publisher) = (mesh.node(&[1]), mesh.node(&[0]));
    let readers = ["a", "b"].map(|topic| mesh.subscribe(host, topic));
    mesh.run(100);
    for topic in ["a", "b"] {
        mesh.send(publisher, 1, topic, false);
    }
    assert_eq!(readers.map(|reader| mesh.words(reader)), [["1"], ["gap"]]);
}

#[test]
fn a_dropped_claim_gives_gaps_until_it_fits() {
    let mut mesh = MeshNet::limited(2, |l| l.claims_per_peer = 1);
    let host = mesh.node(&[1]);
    let first = mesh.subscribe(host, "other");
    let reader = mesh.reader(&[1]);
    let lost = publish_and_wait(&mut mesh, 1);
    // The claim is repeated every 10 s, and both windows reach back to the handshake.
    assert_eq!(mesh.gaps_over(reader, lost), ["peer_interrupted"; 2]);
    assert_eq!(mesh.words(first), NOTHING);
    assert!(mesh.reports.contains(&(0, "too_many_claims")));
    mesh.cut(host, 1);
    mesh.run(140_000);
    mesh.items(reader);
    publish_and_wait(&mut mesh, 1);
    assert_eq!(mesh.words(reader), ["1"]);
}

#[test]
fn a_draining_station_flushes_its_feeds() {
    let mut mesh = MeshNet::new(2);
    let (reader, publisher) = (mesh.reader(&[1]), mesh.node(&[0]));
    mesh.stalled.insert((0, 1));
    mesh.publish(publisher, 2);
    let now = mesh.now();
    mesh.stations[0].drain(now);
    mesh.stalled.clear();
    mesh.run(0);
    assert!(mesh.stations[0].is_drained());
    assert_eq!(mesh.words(reader), ["1", "2"]);
}
