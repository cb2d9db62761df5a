//! Interest, forwarding, anycast and back-pressure in a connected mesh.

use tidings::code::PublishRefusal;
use tidings::wire::Via;
use tidings::{DeadLetterReason, Item, Outcome, StationRef};

use crate::NOTHING;
use crate::common::{Far, TOPIC, at, move_to, signer, station};
use crate::world::{World, id, member};

#[test]
fn a_publication_is_one_frame_per_interested_station() {
    let mut world = World::new(4);
    let (host, publisher) = (world.node(&[1]), world.node(&[0]));
    let readers = [
        world.subscribe(host, "weather/**"),
        world.reader(&[1]),
        world.reader(&[2]),
        world.reader(&[0]),
    ];
    world.publish(publisher, 2);
    for reader in readers {
        assert_eq!(world.words(reader), ["1", "2"]);
    }
    assert_eq!(
        [0, 1, 2, 3].map(|n| world.count(n, "peer_events_received")),
        [0, 2, 2, 0]
    );
    assert_eq!(world.outcomes, [Outcome::Routed { subscribers: 3 }; 2]);
}

#[test]
fn a_delivery_names_its_station() {
    let mut world = World::new(2);
    let (reader, publisher) = (world.reader(&[0, 1]), world.node(&[0]));
    world.stalled.insert((0, reader.0));
    world.publish(publisher, 1);
    world.heal();
    let [Item::Fact(fact)] = &world.items(reader)[..] else {
        panic!("expected one fact");
    };
    assert_eq!((fact.station(), fact.via()), (StationRef(1), Via::Mesh));
}

#[test]
fn a_subscription_is_answered_when_the_peers_know_it() {
    let mut world = World::new(3);
    let now = world.now();
    let mut node = Far::dial(&mut world.stations[0], now, signer(50));
    assert!(
        node.subscribe(&mut world.stations[0], now, 1, TOPIC)
            .is_ok()
    );
    world.run(49);
    assert_eq!(node.types(&mut world.stations[0], now), NOTHING);
    world.run(1);
    assert_eq!(
        node.types(&mut world.stations[0], now),
        ["subscribed 1", "progress"]
    );
}

#[test]
fn a_subscription_waits_one_second_for_an_absent_peer() {
    let station = &mut station(member(0, 2));
    let mut node = Far::dial(station, at(0), signer(50));
    assert!(node.subscribe(station, at(0), 1, TOPIC).is_ok());
    move_to(station, at(999));
    assert_eq!(node.types(station, at(999)), NOTHING);
    move_to(station, at(1000));
    assert_eq!(node.types(station, at(1000)), ["subscribed 1", "progress"]);
}

#[test]
fn a_nodes_copy_is_forwarded_after_a_peers_copy() {
    let mut world = World::new(3);
    let (near, far, publisher) = (world.reader(&[1]), world.reader(&[2]), world.node(&[0, 1]));
    world.cut(0, 2);
    world.stalled.insert((publisher, 1));
    world.publish(publisher, 1);
    assert_eq!(world.words(far), NOTHING);
    world.stalled.remove(&(publisher, 1));
    world.run(0);
    assert_eq!([near, far].map(|reader| world.words(reader)), [["1"]; 2]);
}

#[test]
fn ten_anycasts_land_four_three_three() {
    let mut world = World::new(3);
    let (workers, publisher) = ([0, 1, 2].map(|n| world.reader(&[n])), world.node(&[0]));
    world.send(publisher, 10, TOPIC, true);
    assert_eq!(workers.map(|worker| world.words(worker).len()), [4, 3, 3]);
}

#[test]
fn forwarded_anycasts_do_not_disturb_the_rotation() {
    let mut world = World::new(2);
    let (workers, publishers) = (
        [0, 1].map(|n| world.reader(&[n])),
        [0, 1].map(|n| world.node(&[n])),
    );
    for _ in 0..4 {
        world.send(publishers[0], 1, TOPIC, true);
        world.send(publishers[1], 2, TOPIC, true);
    }
    assert_eq!(workers.map(|worker| world.words(worker).len()), [6, 6]);
}

#[test]
fn a_burst_of_anycasts_waits_for_the_remote_worker() {
    let mut world = World::new(2);
    let (worker, publisher) = (world.reader(&[1]), world.node(&[0]));
    world.send(publisher, 200, TOPIC, true);
    assert_eq!(world.words(worker).len(), 200);
    world.cut(0, 1);
    world.send(publisher, 1, TOPIC, true);
    assert_eq!(
        world.outcomes[200],
        Outcome::Refused(PublishRefusal::QueueFull)
    );
}

#[test]
fn a_departed_worker_gets_no_anycast_once_the_peer_knows() {
    let mut world = World::new(2);
    let (worker, publisher) = (world.reader(&[1]), world.node(&[0]));
    let now = world.now();
    assert_eq!(world.client(worker.0).unsubscribe_all(now), 1);
    world.send(publisher, 1, TOPIC, true);
    let letter = world.stations[1].poll_dead_letter().expect("misrouted");
    assert_eq!(
        (letter.reason, letter.origin),
        (DeadLetterReason::MisroutedAnycast, id(0))
    );
    world.run(50);
    world.send(publisher, 1, TOPIC, true);
    assert_eq!(world.outcomes[1], Outcome::NoSubscriber);
    world.run(121_000);
    assert_eq!(world.stations[0].status().peers[0].claims, 0);
}

#[test]
fn back_pressure_crosses_the_hop() {
    let mut world = World::limited(2, |l| (l.ring_items, l.peer_ring_items) = (8, 8));
    let (reader, publisher) = (world.reader(&[1]), world.node(&[0]));
    world.stalled.insert((1, reader.0));
    world.publish(publisher, 200);
    world.run(500);
    assert!(world.outcomes.len() <= 24);
    world.heal();
    assert_eq!(
        world.words(reader),
        (1..=200).map(|seq| seq.to_string()).collect::<Vec<_>>()
    );
}

#[test]
fn a_stalled_subscriber_delays_the_feed_only_briefly() {
    for one in [false, true] {
        let mut world = World::limited(2, |l| l.ring_items = 256);
        let (stalled, publisher) = (world.reader(&[1]), world.node(&[0]));
        let host = world.node(&[1]);
        let other = world.subscribe(host, "other");
        world.run(100);
        world.stalled.insert((1, stalled.0));
        for _ in 0..3 {
            world.send(publisher, 100, TOPIC, one);
        }
        world.send(publisher, 1, "other", false);
        world.run(3000);
        assert_eq!(world.words(other), ["1"]);
        world.heal();
        assert!(world.words(stalled).contains(&"gap".into()));
    }
}

#[test]
fn a_new_worker_gets_no_gap_while_one_peer_is_slower() {
    let mut world = World::new(3);
    let (host, publisher) = (world.node(&[1]), world.node(&[0]));
    world.stalled.insert((2, 1));
    let worker = world.subscribe(host, TOPIC);
    world.run(100);
    world.send(publisher, 1, TOPIC, true);
    world.heal();
    assert_eq!(world.words(worker), ["1"]);
}
