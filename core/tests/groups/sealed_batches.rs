//! The members of a batch are encrypted together, just before they are signed.

use std::cell::Cell;
use std::collections::BTreeSet;

use tidings::code::SealPolicy;
use tidings::crypto::{PeriodKey, Subkey};
use tidings::keyring::{KeyPeriod, KeySelector};
use tidings::wire::capability::BATCH;
use tidings::wire::{self, Body, Frame, Phase, Publication};
use tidings::{Answer, Batches, Group, GroupId, KeyPeriods, Publish, StationRef, WallMs};
use tidings_sim::{FAKE_PROFILE, START};

use super::member::{Member, R, join, key_id, keys};
use crate::common::{Far, Node, TOPIC, at, base_config, client, open, realm, signer};

const OTHER: &str = "weather/acme/other";
const CLEAR: &str = "weather/clear";
const TEXT: &str = "the secret plan";

thread_local! {
    /// What the random source returns, and how often it has done so.
    static FRESH: Cell<(u8, u32)> = const { Cell::new((0, 0)) };
}

fn source() -> Option<[u8; 32]> {
    let (byte, calls) = FRESH.get();
    FRESH.set((byte, calls + 1));
    Some([byte; 32])
}

/// A member of two groups, whose keys have the same id. Also returns the second group.
fn member(batches: Batches) -> (Member, GroupId) {
    let config = base_config(signer(1)).batches(batches).station(None);
    let mut client = client(config);
    client.allow_unsealed(CLEAR).unwrap();
    let group = join(&mut client, at(0));
    let far = Far::answer_as(&mut client, at(0), signer(100), StationRef(0), |link| {
        link.capabilities = BATCH;
    });
    let (node, asked) = (Node::over(client, vec![far], open()), Vec::new());
    let mut member = Member { node, group, asked };
    let policy = SealPolicy::Required;
    let first = keys(policy, &[0]);
    member.answer(at(0), KeySelector::Current, first).unwrap();

    let other = Group::new(realm(), OTHER);
    let other = member.node.client.join_group(at(0), other).unwrap();
    let until = WallMs::new(START.as_millis() + R);
    let periods = vec![KeyPeriod::new(key_id(0), [9; 32], START, until)];
    let second = Answer::KeyPeriods(Ok(KeyPeriods { policy, periods }));
    member.answer(at(0), KeySelector::Current, second).unwrap();
    FRESH.set((0, 0));
    member.node.client.refresh_entropy_from(source);
    (member, other)
}

fn publish(member: &mut Member, topic: &str) {
    let request = Publish::new(realm(), topic, TEXT).unwrap();
    member.node.client.publish(at(1), request).unwrap();
}

/// Checks that each sent publication verifies and holds `TEXT`, under its group's key. Returns its
/// nonce, if it is sealed, and the size of its batch.
fn sent(member: &mut Member) -> Vec<(Option<[u8; 12]>, u8)> {
    let plain = wire::to_payload(TEXT).unwrap();
    let bodies = member.node.links[0].read(&mut member.node.client, at(1));
    let check = |body: &Vec<u8>| {
        let Ok(Frame::Publish(frame)) = Frame::decode(body, Phase::Established) else {
            return None;
        };
        let (read, _) = Publication::open(frame.publication, FAKE_PROFILE).unwrap();
        if read.topic == CLEAR {
            assert_eq!(read.body, Body::Payload(&plain));
        } else {
            let secret = if read.topic == OTHER { 9 } else { 1 };
            let period = PeriodKey::new(key_id(0), [secret; 32]);
            let subkey = Subkey::derive(&period, &read.publisher);
            assert_eq!(read.unseal(&subkey, &mut [0; 64]), Ok(&plain[..]));
        }
        let nonce = read.sealed().map(|(sealed, _)| *sealed.nonce);
        Some((nonce, read.batch.map_or(1, |it| it.count())))
    };
    bodies.iter().filter_map(check).collect()
}

#[test]
fn one_batch_holds_members_of_several_groups_and_unsealed_ones() {
    let (mut member, _) = member(Batches::Sign);
    for topic in [TOPIC, TOPIC, OTHER, CLEAR, OTHER, TOPIC, CLEAR] {
        publish(&mut member, topic);
    }
    let (nonces, sizes): (BTreeSet<_>, Vec<_>) = sent(&mut member).into_iter().unzip();
    assert_eq!((nonces.iter().flatten().count(), sizes), (5, vec![7; 7]));
}

#[test]
fn a_batch_takes_fresh_bytes_once_and_a_single_signature_each_time() {
    for (batches, calls) in [(Batches::Sign, 1), (Batches::Accept, 20)] {
        let (mut member, _) = member(batches);
        FRESH.set((1, 0));
        (0..20).for_each(|_| publish(&mut member, TOPIC));
        assert_eq!((sent(&mut member).len(), FRESH.get().1), (20, calls));
    }
}

#[test]
fn clones_that_part_within_a_batch_use_other_nonces_from_then_on() {
    for batches in [Batches::Sign, Batches::Accept] {
        let last_nonce = |fresh| {
            let (mut member, _) = member(batches);
            publish(&mut member, TOPIC);
            FRESH.set((fresh, 0));
            publish(&mut member, TOPIC);
            sent(&mut member)[1].0.unwrap()
        };
        let [first, twin, other] = [1, 1, 2].map(last_nonce);
        assert!(first == twin && first != other, "{batches:?}");
    }
}

#[test]
fn leaving_a_group_first_encrypts_what_waits_for_its_key() {
    let (mut member, other) = member(Batches::Sign);
    publish(&mut member, OTHER);
    FRESH.set((0, 0));
    member.node.client.leave_group(at(1), other).unwrap();
    assert_eq!(FRESH.get().1, 1);
    assert_eq!(sent(&mut member).len(), 1);
}
