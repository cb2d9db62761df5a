//! A node that floods a shared limit loses its own state first.

use tidings::wire::ResumeOutcome;

use crate::common::{Fact, TOPIC};
use crate::scripted_nodes::{ScriptedNodes, on};

/// Asserts that an absent subscriber still gets its replay after `flood`.
fn replay_survives(flood: impl Fn(&mut ScriptedNodes, u64)) {
    let mut nodes = ScriptedNodes::new(|limits| limits.topics = 20);
    let position = nodes.visit(2, TOPIC);
    nodes.publish(1, Fact::numbered(1));
    for n in 0..100 {
        nodes.wait(3);
        flood(&mut nodes, n);
        let status = nodes.station.status();
        assert!(status.topics <= 20 && status.interests <= 21, "{status:?}");
    }
    assert_eq!(
        nodes.resume(2, TOPIC, position),
        ResumeOutcome::Resumed { count: 1 }
    );
    nodes.wait(120_000);
    assert!(nodes.station.status().interests <= 2);
}

#[test]
fn a_replay_survives_a_flood_of_filters() {
    for flooders in [1, 6] {
        replay_survives(|nodes, n| {
            nodes.visit(10 + n % flooders, &format!("flood/{n}"));
        });
    }
}

#[test]
fn a_replay_survives_a_flood_that_includes_its_own_filter() {
    replay_survives(|nodes, n| {
        if n % 40 < 2 {
            nodes.visit(10, TOPIC);
        }
        nodes.visit(10, &format!("flood/{n}"));
    });
}

#[test]
fn a_replay_survives_a_flood_of_short_lived_topics() {
    replay_survives(|nodes, n| {
        let topic = format!("flood/{n}");
        let subscribed = nodes.subscribe(10, &topic);
        assert_eq!(nodes.publish(1, on(&topic)), "routed 1");
        nodes.unsubscribe(10, subscribed.id);
    });
}

#[test]
fn a_replay_survives_a_flood_of_subscribed_topics() {
    replay_survives(|nodes, n| {
        if n == 0 {
            nodes.subscribe(10, "flood/*");
        }
        nodes.publish(10, on(&format!("flood/{n}")));
    });
}

#[test]
fn a_publisher_with_all_rings_gives_sent_ones_to_another() {
    let mut nodes = ScriptedNodes::new(|limits| limits.topics = 4);
    let start = nodes.subscribe(2, "**").position;
    for topic in ["a", "b", "c", "d"] {
        assert_eq!(nodes.publish(10, on(topic)), "routed 1");
    }
    assert_eq!(nodes.publish(1, on("x")), "dedup_full Some(4)");
    assert_eq!(nodes.read(2).len(), 4);
    let answers = ["x", "y", "z"].map(|topic| nodes.publish(1, on(topic)));
    assert_eq!(answers, ["routed 1", "routed 1", "dedup_full Some(4)"]);
    assert_eq!(nodes.read(2), ["event 5", "event 6"]);
    assert_eq!(
        nodes.resume(3, "**", start),
        ResumeOutcome::Expired { oldest: 3 }
    );
}
