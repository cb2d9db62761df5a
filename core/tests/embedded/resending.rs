//! Resending from the buffer that the application lends.

use tidings::Duration;
use tidings::code::{OutcomeCode, PublishRefusal};
use tidings::embedded::{Refusal, Sources};
use tidings::sim::{FrameKind, Script};

use crate::device::{Device, TOPIC, config};

/// A device that resends for a minute and reads its own publications.
fn device(buffer: usize) -> Device {
    let mut device = Device::new(0, config());
    let buffer = vec![0; buffer].leak();
    device.node.resend_for(Duration::from_secs(60), buffer);
    assert_eq!(device.publish(TOPIC, &[0]), Err(Refusal::NoStation));
    device.subscribe("plant/**", Sources::Open);
    device
}

fn publish(device: &mut Device, payloads: &[u8]) {
    for payload in payloads {
        device.publish(TOPIC, &[*payload]).unwrap();
        device.run(50);
    }
}

fn outcomes(device: &Device) -> Vec<OutcomeCode> {
    device.settled.iter().map(|(_, outcome)| *outcome).collect()
}

fn payloads(device: &Device) -> Vec<u8> {
    device
        .facts
        .iter()
        .map(|(.., payload)| payload[0])
        .collect()
}

fn refuse(device: &mut Device, reason: PublishRefusal) {
    let script = Script::default().refuse_publications(reason);
    device.station.set_script(script);
}

#[test]
fn publications_survive_a_lost_link_once_and_in_order() {
    let mut device = device(2048);
    let silent = Script::default().withhold(FrameKind::Published);
    device.station.set_script(silent);
    publish(&mut device, &[1]);
    device.writes = false;
    publish(&mut device, &[2]);
    device.cut();
    for payload in [3, 4] {
        device.publish(TOPIC, &[payload]).unwrap();
    }
    assert_eq!(device.publish(TOPIC, &[5]), Err(Refusal::WouldBlock));
    device.station.set_script(Script::default());
    device.writes = true;
    device.run(5000);
    assert_eq!(payloads(&device), [1, 2, 3, 4]);
    assert_eq!(outcomes(&device), [OutcomeCode::Routed; 4]);
}

#[test]
fn a_passing_refusal_is_retried_ahead_of_new_publications() {
    let mut device = device(2048);
    refuse(&mut device, PublishRefusal::Draining);
    publish(&mut device, &[1, 2]);
    device.run(2000);
    device.station.set_script(Script::default());
    publish(&mut device, &[3]);
    device.run(2000);
    assert_eq!(payloads(&device), [1, 2, 3]);
    assert_eq!(outcomes(&device), [OutcomeCode::Routed; 3]);
}

#[test]
fn resending_ends_with_a_final_refusal_or_with_its_duration() {
    let mut device = device(2048);
    refuse(&mut device, PublishRefusal::NotAllowed);
    publish(&mut device, &[1]);
    refuse(&mut device, PublishRefusal::Draining);
    publish(&mut device, &[2]);
    device.run(59_000);
    assert_eq!(outcomes(&device), [OutcomeCode::Refused]);
    device.run(2000);
    assert_eq!(outcomes(&device), [OutcomeCode::Refused; 2]);
}

#[test]
fn a_copy_that_the_station_has_forgotten_is_unknown() {
    let mut device = device(2048);
    let silent = Script::default().withhold(FrameKind::Published);
    device.station.set_script(silent);
    publish(&mut device, &[1]);
    device.cut();
    refuse(&mut device, PublishRefusal::DedupFull);
    device.run(5000);
    assert_eq!(outcomes(&device), [OutcomeCode::Unknown]);
}

#[test]
fn the_buffer_limits_the_unsettled_publications() {
    let mut device = device(400);
    device.cut();
    device.publish(TOPIC, &[1]).unwrap();
    assert_eq!(device.publish(TOPIC, &[2]), Err(Refusal::WouldBlock));
    device.run(5000);
    publish(&mut device, &[2]);
    device.run(500);
    assert_eq!(payloads(&device), [1, 2]);
    let refused = self::device(100).publish(TOPIC, &[1]);
    assert!(matches!(refused, Err(Refusal::TooLarge { .. })));
}
