//! Checkpoints, from which a new node resumes after a deep sleep.

use proptest::prelude::*;
use tidings::embedded::{Node, Refusal, Sources, Storage, SubscriptionId};
use tidings::wire::{LanePosition, Positions};
use tidings_sim::entropy;

use crate::device::{Device, NOTHING, REALM, START, TOPIC, config, id_of};

fn subscribed() -> (Device, SubscriptionId) {
    let mut device = Device::new(0, config());
    let id = device.subscribe(TOPIC, Sources::Open);
    (device, id)
}

pub(crate) fn checkpoint(device: &Device, id: SubscriptionId) -> Result<Vec<u8>, Refusal> {
    let mut buffer = [0; 2048];
    let len = device.node.checkpoint(id, &mut buffer)?;
    Ok(buffer[..len].to_vec())
}

/// Replaces the node by one that has forgotten everything.
fn reboot(device: &mut Device) {
    device.cut();
    let storage = Box::leak(Box::new(Storage::<512, 4, 2>::new()));
    device.node = Node::new(config(), storage, entropy(77));
}

pub(crate) fn resume(device: &mut Device, saved: &[u8]) -> Result<SubscriptionId, Refusal> {
    let now = device.uptime();
    device.node.resume(now, REALM, TOPIC, Sources::Open, saved)
}

#[test]
fn a_new_node_gets_what_was_published_during_the_sleep() {
    let (mut device, id) = subscribed();
    for client in [2, 0, 1, 0] {
        device.client_publishes(client, "before");
    }
    assert_eq!(device.run(1000).len(), 4);
    let saved = checkpoint(&device, id).unwrap();
    let positions = Positions::decode(&saved).unwrap();
    assert_eq!(positions.encode(), saved);
    assert_eq!(positions.lanes().len(), 3);

    reboot(&mut device);
    device.polls = false;
    device.client_publishes(0, "asleep");
    device.client_publishes(0, "asleep");
    device.run(60_000);
    device.polls = true;
    let id = resume(&mut device, &saved).unwrap();
    // A device that cannot connect sleeps again with the same checkpoint.
    assert_eq!(checkpoint(&device, id), Ok(saved));
    assert_eq!(device.run(1000), ["resumed", "3", "4"]);
}

#[test]
fn a_resumed_lane_knows_copies_holes_and_numbers_from_before_it_joined() {
    let (mut device, id) = subscribed();
    device.inject_numbers(0, &[5, 6]);
    assert_eq!(device.run(1000), ["5", "6"]);
    let saved = checkpoint(&device, id).unwrap();
    reboot(&mut device);
    resume(&mut device, &saved).unwrap();
    assert_eq!(device.run(1000), ["resumed"]);
    device.inject_numbers(0, &[6, 2, 8]);
    assert_eq!(
        device.run(1000),
        ["duplicate", "2 late", "skipped 7-7", "8"]
    );
}

#[test]
fn a_station_that_cannot_replay_causes_a_gap() {
    let (mut device, id) = subscribed();
    let saved = checkpoint(&device, id).unwrap();
    let from = Positions::decode(&saved).unwrap().stations()[0].from;
    assert!((START..=device.now.wall).contains(&from));
    reboot(&mut device);
    device.clients.clear();
    device.station.restart(device.now).unwrap();
    resume(&mut device, &saved).unwrap();
    assert_eq!(device.run(1000), ["gap expired"]);
}

#[test]
fn a_checkpoint_waits_for_everything_undelivered() {
    let (mut device, id) = subscribed();
    device.inject_numbers(0, &[1, 3]);
    assert_eq!(device.run(50), ["1"]);
    assert_eq!(checkpoint(&device, id), Err(Refusal::Undelivered));
    device.polls = false;
    assert_eq!(device.run(1000), NOTHING);
    assert_eq!(checkpoint(&device, id), Err(Refusal::Undelivered));
    device.polls = true;
    assert_eq!(device.run(50), ["skipped 2-2", "3"]);

    let needed = checkpoint(&device, id).unwrap().len();
    let short = device.node.checkpoint(id, &mut vec![0; needed - 1]);
    assert_eq!(short, Err(Refusal::BufferTooSmall { needed }));
    device.node.unsubscribe(device.uptime(), id);
    assert_eq!(checkpoint(&device, id), Err(Refusal::UnknownSubscription));
}

/// A checkpoint with two epochs for each of `publishers`.
fn with_lanes(publishers: u64) -> Vec<u8> {
    let (device, id) = subscribed();
    let empty = Positions::decode(&checkpoint(&device, id).unwrap()).unwrap();
    let lane = |n: u64| LanePosition {
        publisher: id_of(n / 2),
        topic: TOPIC.into(),
        epoch: START.as_millis() * 1000 + n,
        seq: 9,
        untold: vec![(1, 2), (4, 4)],
    };
    let lanes = (0..2 * publishers).map(lane).collect();
    Positions::new(lanes, empty.stations().to_vec()).encode()
}

#[test]
fn a_checkpoint_beyond_the_lanes_changes_nothing() {
    let mut device = Device::new(0, config());
    assert_eq!(
        resume(&mut device, &with_lanes(5)),
        Err(Refusal::BadCheckpoint)
    );
    assert_eq!(
        resume(&mut device, &[0xff; 64]),
        Err(Refusal::BadCheckpoint)
    );
    let id = resume(&mut device, &with_lanes(4)).unwrap();
    assert_eq!(checkpoint(&device, id), Ok(with_lanes(4)));
}

#[test]
fn the_node_accepts_no_checkpoint_that_a_client_refuses() {
    let saved = with_lanes(2);
    proptest!(ProptestConfig::with_cases(2000), |(at in 0..saved.len(), byte: u8)| {
        let mut changed = saved.clone();
        changed[at] = byte;
        let mut storage = Storage::<512, 4, 2>::new();
        let mut node: Node<'_> = Node::new(config(), &mut storage, entropy(1));
        let now = tidings::Now::new(tidings::Instant::ORIGIN, START);
        let resumed = node.resume(now, REALM, TOPIC, Sources::Open, &changed);
        prop_assert_eq!(resumed.is_ok(), Positions::decode(&changed).is_ok());
    });
}
