//! Sealed groups.

use tidings::code::SealPolicy;
use tidings::crypto::{PeriodKey, Seal, Subkey};
use tidings::embedded::{Refusal, Sources};
use tidings::keyring::{KeyPeriod, KeySelector, NoKey};
use tidings_sim::fake_signer;

use crate::device::{Device, NOTHING, REALM, START, TOPIC, config, draft, id_of};

const KEY_ID: [u8; 8] = *b"period 1";
const SECRET: [u8; 32] = [3; 32];

fn sealed(seq: u64, key_id: [u8; 8], secret: [u8; 32]) -> Vec<u8> {
    let subkey = &Subkey::derive(&PeriodKey::new(key_id, secret), &id_of(0));
    let (seal, mut object) = (
        Seal {
            key_id,
            subkey,
            entropy: [4; 32],
        },
        Vec::new(),
    );
    draft(0, seq)
        .sign_sealed(&fake_signer(0), &seal, &mut object)
        .unwrap();
    object
}

fn joined() -> Device {
    let mut device = Device::new(0, config().unsealed(&["plant/hallway", "plant/hall/**"]));
    device.subscribe("plant/**", Sources::Open);
    device
        .node
        .join_group(device.uptime(), REALM, "plant/hall")
        .unwrap();
    assert_eq!(device.run(50), ["keys wanted"]);
    device
}

fn supply_keys(device: &mut Device) {
    let periods = [KeyPeriod::new(
        KEY_ID,
        SECRET,
        START,
        START.saturating_add(900_000),
    )];
    let answer = Ok((SealPolicy::Required, &periods[..]));
    device
        .node
        .handle_keys(device.uptime(), KeySelector::Current, answer)
        .unwrap();
}

#[test]
fn publications_wait_for_their_key() {
    let mut device = joined();
    (1..=3).for_each(|seq| device.inject(&sealed(seq, KEY_ID, SECRET)));
    assert_eq!(device.run(2000), NOTHING);
    supply_keys(&mut device);
    assert_eq!(device.run(50), ["1 sealed", "2 sealed", "3 sealed"]);
    assert_eq!(device.facts[0].2, [0x01]);
}

#[test]
fn unreadable_and_unsealed_publications_are_not_delivered() {
    let mut device = joined();
    supply_keys(&mut device);
    device.inject(&sealed(1, KEY_ID, [9; 32]));
    device.inject_numbers(0, &[2]);
    device.inject(&sealed(3, *b"period 2", SECRET));
    device.inject(&sealed(4, KEY_ID, SECRET));
    assert_eq!(
        device.run(14_000),
        ["unopened 1 tag_invalid", "clear_refused", "keys wanted"]
    );
    assert_eq!(device.run(2000), ["unopened 3 no_distributor", "4 sealed"]);
}

#[test]
fn a_node_outside_the_group_gets_a_notice() {
    let mut device = Device::subscribed(0);
    assert_eq!(
        device.node.join_group(device.now, REALM, "plant"),
        Err(Refusal::BadGroup)
    );
    device.inject(&sealed(1, KEY_ID, SECRET));
    assert_eq!(device.run(50), ["unopened 1 no_group"]);
}

#[test]
fn topics_under_the_prefix_are_never_published_unsealed() {
    let mut device = joined();
    assert_eq!(
        device.publish(TOPIC, &[0x01]),
        Err(Refusal::NoKey(NoKey::Pending))
    );
    supply_keys(&mut device);
    device.publish(TOPIC, &[0x01]).unwrap();
    assert_eq!(device.run(100), ["1 sealed"]);
    device.publish("plant/hallway", &[0x01]).unwrap();
    assert_eq!(device.run(100), ["1"]);
}

#[test]
fn a_member_refuses_plaintext_in_any_realm_unless_its_settings_allow_it() {
    let mut device = joined();
    for topic in ["plant/hlal/door", "palnt/hall/door"] {
        assert_eq!(device.publish(topic, &[0x01]), Err(Refusal::NotSealed));
    }
    let (now, other) = (device.uptime(), tidings::RealmId::of_name("other"));
    let elsewhere = device.node.publish(now, other, "other/door", &[0x01]);
    assert_eq!(elsewhere, Err(Refusal::NotSealed));
}
