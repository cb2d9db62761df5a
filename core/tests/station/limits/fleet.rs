//! A station that many nodes share: nobody shuts the others out, and each limit gives a warning.

use tidings::code::DiagnosticCode;

use crate::common::{TOPIC, id_of, signer};
use crate::mesh::net::MeshNet;
use crate::scripted_nodes::{ScriptedNodes, on};

#[test]
fn the_largest_user_of_a_full_topic_gives_way_until_it_has_only_twice_as_many() {
    let mut nodes = ScriptedNodes::new(|limits| limits.subscribers_per_topic = 30);
    for (node, count) in [(1, 30), (2, 10)] {
        for _ in 0..count {
            nodes.subscribe(node, TOPIC);
        }
    }
    assert_eq!(nodes.read(1), ["too_many_subscriptions Some(30)"; 10]);
    let named = nodes
        .station
        .reported_refusal(DiagnosticCode::RegistrationRefused);
    assert_eq!(named.unwrap().node, id_of(&signer(1)));
    for node in [1, 2] {
        nodes.send_subscribe(node, TOPIC, None);
        assert_eq!(nodes.read(node), ["too_many_subscriptions Some(30)"]);
    }
    assert_eq!(nodes.publish(3, on(TOPIC)), "routed 30");
    assert_eq!([1, 2].map(|node| nodes.read(node).len()), [20, 10]);
}

#[test]
fn a_node_that_leaks_subscriptions_is_named_long_before_the_limit() {
    let mut nodes = ScriptedNodes::new(|_| {});
    for _ in 0..999 {
        nodes.subscribe(1, TOPIC);
    }
    nodes.subscribe(2, TOPIC);
    assert!(nodes.reports().is_empty());
    nodes.subscribe(1, TOPIC);
    assert_eq!(nodes.reports(), ["near_limit many_subscriptions 1"]);
    let named = nodes.station.reported_refusal(DiagnosticCode::NearLimit);
    assert_eq!(named.unwrap().node, id_of(&signer(1)));
}

#[test]
fn limits_that_are_neared_together_each_get_their_warning() {
    let mut nodes = ScriptedNodes::new(|limits| {
        (limits.links, limits.subscribers_per_topic, limits.topics) = (10, 10, 10);
    });
    for node in 1..=9 {
        nodes.subscribe(node, "**");
    }
    for number in 1..=9 {
        nodes.publish(1, on(&format!("t{number}")));
    }
    for limit in ["links", "subscribers_per_topic", "topics"] {
        assert_eq!(nodes.reports(), [format!("near_limit {limit} 1")]);
        nodes.wait(10_000);
    }
    assert!(nodes.reports().is_empty());
}

#[test]
fn the_operator_is_warned_at_nine_tenths_of_the_claims_of_a_peer() {
    let mut mesh = MeshNet::limited(2, |limits| limits.claims_per_peer = 10);
    let node = mesh.node(&[1]);
    for number in 1..=9 {
        mesh.subscribe(node, &format!("t{number}"));
        mesh.run(100);
        assert_eq!(mesh.reports.contains(&(0, "claims_per_peer")), number == 9);
    }
}

#[test]
fn a_late_filter_joins_exactly_the_open_topics_that_it_matches() {
    let topics = ["a", "a/1", "a/1/x", "a/10/x", "a-b/1", "b/1/x"];
    for filter in ["a/1", "a/*", "a/**", "a/1/**", "*/1/x", "a/*/x", "c/**"] {
        let mut nodes = ScriptedNodes::new(|_| {});
        nodes.subscribe(1, "**");
        for topic in topics {
            nodes.publish(2, on(topic));
        }
        nodes.subscribe(3, filter);
        for topic in topics {
            let readers = 1 + u8::from(tidings::topic::matches(filter, topic));
            let answer = nodes.publish(4, on(topic));
            assert_eq!(answer, format!("routed {readers}"), "{filter} on {topic}");
        }
    }
}
