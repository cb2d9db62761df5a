//! Resending from the buffer that the application lends.

use std::sync::atomic::{AtomicUsize, Ordering};

use tidings::Duration;
use tidings::code::{OutcomeCode, PublishRefusal};
use tidings::crypto::{Profile, SignError, Signer};
use tidings::embedded::{Config, Refusal, Sources};
use tidings_sim::{FrameKind, Script, fake_signer};

use crate::device::{Device, TOPIC, config};

/// A device that resends for a minute and reads its own publications.
fn device(buffer: usize) -> Device {
    device_with(config(), buffer)
}

fn device_with(config: Config<'static>, buffer: usize) -> Device {
    let mut device = Device::new(0, config);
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

/// A key that counts its signatures.
struct Counting<S>(S, AtomicUsize);

impl<S: Signer> Signer for Counting<S> {
    fn profile(&self) -> Profile {
        self.0.profile()
    }

    fn public_key(&self) -> [u8; 32] {
        self.0.public_key()
    }

    fn sign(&self, parts: &[&[u8]]) -> Result<[u8; 64], SignError> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.sign(parts)
    }
}

#[test]
fn a_full_buffer_refuses_a_publication_without_signing_it() {
    let key: &_ = Box::leak(Box::new(Counting(fake_signer(50), AtomicUsize::new(0))));
    let mut device = device_with(Config::new(key).allow_local(true), 400);
    device.cut();
    key.1.store(0, Ordering::Relaxed);
    device.publish(TOPIC, &[1]).unwrap();
    assert_eq!(device.publish(TOPIC, &[2]), Err(Refusal::WouldBlock));
    assert_eq!(key.1.load(Ordering::Relaxed), 1);
}
