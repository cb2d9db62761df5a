//! Every capacity ends in back-pressure, a notice or a refusal.

use tidings::code::OutcomeCode;
use tidings::embedded::{MAX_TOPIC, Refusal, Sources};
use tidings::wire::{Draft, to_payload};

use crate::device::{Device, NOTHING, REALM, START, TOPIC, config, draft, signed};

#[test]
fn a_publication_beyond_the_frame_size_is_a_gap() {
    let mut device = Device::subscribed(0);
    for payload in ["a", &"b".repeat(600), "c"] {
        device.client_publishes(0, payload);
    }
    assert_eq!(
        device.run(1000),
        ["1", "gap station_skipped", "skipped 2-2", "3"]
    );
}

#[test]
fn an_oversized_frame_interrupts_the_subscription() {
    let mut device = Device::subscribed(0);
    device.downlink.extend(513_u32.to_be_bytes());
    assert_eq!(
        device.run(1000),
        ["close frame_too_large", "interrupted", "resumed"]
    );
}

#[test]
fn an_overlong_topic_is_reported() {
    let mut device = Device::subscribed(0);
    for len in [MAX_TOPIC, MAX_TOPIC + 1] {
        let topic = &format!("{:x<len$}", "plant/");
        device.inject(&signed(
            0,
            Draft {
                topic,
                ..draft(0, 1)
            },
        ));
    }
    assert_eq!(device.run(2000), ["1", "dropped 1 bytes_full"]);
}

#[test]
fn a_fifth_publisher_is_dropped_until_a_lane_has_expired() {
    let mut device = Device::subscribed(0);
    device.clients.clear();
    (0..5).for_each(|key| device.inject_numbers(key, &[1]));
    assert_eq!(
        device.run(14 * 60_000),
        ["1", "1", "1", "1", "dropped 1 lanes_full"]
    );
    let mut send = |key, millis| {
        let published_at = device.now.wall;
        device.inject(&signed(
            key,
            Draft {
                published_at,
                ..draft(key, 2)
            },
        ));
        device.run(millis)
    };
    assert_eq!(send(4, 61_000), ["dropped 1 lanes_full"]);
    assert_eq!(send(4, 500), ["2"]);
    assert_eq!(send(0, 500), ["resynced", "2"]);
}

#[test]
fn full_buffers_pause_the_link() {
    let mut device = Device::subscribed(0);
    // A lane holds its first publication for the order timeout, unless that is number 1.
    (0..4).for_each(|key| device.inject_numbers(key, &[7]));
    assert_eq!(device.run(100), NOTHING);
    assert!(!device.downlink.is_empty());
    assert_eq!(device.run(1000), ["7"; 4]);
}

#[test]
fn a_refused_command_changes_nothing() {
    let mut device = Device::subscribed(0);
    assert_eq!(device.publish("_a", &[0x01]), Err(Refusal::SystemTopic));
    assert!(matches!(
        device.publish("a/*", &[0x01]),
        Err(Refusal::BadTopic(_))
    ));
    assert!(matches!(
        device.publish(TOPIC, &[0x18, 0x01]),
        Err(Refusal::BadPayload(_))
    ));
    let text = |len| to_payload(&"x".repeat(len)).unwrap();
    let Err(Refusal::TooLarge { excess }) = device.publish(TOPIC, &text(200)) else {
        panic!("200 bytes do not fit");
    };
    device.publish(TOPIC, &text(200 - excess)).unwrap();
    assert_eq!(device.publish(TOPIC, &[0x01]), Err(Refusal::WouldBlock));
    assert_eq!(device.run(100), ["1"]);
    let ticket = device.publish("b", &[0x01]).unwrap();
    device.subscribe("c", Sources::Open);
    assert_eq!(device.settled[1], (ticket, OutcomeCode::NoSubscriber));
    assert_eq!(device.publish("c", &[0x01]), Err(Refusal::TooManyTopics));
    let mut subscribe = |sources| device.node.subscribe(device.now, REALM, "d", sources);
    assert_eq!(subscribe(Sources::Nodes(&[])), Err(Refusal::NoSources));
    assert_eq!(subscribe(Sources::Open), Err(Refusal::TooManySubscriptions));
}

fn wanted_epoch(device: &mut Device) -> u64 {
    match device.publish(TOPIC, &[0x01]) {
        Err(Refusal::EpochNotKept(epoch)) => epoch,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_runs_of_a_restored_image_draw_different_epochs() {
    let now = START.as_millis() * 1000;
    for stored in [0, now + 60_000_000, now + 86_400_000_000] {
        let run = |seed| {
            let mut device = Device::new(seed, config().stored_epoch(stored));
            device.subscribe(TOPIC, Sources::Open);
            wanted_epoch(&mut device)
        };
        let epochs = std::collections::BTreeSet::from_iter((0..8).map(run));
        assert_eq!(epochs.len(), 8, "{epochs:?}");
    }
}

#[test]
fn an_epoch_is_stored_before_its_first_use() {
    let future = (START.as_millis() + 86_400_000) * 1000;
    for (stored, least) in [(0, (START.as_millis() + 500) * 1000), (future, future + 1)] {
        let mut device = Device::new(0, config().stored_epoch(stored));
        device.subscribe(TOPIC, Sources::Open);
        let next = wanted_epoch(&mut device);
        assert!((least..least + 1_000_000).contains(&next), "{next}");
        assert_eq!(wanted_epoch(&mut device), next);
        device.run(100);
        device.node.epochs_kept(next);
        device.publish(TOPIC, &[0x01]).unwrap();
        assert_eq!(device.run(100), ["1"]);
        assert!(
            matches!(device.publish("b", &[0x01]), Err(Refusal::EpochNotKept(epoch)) if epoch > next)
        );
    }
    // Erased flash reads as all ones.
    let mut device = Device::new(0, config().stored_epoch(u64::MAX));
    device.run(100);
    assert_eq!(
        device.publish(TOPIC, &[0x01]),
        Err(Refusal::EpochsExhausted)
    );
}

#[test]
fn a_topic_counts_once_and_is_not_borrowed() {
    let mut device = Device::subscribed(0);
    let mut publish = |sensor| {
        let result = device.publish(&format!("plant/{sensor}"), &[0x01]);
        result.map(|_| device.run(200).concat())
    };
    let seen = [1, 2, 1].map(&mut publish);
    assert_eq!(seen, ["1", "1", "2"].map(|seq| Ok(seq.to_owned())));
    assert_eq!(publish(3), Err(Refusal::TooManyTopics));
}
