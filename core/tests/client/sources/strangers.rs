//! A publication that no reader would accept is not verified.

use tidings::code::{DropReason, ObjectFault, SourceRefusal};
use tidings::{Sources, Verification};

use super::lookup_node::{LookupNode, admitted, members, refused, until};
use crate::common::{
    Fact, Node, TOPIC, asked as signatures, at, base_config, lagging, realm, signer,
};

/// A fact in this publisher's name with an invalid signature.
fn forged(by: u64, fact: Fact<'_>) -> Vec<u8> {
    let mut object = fact.sign(&signer(by));
    *object.last_mut().expect("its signature") ^= 1;
    object
}

/// A node that has used up its lookups for unknown publishers.
fn spent() -> LookupNode {
    let mut reader = LookupNode::new();
    for stranger in 100..116 {
        reader.publisher(stranger);
        reader.fact(0, 1);
    }
    assert_eq!(reader.asked().len(), 16);
    reader
}

#[test]
fn a_stranger_is_not_verified_while_no_lookup_is_left_for_it() {
    let mut reader = spent();
    for by in 200..300 {
        reader.node.object(at(1), 0, &forged(by, Fact::numbered(1)));
    }
    assert_eq!(reader.node.faults(ObjectFault::SignatureInvalid), 0);
    assert_eq!(reader.dropped(DropReason::LookupsFull), 100);
    assert_eq!(reader.asked(), []);
    // The forgery does not block the authentic fact.
    reader.publisher(200);
    reader.fact(1000, 1);
    let asked = reader.asked();
    reader.told(1001, asked[0].ask, admitted());
    assert_eq!(reader.later(1001), ["1", "dropped lookups_full 100"]);
    // A forgery starts no lookup.
    reader
        .node
        .object(at(1002), 0, &forged(201, Fact::numbered(1)));
    assert_eq!(reader.node.faults(ObjectFault::SignatureInvalid), 1);
    assert_eq!(reader.asked(), []);
}

#[test]
fn its_signature_is_not_asked_about_either() {
    let config = base_config(signer(1)).verification(Verification::Asked);
    let mut node = Node::with(config, 1, members());
    for by in 100..116 {
        node.object(at(0), 0, &Fact::numbered(1).sign(&signer(by)));
        let (ask, job) = signatures(&mut node.client).pop().expect("a signature");
        let verified = tidings::Answer::Verified(job.run());
        assert_eq!(node.client.answer(at(0), ask, verified), Ok(()));
    }
    node.object(at(1), 0, &Fact::numbered(1).sign(&signer(200)));
    assert!(signatures(&mut node.client).is_empty());
    let dropped = node.client.status().sources.dropped;
    assert!(
        dropped.contains(&(DropReason::LookupsFull, 1)),
        "{dropped:?}"
    );
}

#[test]
fn a_publisher_that_is_known_to_be_refused_is_not_verified() {
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    reader.told(1, ask, refused());
    let before = reader.refusals(SourceRefusal::NotFound);
    for seq in 2..10 {
        reader
            .node
            .object(at(2), 0, &forged(7, Fact::numbered(seq)));
    }
    assert_eq!(reader.refusals(SourceRefusal::NotFound), before + 8);
    assert_eq!(reader.node.faults(ObjectFault::SignatureInvalid), 0);
    // Verification resumes when the refusal expires.
    reader
        .node
        .object(at(10_001), 0, &forged(7, Fact::numbered(9)));
    assert_eq!(reader.node.faults(ObjectFault::SignatureInvalid), 1);
}

#[test]
fn an_expired_fact_of_an_unknown_publisher_is_reported_unverified() {
    let mut reader = LookupNode::new();
    let old = |seq| Fact {
        published_at: at(0).wall,
        ttl_ms: Some(1000),
        ..Fact::numbered(seq)
    };
    reader.node.object(at(400_000), 0, &forged(7, old(1)));
    assert_eq!(reader.asked(), []);
    assert_eq!(reader.node.faults(ObjectFault::Expired), 1);
    assert_eq!(reader.later(402_000), ["dropped out_of_date 1"]);
    // A member's expired fact is verified first.
    reader.admit(402_000, 5);
    reader.node.object(at(402_001), 0, &forged(7, old(1)));
    assert_eq!(reader.node.faults(ObjectFault::SignatureInvalid), 1);
}

#[test]
fn a_fact_is_verified_if_any_reader_may_accept_it() {
    let mut reader = spent();
    let open = reader.subscribe(lagging(realm(), TOPIC, Sources::Open));
    reader
        .node
        .object(at(1), 0, &forged(200, Fact::numbered(1)));
    assert_eq!(reader.node.faults(ObjectFault::SignatureInvalid), 1);
    reader.publisher(200);
    reader.fact(1, 1);
    assert_eq!(reader.words_of(open), ["1"]);
    assert_eq!(reader.dropped(DropReason::LookupsFull), 1);
}

#[test]
fn a_fact_is_verified_if_a_lane_may_wait_for_it() {
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    reader.told(0, ask, until(6050));
    reader.fact(6010, 3);
    let refresh = reader.one();
    reader.told(6051, refresh, refused());
    reader
        .node
        .object(at(6052), 0, &forged(7, Fact::numbered(2)));
    assert_eq!(reader.node.faults(ObjectFault::SignatureInvalid), 1);
    assert_eq!(reader.words(), ["1"]);
    reader.fact(6053, 2);
    assert_eq!(
        reader.later(6260),
        ["source_refused", "skipped 2..2", "3"],
        "admitted when it came"
    );
}

/// The same rule applies to anycast, and only one reader counts each drop.
#[test]
fn an_anycast_is_dropped_for_one_reader() {
    let mut reader = spent();
    let other = reader.subscribe(members());
    let one = |seq| Fact {
        one: true,
        ..Fact::numbered(seq)
    };
    for seq in 1..=4 {
        reader.node.object(at(1), 0, &forged(200, one(seq)));
    }
    assert_eq!(reader.node.faults(ObjectFault::SignatureInvalid), 0);
    assert_eq!(reader.dropped(DropReason::LookupsFull), 4);
    reader.node.time(at(2000));
    let told = [reader.words(), reader.words_of(other)].concat();
    assert_eq!(told, ["dropped lookups_full 2"; 2]);
}
