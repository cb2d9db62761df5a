//! Interest, forwarding, anycast and back-pressure in a connected mesh.

use tidings::code::PublishRefusal;
use tidings::wire::Via;
use tidings::{DeadLetterReason, Item, Outcome, Sources, StationRef};

use crate::common::{Far, NOTHING, TOPIC, at, lagging, move_to, realm, signer, station};
use crate::mesh::net::{MeshNet, id, limits, member, pushing};

#[test]
fn a_publication_is_one_frame_per_interested_station() {
    let mut mesh = MeshNet::new(4);
    let (host, publisher) = (mesh.node(&[1]), mesh.node(&[0]));
    let readers = [
        mesh.subscribe(host, "weather/**"),
        mesh.reader(&[1]),
        mesh.reader(&[2]),
        mesh.reader(&[0]),
    ];
    mesh.publish(publisher, 2);
    for reader in readers {
        assert_eq!(mesh.words(reader), ["1", "2"]);
    }
    assert_eq!(
        [0, 1, 2, 3].map(|n| mesh.count(n, "peer_events_received")),
        [0, 2, 2, 0]
    );
    assert_eq!(mesh.outcomes, [Outcome::Routed { subscribers: 3 }; 2]);
}

#[test]
fn a_delivery_names_its_station() {
    let mut mesh = MeshNet::new(2);
    let (reader, publisher) = (mesh.reader(&[0, 1]), mesh.node(&[0]));
    mesh.stalled.insert((0, reader.0));
    mesh.publish(publisher, 1);
    mesh.heal();
    let [Item::Fact(fact)] = &mesh.items(reader)[..] else {
        panic!("expected one fact");
    };
    assert_eq!((fact.station(), fact.via()), (StationRef(1), Via::Mesh));
}

#[test]
fn a_subscription_is_answered_when_the_peers_know_it() {
    let mut mesh = MeshNet::new(3);
    let now = mesh.now();
    let mut node = Far::dial(&mut mesh.stations[0], now, signer(50));
    assert!(node.subscribe(&mut mesh.stations[0], now, 1, TOPIC).is_ok());
    mesh.run(49);
    assert_eq!(node.types(&mut mesh.stations[0], now), NOTHING);
    mesh.run(1);
    assert_eq!(
        node.types(&mut mesh.stations[0], now),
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
    let mut mesh = MeshNet::new(3);
    let (near, far, publisher) = (mesh.reader(&[1]), mesh.reader(&[2]), mesh.node(&[0, 1]));
    mesh.cut(0, 2);
    mesh.stalled.insert((publisher, 1));
    mesh.publish(publisher, 1);
    assert_eq!(mesh.words(far), NOTHING);
    mesh.stalled.remove(&(publisher, 1));
    mesh.run(0);
    assert_eq!([near, far].map(|reader| mesh.words(reader)), [["1"]; 2]);
}

#[test]
fn ten_pushed_anycasts_land_four_three_three() {
    let mut mesh = MeshNet::pushing(3);
    let (workers, publisher) = ([0, 1, 2].map(|n| mesh.worker(&[n])), mesh.node(&[0]));
    mesh.send(publisher, 10, TOPIC, true);
    assert_eq!(workers.map(|worker| mesh.words(worker).len()), [4, 3, 3]);
}

#[test]
fn forwarded_anycasts_do_not_disturb_the_rotation() {
    let mut mesh = MeshNet::pushing(2);
    let (workers, publishers) = (
        [0, 1].map(|n| mesh.worker(&[n])),
        [0, 1].map(|n| mesh.node(&[n])),
    );
    for _ in 0..4 {
        mesh.send(publishers[0], 1, TOPIC, true);
        mesh.send(publishers[1], 2, TOPIC, true);
    }
    assert_eq!(workers.map(|worker| mesh.words(worker).len()), [6, 6]);
}

#[test]
fn a_burst_of_pushed_anycasts_waits_for_the_remote_worker() {
    let mut mesh = MeshNet::pushing(2);
    let (worker, publisher) = (mesh.worker(&[1]), mesh.node(&[0]));
    mesh.send(publisher, 200, TOPIC, true);
    assert_eq!(mesh.words(worker).len(), 200);
    mesh.cut(0, 1);
    mesh.send(publisher, 1, TOPIC, true);
    assert_eq!(
        mesh.outcomes[200],
        Outcome::Refused(PublishRefusal::QueueFull)
    );
}

#[test]
fn a_broadcast_that_finds_nobody_after_its_hop_is_a_dead_letter() {
    let mut mesh = MeshNet::new(2);
    let (reader, publisher) = (mesh.reader(&[1]), mesh.node(&[0]));
    mesh.publish(publisher, 1);
    assert_eq!(mesh.stations[1].poll_dead_letter(), None);
    let now = mesh.now();
    assert_eq!(mesh.client(reader.0).unsubscribe_all(now), 1);
    mesh.publish(publisher, 1);
    assert_eq!(mesh.outcomes[1], Outcome::Routed { subscribers: 1 });
    let letter = mesh.stations[1].poll_dead_letter().expect("undelivered");
    assert_eq!(
        (letter.reason, letter.origin, &*letter.subject),
        (DeadLetterReason::NoSubscriber, id(0), TOPIC)
    );
    assert_eq!(mesh.count(1, "dead_letters"), 0);
}

#[test]
fn a_departed_worker_gets_no_pushed_anycast_once_the_peer_knows() {
    let mut mesh = MeshNet::pushing(2);
    let (worker, publisher) = (mesh.worker(&[1]), mesh.node(&[0]));
    let now = mesh.now();
    assert_eq!(mesh.client(worker.0).unsubscribe_all(now), 1);
    mesh.send(publisher, 1, TOPIC, true);
    let letter = mesh.stations[1].poll_dead_letter().expect("misrouted");
    assert_eq!(
        (letter.reason, letter.origin),
        (DeadLetterReason::MisroutedAnycast, id(0))
    );
    mesh.run(50);
    mesh.send(publisher, 1, TOPIC, true);
    assert_eq!(mesh.outcomes[1], Outcome::Refused(PublishRefusal::NoWorker));
    mesh.run(121_000);
    assert_eq!(mesh.stations[0].status().peers[0].claims, 0);
}

#[test]
fn back_pressure_crosses_the_hop() {
    let mut mesh = MeshNet::limited(2, |l| (l.ring_items, l.peer_ring_items) = (8, 8));
    let (reader, publisher) = (mesh.reader(&[1]), mesh.node(&[0]));
    mesh.stalled.insert((1, reader.0));
    mesh.socket_bytes = Some(1000);
    mesh.publish(publisher, 200);
    mesh.run(500);
    assert!(mesh.outcomes.len() <= 24);
    mesh.heal();
    assert_eq!(
        mesh.words(reader),
        (1..=200).map(|seq| seq.to_string()).collect::<Vec<_>>()
    );
}

#[test]
fn a_stalled_subscriber_delays_the_feed_only_briefly() {
    for one in [false, true] {
        let config = |host| member(host, 2).limits(limits(|l| l.ring_items = 256));
        let mut mesh = MeshNet::of([0, 1].map(config).map(pushing));
        let (stalled, publisher) = (mesh.worker(&[1]), mesh.node(&[0]));
        let host = mesh.node(&[1]);
        let other = mesh.subscribe(host, "other");
        mesh.run(100);
        mesh.stalled.insert((1, stalled.0));
        for _ in 0..3 {
            mesh.send(publisher, 100, TOPIC, one);
        }
        mesh.send(publisher, 1, "other", false);
        mesh.run(3000);
        assert_eq!(mesh.words(other), ["1"]);
        mesh.heal();
        assert!(mesh.words(stalled).contains(&"gap".into()));
    }
}

#[test]
fn a_new_worker_gets_no_gap_while_one_peer_is_slower() {
    let mut mesh = MeshNet::pushing(3);
    let (host, publisher) = (mesh.node(&[1]), mesh.node(&[0]));
    mesh.stalled.insert((2, 1));
    let worker = mesh.request(host, lagging(realm(), TOPIC, Sources::Open).worker());
    mesh.run(100);
    mesh.send(publisher, 1, TOPIC, true);
    mesh.heal();
    assert_eq!(mesh.words(worker), ["1"]);
}

#[test]
fn a_call_waits_for_a_short_outage_and_has_no_responder_after_a_long_one() {
    use tidings::call::{Call, CallError};
    let mut mesh = MeshNet::new(2);
    let (caller, target, now) = (mesh.node(&[0]), mesh.node(&[1]), mesh.now());
    let realm = crate::common::realm();
    mesh.client(target).serve(now, realm, "echo").unwrap();
    mesh.run(1000);
    mesh.cut(0, 1);
    let call = Call::new(realm, super::net::id(target), "echo", Vec::new());
    let now = mesh.now();
    let call = mesh.client(caller).call(now, &call).unwrap();
    mesh.run(1500);
    assert_eq!(mesh.client(caller).poll_reply(call), None);
    mesh.run(3000);
    let reply = mesh.client(caller).poll_reply(call);
    assert_eq!(reply, Some(Err(CallError::NoResponder)));
}
