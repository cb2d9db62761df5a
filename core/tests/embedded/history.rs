//! A node that resumes from the log of a kept realm.

use tidings::embedded::{Config, Node, Sources, Storage, SubscriptionId};
use tidings::store::Request;
use tidings::wire::Draft;
use tidings::{Duration, Now, Publish, RealmId};
use tidings_sim::{ScriptedStation, entropy};

use crate::device::{Device, NOTHING, REALM, START, TOPIC, config, draft, keeping, signed};
use crate::sleeping::{checkpoint, resume};

fn with_history() -> Config<'static> {
    config().history(true)
}

/// A device that has subscribed and gone to sleep, and its checkpoint.
fn asleep(config: Config<'static>) -> (Device, Vec<u8>) {
    let mut device = Device::keeping(REALM, config);
    let id = device.subscribe(TOPIC, Sources::Open);
    let saved = sleep(&mut device, id, config);
    (device, saved)
}

fn sleep(device: &mut Device, id: SubscriptionId, config: Config<'static>) -> Vec<u8> {
    let saved = checkpoint(device, id).unwrap();
    device.cut();
    let storage = Box::leak(Box::new(Storage::<768, 4, 2>::new()));
    (device.node, device.polls) = (Node::new(config, storage, entropy(77)), false);
    saved
}

/// Lets the clients' publications reach the log, and then skips `seconds`.
fn wait(device: &mut Device, seconds: u64) {
    device.run(1000);
    device.clients.clear();
    let mono = device.now.mono.saturating_add(Duration::from_secs(seconds));
    device.now = Now::new(mono, device.now.wall.saturating_add(seconds * 1000));
}

fn wake(device: &mut Device, saved: &[u8]) -> SubscriptionId {
    device.polls = true;
    resume(device, saved).unwrap()
}

fn restart_station(device: &mut Device) {
    let config = keeping(REALM, device.store.as_ref().unwrap());
    device.station = ScriptedStation::new(config, device.now).unwrap();
    // Every scripted station draws the same first run.
    device.station.restart(device.now).unwrap();
}

#[test]
fn an_order_that_expires_during_the_sleep_arrives_only_with_history() {
    for (history, expected) in [(true, "1 historic"), (false, "gap station_skipped")] {
        let (mut device, saved) = asleep(config().history(history));
        device.client_publishes(0, "open");
        wait(&mut device, 1200);
        wake(&mut device, &saved);
        assert_eq!(device.run(1000), ["resumed", expected]);
    }
}

#[test]
fn a_batch_that_was_signed_during_the_sleep_arrives_whole() {
    let (mut device, saved) = asleep(with_history().accept_batches(false));
    for order in ["open", "wait", "close"] {
        device.client_publishes(0, order);
    }
    wait(&mut device, 130);
    wake(&mut device, &saved);
    assert_eq!(device.run(1000), ["resumed", "1", "2", "3"]);
}

#[test]
fn a_position_survives_a_restart_of_the_station() {
    let (mut device, saved) = asleep(with_history());
    device.client_publishes(0, "open");
    wait(&mut device, 1200);
    restart_station(&mut device);
    let id = wake(&mut device, &saved);
    assert_eq!(device.run(1000), ["resumed", "1 historic"]);

    // The position has moved into the run that stored the order.
    let saved = sleep(&mut device, id, with_history());
    wake(&mut device, &saved);
    assert_eq!(device.run(40_000), ["resumed"]);
}

#[test]
fn a_damaged_entry_causes_one_gap_and_the_rest_arrives() {
    let (mut device, saved) = asleep(with_history());
    device.client_publishes(0, "lost");
    device.client_publishes(1, "open");
    wait(&mut device, 1200);
    device.store.as_mut().unwrap().damage(1);
    restart_station(&mut device);
    wake(&mut device, &saved);
    assert_eq!(device.run(1000), ["resumed", "gap damaged", "1 historic"]);
}

#[test]
fn a_restore_causes_one_gap_whether_or_not_the_node_had_read_beyond_the_backup() {
    for is_beyond in [false, true] {
        let mut device = Device::keeping(REALM, with_history());
        let id = device.subscribe(TOPIC, Sources::Open);
        let mut backup = device.store.clone().unwrap();
        backup.serve(Request::Commit(backup.contents().mark_copy().unwrap()));
        if is_beyond {
            device.client_publishes(0, "lost");
            assert_eq!(device.run(1000), ["1"]);
        }
        let saved = sleep(&mut device, id, with_history());
        wait(&mut device, 60);
        device.store = Some(backup);
        restart_station(&mut device);
        wake(&mut device, &saved);
        let expected = ["resumed", "gap restored"];
        assert_eq!(device.run(40_000), expected[usize::from(is_beyond)..]);
    }
}

#[test]
fn an_order_with_a_time_to_live_is_not_delivered_after_it() {
    let (mut device, saved) = asleep(with_history());
    device.client_publishes(0, "open");
    let brief = Publish::new(REALM, TOPIC, "blink").unwrap();
    let brief = brief.ttl(Duration::from_secs(10));
    device.clients[0].0.publish(device.now, brief).unwrap();
    device.client_publishes(0, "close");
    wait(&mut device, 1200);
    wake(&mut device, &saved);
    assert_eq!(
        device.run(1000),
        ["resumed", "1 historic", "expired", "3 historic"]
    );
}

#[test]
fn an_order_that_outlives_its_time_to_live_in_its_lane_is_dropped() {
    let mut device = Device::subscribed(0);
    device.polls = false;
    let brief = Draft {
        ttl_ms: Some(10_000),
        ..draft(0, 1)
    };
    device.inject(&signed(0, brief));
    wait(&mut device, 310);
    device.node.handle_timeout(device.uptime());
    device.polls = true;
    let events = device.run(2000);
    assert!(device.facts.is_empty());
    assert!(
        events.contains(&"dropped 1 hold_expired".into()),
        "{events:?}"
    );
}

#[test]
fn a_station_cannot_add_expired_orders_to_a_time_that_it_has_replayed() {
    let (mut device, saved) = asleep(with_history());
    wait(&mut device, 1200);
    wake(&mut device, &saved);
    assert_eq!(device.run(1000), ["resumed"]);
    let published_at = START.saturating_add(2000);
    device.inject(&signed(
        0,
        Draft {
            published_at,
            ..draft(0, 1)
        },
    ));
    assert_eq!(device.run(2000), ["dropped 1 out_of_date"]);
}

#[test]
fn a_new_subscription_begins_with_the_next_order_in_any_realm() {
    for mut device in [
        Device::keeping(REALM, with_history()),
        Device::keeping(RealmId::of_name("other"), with_history()),
        Device::new(0, with_history()),
    ] {
        assert_eq!(device.run(500), NOTHING);
        device.client_publishes(0, "earlier");
        assert_eq!(device.run(500), NOTHING);
        device.subscribe(TOPIC, Sources::Open);
        device.cut();
        device.client_publishes(0, "next");
        assert_eq!(device.run(2000), ["interrupted", "resumed", "2"]);
    }
}
