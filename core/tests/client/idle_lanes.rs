//! What a client remembers of a lane that has become idle.

use tidings::{ClientLimits, Sources, Subscribe};

use crate::common::{Fact, Node, TOPIC, at, base_config, lagging, open, realm, signer};

const OTHER: &str = "weather/acme/app/nights/measured_v1";

fn all() -> Subscribe {
    lagging(realm(), "weather/**", Sources::Open)
}

fn records(node: &Node) -> usize {
    let memory = node.client.memory();
    memory.line("resting_lanes").expect("a line").used
}

/// A node that received one fact on each of two topics eleven minutes ago.
fn silent(resting_lanes: usize) -> Node {
    let mut limits = ClientLimits::default();
    limits.resting_lanes = resting_lanes;
    let config = base_config(signer(1)).limits(limits);
    let mut node = Node::with(config, 1, all());
    for topic in [TOPIC, OTHER] {
        let first = Fact {
            topic,
            ..Fact::numbered(1)
        };
        node.fact(at(0), 0, first);
    }
    assert_eq!(node.words(), ["1", "1"]);
    node.time(at(11 * 60_000));
    node
}

fn goes_on(node: &mut Node) -> Vec<String> {
    let now = at(12 * 60_000);
    node.time(now);
    for topic in [TOPIC, OTHER] {
        let second = Fact {
            topic,
            published_at: now.wall,
            ..Fact::numbered(2)
        };
        node.fact(now, 0, second);
    }
    node.words()
}

#[test]
fn a_stream_whose_record_found_no_room_is_resynced_and_the_other_goes_on() {
    let mut node = silent(2);
    assert_eq!(records(&node), 2);
    assert_eq!(goes_on(&mut node), ["2", "2"]);
    let mut node = silent(1);
    assert_eq!(records(&node), 1);
    let mut words = goes_on(&mut node);
    node.time(at(13 * 60_000));
    words.extend(node.words());
    words.sort();
    assert_eq!(words, ["2", "2", "resynced"]);
}

#[test]
fn the_ledgers_of_a_subscription_go_with_it() {
    let mut node = silent(2);
    let now = at(11 * 60_000);
    let other = node.client.subscribe(now, open()).expect("room");
    node.client
        .unsubscribe(now, node.stream)
        .expect("it is there");
    assert_eq!(node.words(), ["ended"]);
    assert_eq!(records(&node), 0);
    assert!(node.client.subscription(other).is_some());
}

#[test]
fn a_silent_sequence_takes_at_most_160_bytes() {
    for count in [1000, 4097, 10_000] {
        let mut node = Node::new(1, open());
        for publisher in 0..count {
            let object = Fact::numbered(1).sign(&signer(1000 + publisher));
            node.object(at(0), 0, &object);
            node.words();
        }
        (1..=30).for_each(|minutes| node.time(at(minutes * 60_000)));
        let memory = node.client.memory();
        let line = memory.line("resting_lanes").expect("a line");
        assert_eq!(line.used as u64, count);
        assert!(line.bytes <= 160 * line.used, "{line:?}");
    }
}
