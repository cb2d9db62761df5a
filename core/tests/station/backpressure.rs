//! Publishers wait for a subscriber that keeps reading, and only briefly for one that does not.

use tidings::{Action, ClientConfig, Intake, OnFull, Outcome, Ready};
use tidings_sim::Net;

use crate::common::pubsub::{facts, notices, publish, subscribe};
use crate::common::{Fact, TOPIC, ms, open, secs, signer};
use crate::scripted_nodes::{ScriptedNodes, Tune, config, on};

/// Publishes in one burst, while a subscriber reads at most 64 facts every `read_every_ms`.
fn burst_arrives_complete(tune: Tune, publishers: u64, each: u64, read_every_ms: u64) {
    let mut net = Net::new(4);
    let station = net.station(config(tune));
    let mut client = |key| net.client(ClientConfig::new(signer(key)), &[station]);
    let reader = client(0);
    let writers: Vec<usize> = (1..=publishers).map(client).collect();
    net.socket_bytes(4096);
    let request = open().on_full(OnFull::Pause).queue_capacity(64);
    let stream = subscribe(&mut net, reader, request);
    let total = publishers * each;
    for number in 0..total {
        publish(&mut net, writers[(number / each) as usize], number).expect("room");
    }
    let mut items = Vec::new();
    for _ in 0..total / 16 {
        net.run_for(ms(read_every_ms));
        items.extend(std::iter::from_fn(|| net.at(reader).poll_item(stream)).take(64));
    }
    net.run_for(secs(1));
    assert_eq!(notices(&items), [tidings::Notice::CaughtUp]);
    let mut received = facts(&items);
    // The sort is stable, so it preserves the order of each publisher.
    received.sort_by_key(|number| number / each);
    assert_eq!(received.len() as u64, total);
    assert!(received.into_iter().eq(0..total));
    for writer in writers {
        let outcomes: Vec<_> = net
            .settled(writer)
            .iter()
            .map(|(_, outcome)| *outcome)
            .collect();
        assert_eq!(
            outcomes,
            vec![Outcome::Routed { subscribers: 1 }; each as usize]
        );
    }
}

#[test]
fn a_hundred_windows_do_not_overrun_the_default_ring() {
    burst_arrives_complete(|_| {}, 100, 200, 10);
}

#[test]
fn one_window_does_not_overrun_a_small_ring() {
    burst_arrives_complete(|limits| limits.ring_items = 1, 1, 250, 100);
    burst_arrives_complete(|limits| limits.ring_items = 16, 1, 250, 700);
}

#[test]
fn publishers_do_not_overrun_the_byte_budget() {
    let tune: Tune = |limits| (limits.ring_bytes, limits.publication_bytes) = (8000, 1000);
    burst_arrives_complete(tune, 5, 200, 100);
}

/// A full ring with subscriber 9, and the deferred publishers 2 and 3.
fn congested() -> ScriptedNodes {
    let mut nodes = ScriptedNodes::new(|limits| limits.ring_items = 256);
    nodes.subscribe(9, TOPIC);
    for seq in 1..=256 {
        let delayed = nodes.publish(1, Fact::numbered(seq)).is_empty();
        assert_eq!(delayed, seq > 128);
    }
    for node in [2, 3] {
        assert_eq!(nodes.send_publish(node, Fact::numbered(1)), Intake::Later);
    }
    nodes
}

#[test]
fn a_stalled_subscriber_delays_answers_by_one_second_and_input_by_three() {
    let mut nodes = congested();
    nodes.subscribe(8, "other");
    assert_eq!(nodes.publish(4, on("other")), "routed 1");
    nodes.wait(999);
    assert!(nodes.read(1).is_empty());
    nodes.wait(1);
    assert_eq!(nodes.read(1), ["routed 1"; 128]);
    nodes.wait(1999);
    assert_eq!(nodes.send(2, None), Intake::Later);
    nodes.wait(1);
    for node in [2, 3] {
        assert_eq!(nodes.send(node, None), Intake::Open);
        assert_eq!(nodes.read(node), ["routed 1"]);
    }
    assert_eq!(nodes.read(9)[0], "skipped 2 overrun");
}

#[test]
fn a_deferred_link_is_woken_when_the_subscriber_reads_or_leaves() {
    let remedies: [fn(&mut ScriptedNodes); 2] =
        [|nodes| drop(nodes.read(9)), |nodes| nodes.unsubscribe(9, 1)];
    for remedy in remedies {
        let mut nodes = congested();
        while nodes.station.poll_action().is_some() {}
        remedy(&mut nodes);
        let link = Ready::Link(nodes.links[&2].id);
        let mut actions = std::iter::from_fn(|| nodes.station.poll_action());
        assert!(actions.any(|action| matches!(action, Action::Ready(ready) if ready == link)));
        assert_eq!(nodes.send(2, None), Intake::Open);
    }
}

#[test]
fn no_publisher_starves_when_the_driver_always_retries_in_the_same_order() {
    let mut nodes = congested();
    for node in [1, 2, 3] {
        for seq in 257..9000 {
            assert_eq!(nodes.send_publish(node, Fact::numbered(seq)), Intake::Later);
        }
    }
    let mut answered_at = [0; 3];
    for _ in 0..33 {
        nodes.wait(100);
        let frames = nodes.read(9);
        assert!(frames.iter().all(|frame| frame.starts_with("event")));
        for (node, at) in (1..).zip(&mut answered_at) {
            assert_eq!(nodes.send(node, None), Intake::Later);
            if !nodes.read(node).is_empty() {
                *at = nodes.now_ms;
            }
            assert!(nodes.now_ms - *at <= 1000, "publisher {node} starves");
        }
    }
}
