//! Verification, sources, copies and order.

use tidings::embedded::Sources;
use tidings::wire::Draft;

use crate::rig::{NOTHING, Rig, START, TOPIC, config, draft, id_of, signed};

#[test]
fn order_is_restored_until_the_timeout() {
    let mut rig = Rig::subscribed(0);
    rig.inject_numbers(0, &[1, 3, 3, 2, 5]);
    assert_eq!(rig.run(250), ["1", "duplicate", "2", "3"]);
    assert_eq!(rig.run(50), ["skipped 4-4", "5"]);
    rig.inject_numbers(0, &[4, 4, 1]);
    assert_eq!(rig.run(50), ["4 late", "duplicate", "duplicate"]);
}

#[test]
fn a_forgery_does_not_suppress_the_real_publication() {
    let mut rig = Rig::subscribed(0);
    let mut altered = signed(0, draft(0, 1));
    *altered.last_mut().unwrap() ^= 1;
    rig.inject(&altered);
    rig.inject(&signed(1, draft(0, 1)));
    rig.inject_numbers(0, &[1]);
    assert_eq!(rig.run(50), ["signature_invalid", "key_id_mismatch", "1"]);
}

#[test]
fn unwanted_publishers_and_topics_are_discarded() {
    let mut rig = Rig::new(0, config());
    rig.subscribe(TOPIC, Sources::Nodes(vec![id_of(1)].leak()));
    rig.inject_numbers(0, &[1]);
    rig.inject(&signed(
        1,
        Draft {
            topic: "plant/b",
            ..draft(1, 1)
        },
    ));
    rig.inject_numbers(1, &[1]);
    assert_eq!(rig.run(50), ["source_refused", "unmatched", "1"]);
}

#[test]
fn a_reused_number_and_a_restart_are_reported() {
    let mut rig = Rig::subscribed(0);
    let published_at = START.saturating_add(1);
    let reused = Draft {
        published_at,
        ..draft(0, 1)
    };
    rig.inject_numbers(0, &[1]);
    rig.inject(&signed(0, reused));
    assert_eq!(rig.run(11_000), ["1", "conflict"]);
    let epoch = Some(published_at.as_millis() * 1000);
    rig.inject(&signed(0, Draft { epoch, ..reused }));
    assert_eq!(rig.run(50), ["restarted", "1"]);
}

#[test]
fn an_expired_publication_is_reported_once() {
    let mut rig = Rig::subscribed(0);
    let published_at = START.saturating_sub(3_600_000);
    let expired = signed(
        0,
        Draft {
            published_at,
            ..draft(0, 2)
        },
    );
    rig.inject_numbers(0, &[1]);
    rig.inject(&expired);
    rig.inject(&expired);
    rig.inject_numbers(0, &[3]);
    assert_eq!(
        rig.run(2000),
        ["1", "expired", "3", "dropped 1 out_of_date"]
    );
}

#[test]
fn anycast_arrives_once_without_waiting() {
    let mut rig = Rig::subscribed(0);
    rig.inject_numbers(0, &[1]);
    for seq in [4, 9, 1, 4] {
        rig.inject(&signed(
            0,
            Draft {
                one: true,
                ..draft(0, seq)
            },
        ));
    }
    assert_eq!(rig.run(50), ["1", "4", "9", "1", "duplicate"]);
}

#[test]
fn overlapping_subscriptions_are_independent() {
    let mut rig = Rig::subscribed(0);
    let second = rig.subscribe(TOPIC, Sources::Open);
    rig.client_publishes(0, "a");
    assert_eq!(rig.run(200), ["1", "1"]);
    rig.node.unsubscribe(rig.uptime(), second);
    rig.client_publishes(0, "b");
    assert_eq!(rig.run(200), ["2"]);
    let third = rig.subscribe("other/a", Sources::Open);
    rig.node.unsubscribe(rig.uptime(), second);
    assert_eq!(rig.run(200), NOTHING);
    assert!(rig.node.is_subscribed(third));
}

#[test]
fn a_batch_arrives_as_it_is_or_signed_singly() {
    for accept in [true, false] {
        let mut rig = Rig::new(0, config().accept_batches(accept));
        rig.subscribe(TOPIC, Sources::Open);
        rig.client_publishes(0, "a");
        rig.client_publishes(0, "b");
        assert_eq!(rig.run(500), ["1", "2"]);
        let counters = rig.station.station().status().counters;
        assert_eq!(counters.contains(&("turned_back", 0)), accept);
    }
}
