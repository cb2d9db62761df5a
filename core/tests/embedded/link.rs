//! The handshake, keepalive, deadlines and resuming.

use tidings::code::{OutcomeCode, PublishRefusal, SubscribeRefusal};
use tidings::embedded::Refusal;
use tidings::wire::{Frame, Progress};
use tidings::{AccessRules, Admission, Binding, LinkError, WallMs};
use tidings_sim::{FrameKind, Script};

use crate::device::{Device, NOTHING, REALM, config, id_of, station_config};

const RECONNECTED: [&str; 3] = ["close liveness_lost", "interrupted", "resumed"];

#[test]
fn an_idle_link_stays_up_and_keeps_the_stations_time() {
    let mut device = Device::subscribed(0);
    assert_eq!(device.run(200_000), NOTHING);
    assert_eq!(device.node.wall(), device.now.wall);
}

#[test]
fn the_wrong_station_sets_no_clock() {
    let mut device = Device::new(0, config().station(id_of(98)));
    assert_eq!(device.run(100), ["close wrong_station"]);
    assert_eq!(device.node.wall(), WallMs::new(0));
}

#[test]
fn a_later_handshake_reports_another_time_and_only_the_driver_adopts_it() {
    let mut device = Device::new(0, config());
    device.clients.clear();
    assert_eq!(device.run(500), NOTHING);
    for (step_ms, expected) in [(60_000, &[][..]), (1000, &["-61 s ahead"])] {
        device.cut();
        device.now.wall = device.now.wall.saturating_add(step_ms);
        assert_eq!(device.run(3000), expected);
    }
    assert_eq!(device.now.wall.since(device.node.wall()), 61_000);
    device.node.adopt_station_time(device.uptime());
    assert_eq!(device.node.wall(), device.now.wall);
}

#[test]
fn a_refusal_of_access_has_its_real_reason() {
    let (open, others) = (AccessRules::default, || Admission::Nodes([id_of(0)].into()));
    for (rules, reason) in [
        (open().sealed(REALM, "a"), PublishRefusal::NotSealed),
        (
            open().may_publish(REALM, "a", others()),
            PublishRefusal::NotPermitted,
        ),
        (open().admit(REALM, others()), PublishRefusal::NotAllowed),
    ] {
        let station = move || station_config().rules(rules.clone());
        let mut device = Device::at_station(0, config(), station);
        device.run(500);
        device.publish("a", &[0x01]).unwrap();
        device.run(500);
        assert_eq!(device.refusals, [reason]);
    }
}

#[test]
fn a_local_link_needs_permission() {
    let mut device = Device::new(0, config().allow_local(false));
    let connected = device.node.handle_connected(device.now, Binding::Local);
    assert_eq!(connected, Err(LinkError::LocalNotAllowed));
    assert!(device.node.output().is_empty());
}

#[test]
fn a_silent_station_is_replaced() {
    for (kind, millis) in [(FrameKind::Pong, 89_000), (FrameKind::Progress, 29_000)] {
        let mut device = Device::subscribed(0);
        device.clients.clear();
        device.station.set_script(Script::default().withhold(kind));
        assert_eq!(device.run(millis), NOTHING);
        assert_eq!(device.run(3000), RECONNECTED);
    }
}

#[test]
fn unanswered_publications_settle_as_unknown() {
    let mut device = Device::subscribed(0);
    device
        .station
        .set_script(Script::default().withhold(FrameKind::Published));
    let expected = [(); 4].map(|()| {
        let ticket = device.publish("a", &[0x01]).unwrap();
        device.run(50);
        (ticket, OutcomeCode::Unknown)
    });
    assert_eq!(device.publish("a", &[0x01]), Err(Refusal::WouldBlock));
    assert_eq!(device.run(32_000), RECONNECTED);
    assert_eq!(device.settled, expected);
}

#[test]
fn a_slow_reader_does_not_blame_the_station() {
    let mut device = Device::subscribed(0);
    device.polls = false;
    device.inject_numbers(0, &[1, 2]);
    device.run(45_000);
    device.polls = true;
    assert_eq!(device.run(1000), ["1", "2"]);
}

#[test]
fn a_refusal_is_reported_once_and_retried() {
    let mut device = Device::subscribed(0);
    device
        .station
        .set_script(Script::default().refuse_subscriptions(SubscribeRefusal::Draining));
    device.cut();
    assert_eq!(device.run(5000), ["interrupted", "subscription_refused"]);
    device.station.set_script(Script::default());
    assert_eq!(device.run(31_000), ["resumed"]);
}

#[test]
fn a_restarted_station_causes_a_gap() {
    let mut device = Device::subscribed(0);
    device.clients.clear();
    device.cut();
    device.station.restart(device.now).unwrap();
    assert_eq!(device.run(1000), ["interrupted", "gap expired"]);
}

#[test]
fn a_short_replay_causes_a_gap() {
    let mut device = Device::subscribed(0);
    device.cut();
    device.client_publishes(0, "a");
    device
        .station
        .set_script(Script::default().withhold(FrameKind::Event));
    assert_eq!(
        device.run(12_000),
        ["interrupted", "resumed", "gap station_skipped"]
    );
}

#[test]
fn a_protocol_error_is_explained_to_the_station() {
    let mut device = Device::subscribed(0);
    let mut input = Vec::new();
    Frame::Progress(Progress {
        id: 2,
        offset: 0,
        behind_ms: 0,
    })
    .encode_framed(&mut input);
    assert_eq!(device.node.handle_input(device.now, &input), input.len());
    let answer = Frame::decode(
        &device.node.output()[4..],
        tidings::wire::Phase::Established,
    );
    assert!(matches!(answer, Ok(Frame::Goodbye(goodbye)) if goodbye.detail == "unknown_id"));
}
