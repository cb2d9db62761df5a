//! A node that floods a shared limit loses its own state first.

use tidings::wire::ResumeOutcome;

use crate::common::{Fact, TOPIC};
use crate::rig::{Rig, on};

/// Asserts that an absent subscriber still gets its replay after `flood`.
fn replay_survives(flood: impl Fn(&mut Rig, u64)) {
    let mut rig = Rig::new(|limits| limits.topics = 20);
    let position = rig.visit(2, TOPIC);
    rig.publish(1, Fact::numbered(1));
    for n in 0..100 {
        rig.wait(3);
        flood(&mut rig, n);
        let status = rig.station.status();
        assert!(status.topics <= 20 && status.interests <= 21, "{status:?}");
    }
    assert_eq!(
        rig.resume(2, TOPIC, position),
        ResumeOutcome::Resumed { count: 1 }
    );
    rig.wait(120_000);
    assert!(rig.station.status().interests <= 2);
}

#[test]
fn a_replay_survives_a_flood_of_filters() {
    for nodes in [1, 6] {
        replay_survives(|rig, n| {
            rig.visit(10 + n % nodes, &format!("flood/{n}"));
        });
    }
}

#[test]
fn a_replay_survives_a_flood_that_includes_its_own_filter() {
    replay_survives(|rig, n| {
        if n % 40 < 2 {
            rig.visit(10, TOPIC);
        }
        rig.visit(10, &format!("flood/{n}"));
    });
}

#[test]
fn a_replay_survives_a_flood_of_short_lived_topics() {
    replay_survives(|rig, n| {
        let topic = format!("flood/{n}");
        let subscribed = rig.subscribe(10, &topic);
        assert_eq!(rig.publish(1, on(&topic)), "routed 1");
        rig.unsubscribe(10, subscribed.id);
    });
}

#[test]
fn a_replay_survives_a_flood_of_subscribed_topics() {
    replay_survives(|rig, n| {
        if n == 0 {
            rig.subscribe(10, "flood/*");
        }
        rig.publish(10, on(&format!("flood/{n}")));
    });
}

#[test]
fn a_publisher_with_all_rings_gives_sent_ones_to_another() {
    let mut rig = Rig::new(|limits| limits.topics = 4);
    let start = rig.subscribe(2, "**").position;
    for topic in ["a", "b", "c", "d"] {
        assert_eq!(rig.publish(10, on(topic)), "routed 1");
    }
    assert_eq!(rig.publish(1, on("x")), "dedup_full Some(4)");
    assert_eq!(rig.read(2).len(), 4);
    let answers = ["x", "y", "z"].map(|topic| rig.publish(1, on(topic)));
    assert_eq!(answers, ["routed 1", "routed 1", "dedup_full Some(4)"]);
    assert_eq!(rig.read(2), ["event 5", "event 6"]);
    assert_eq!(
        rig.resume(3, "**", start),
        ResumeOutcome::Expired { oldest: 3 }
    );
}
