//! Verification, sources, copies and order.

use tidings::embedded::Sources;
use tidings::wire::Draft;

use crate::device::{Device, NOTHING, REALM, START, TOPIC, config, draft, id_of, signed};

#[test]
fn order_is_restored_until_the_timeout() {
    let mut device = Device::subscribed(0);
    device.inject_numbers(0, &[1, 3, 3, 2, 5]);
    assert_eq!(device.run(250), ["1", "duplicate", "2", "3"]);
    assert_eq!(device.run(50), ["skipped 4-4", "5"]);
    device.inject_numbers(0, &[4, 4, 1]);
    assert_eq!(device.run(50), ["4 late", "duplicate", "duplicate"]);
}

#[test]
fn a_forgery_does_not_suppress_the_real_publication() {
    let mut device = Device::subscribed(0);
    let mut altered = signed(0, draft(0, 1));
    *altered.last_mut().unwrap() ^= 1;
    device.inject(&altered);
    device.inject(&signed(1, draft(0, 1)));
    device.inject_numbers(0, &[1]);
    assert_eq!(
        device.run(50),
        ["signature_invalid", "key_id_mismatch", "1"]
    );
}

#[test]
fn unwanted_publishers_and_topics_are_discarded() {
    let mut device = Device::new(0, config());
    device.subscribe(TOPIC, Sources::Nodes(vec![id_of(1)].leak()));
    device.inject_numbers(0, &[1]);
    device.inject(&signed(
        1,
        Draft {
            topic: "plant/b",
            ..draft(1, 1)
        },
    ));
    device.inject_numbers(1, &[1]);
    assert_eq!(device.run(50), ["source_refused", "unmatched", "1"]);
}

#[test]
fn a_fact_that_is_signed_again_after_ten_minutes_is_a_copy() {
    let mut device = Device::subscribed(0);
    device.inject_numbers(0, &[1]);
    assert_eq!(device.run(600_000), ["1"]);
    let published_at = START.saturating_add(600_000);
    let twin = Draft {
        published_at,
        ..draft(0, 1)
    };
    device.inject(&signed(0, twin));
    assert_eq!(device.run(11_000), ["duplicate"]);
}

#[test]
fn a_reused_number_and_a_restart_are_reported() {
    let mut device = Device::subscribed(0);
    let published_at = START.saturating_add(1);
    let reused = Draft {
        published_at,
        ..draft(0, 1)
    };
    device.inject_numbers(0, &[1]);
    device.inject(&signed(0, reused));
    assert_eq!(device.run(11_000), ["1", "conflict"]);
    let epoch = Some(published_at.as_millis() * 1000);
    device.inject(&signed(0, Draft { epoch, ..reused }));
    assert_eq!(device.run(50), ["restarted", "1"]);
}

#[test]
fn an_expired_publication_is_reported_once() {
    let mut device = Device::subscribed(0);
    let published_at = START.saturating_sub(3_600_000);
    let expired = signed(
        0,
        Draft {
            published_at,
            ..draft(0, 2)
        },
    );
    device.inject_numbers(0, &[1]);
    device.inject(&expired);
    device.inject(&expired);
    device.inject_numbers(0, &[3]);
    assert_eq!(
        device.run(2000),
        ["1", "expired", "3", "dropped 1 out_of_date"]
    );
}

#[test]
fn anycast_arrives_once_without_waiting() {
    let mut device = Device::subscribed(0);
    device.inject_numbers(0, &[1]);
    for seq in [4, 9, 1, 4] {
        device.inject(&signed(
            0,
            Draft {
                one: true,
                ..draft(0, seq)
            },
        ));
    }
    assert_eq!(device.run(50), ["1", "4", "9", "1", "duplicate"]);
}

#[test]
fn overlapping_subscriptions_are_independent() {
    let mut device = Device::subscribed(0);
    let second = device.subscribe(TOPIC, Sources::Open);
    device.client_publishes(0, "a");
    assert_eq!(device.run(200), ["1", "1"]);
    device.node.unsubscribe(device.uptime(), second);
    device.client_publishes(0, "b");
    assert_eq!(device.run(200), ["2"]);
    let third = device.subscribe("other/a", Sources::Open);
    device.node.unsubscribe(device.uptime(), second);
    assert_eq!(device.run(200), NOTHING);
    assert!(device.node.is_subscribed(third));
}

#[test]
fn a_batch_arrives_as_it_is_or_signed_singly() {
    for accept in [true, false] {
        let mut device = Device::new(0, config().accept_batches(accept));
        device.subscribe(TOPIC, Sources::Open);
        device.client_publishes(0, "a");
        device.client_publishes(0, "b");
        assert_eq!(device.run(500), ["1", "2"]);
        let counters = device.station.station().status().counters;
        assert_eq!(counters.contains(&("turned_back", 0)), accept);
    }
}

/// This is the input of the conformance case `reordered`.
#[test]
fn a_second_publication_behind_a_hole_makes_the_missing_one_late() {
    let mut device = Device::subscribed(0);
    device.inject_numbers(0, &[1, 3, 2, 6, 5, 4, 7]);
    let expected = ["1", "2", "3", "skipped 4-4", "5", "6", "4 late", "7"];
    assert_eq!(device.run(1000), expected);
}

#[test]
fn only_a_worker_gets_anycasts_also_after_a_reconnection() {
    let mut device = Device::subscribed(0);
    let send_job = |device: &mut Device| {
        let job = tidings::Publish::new(REALM, TOPIC, "job").unwrap().one();
        device.clients[0].0.publish(device.now, job).unwrap();
        device.run(500)
    };
    assert_eq!(send_job(&mut device), NOTHING);
    let now = device.uptime();
    let worker = device
        .node
        .subscribe_worker(now, REALM, TOPIC, Sources::Open);
    device.run(500);
    assert_eq!(send_job(&mut device), ["2"]);
    device.cut();
    device.run(5000);
    assert_eq!(send_job(&mut device), ["3"]);
    device.node.unsubscribe(device.uptime(), worker.unwrap());
    device.run(500);
    assert_eq!(send_job(&mut device), NOTHING);
}
