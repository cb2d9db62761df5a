//! Signatures that the driver verifies for the client.

use tidings::code::ObjectFault;
use tidings::wire::{self, Body, Draft};
use tidings::{Answer, Verification};

use crate::common::{
    EPOCH, Fact, Node, TOPIC, asked, at, base_config, id_of, open, other_signature, realm, signer,
};

#[test]
fn a_verify_job_has_the_original_object() {
    let config = base_config(signer(1)).verification(Verification::Asked);
    let mut node = Node::with(config, 1, open());
    let object = Fact::numbered(1).sign(&*node.publisher);
    node.object(at(0), 0, &object);
    let (ask, job) = asked(&mut node.client).pop().expect("a question");
    assert_eq!(job.object(), object);
    // The subscription has ended. The answer delivers nothing and is no fault.
    node.client
        .unsubscribe(at(0), node.stream)
        .expect("it lives");
    let answer = Answer::Verified(job.run());
    assert_eq!(node.client.answer(at(1), ask, answer), Ok(()));
    assert_eq!(node.words(), ["ended"]);
    assert_eq!(node.faults(ObjectFault::SignatureInvalid), 0);
}

#[test]
fn of_one_fact_under_two_signatures_that_wait_for_their_answers_one_is_delivered() {
    // No record recognises the copy of an anycast.
    for (last_first, one) in [(false, false), (true, false), (false, true), (true, true)] {
        let config = base_config(signer(1)).verification(Verification::Asked);
        let mut node = Node::with(config, 1, open());
        let fact = Fact::numbered(1);
        let object = Fact { one, ..fact }.sign(&*node.publisher);
        let twin = other_signature(&object, 1);
        node.object(at(1), 0, &object);
        node.object(at(1), 0, &twin);
        let mut asked = asked(&mut node.client);
        assert_eq!(asked.len(), 2);
        if last_first {
            asked.reverse();
        }
        for (ask, _) in asked {
            let answer = Answer::Verified(true);
            node.client.answer(at(2), ask, answer).expect("open");
        }
        node.time(at(20_000));
        assert_eq!(node.words(), ["1"], "the second is a copy, and no conflict");
    }
}

#[test]
fn at_most_sixteen_signatures_of_one_fact_are_pending() {
    let config = base_config(signer(1)).verification(Verification::Asked);
    let mut node = Node::with(config, 1, open());
    let object = Fact::numbered(1).sign(&*node.publisher);
    for with in 1..=16 {
        // A second copy under the same signature waits for the answer to the first.
        for _ in 0..2 {
            node.object(at(1), 0, &other_signature(&object, with));
        }
    }
    node.object(at(1), 0, &object);
    assert_eq!(node.faults(ObjectFault::Duplicate), 16);
    // Another publication has room.
    node.seq(at(1), 0, 2);
    let asked_about = asked(&mut node.client);
    assert_eq!(asked_about.len(), 16 + 1);
    for (ask, job) in asked_about {
        let answer = Answer::Verified(job.run());
        node.client.answer(at(2), ask, answer).expect("open");
    }
    assert_eq!(node.faults(ObjectFault::SignatureInvalid), 16);
    // A later copy gets another chance, and its acceptance withdraws the drop.
    node.object(at(3), 0, &object);
    for (ask, job) in asked(&mut node.client) {
        let answer = Answer::Verified(job.run());
        node.client.answer(at(3), ask, answer).expect("open");
    }
    node.time(at(5000));
    assert_eq!(node.words(), ["1", "2"]);
}

#[test]
fn a_wrong_key_for_a_known_publisher_needs_no_signature_check() {
    let config = base_config(signer(1)).verification(Verification::Asked);
    let mut node = Node::with(config, 1, open());
    node.seq(at(1), 0, 1);
    for (ask, job) in asked(&mut node.client) {
        let answer = Answer::Verified(job.run());
        node.client.answer(at(1), ask, answer).expect("open");
    }
    let payload = wire::to_payload(&2u64).expect("a number");
    let draft = Draft {
        realm: realm(),
        topic: TOPIC,
        publisher: id_of(&*node.publisher),
        epoch: Some(EPOCH),
        seq: 2,
        published_at: at(1).wall,
        ttl_ms: None,
        one: false,
        body: Body::Payload(&payload),
    };
    let mut object = Vec::new();
    draft.sign(&signer(9), &mut object).expect("it signs");
    node.object(at(2), 0, &object);
    assert_eq!(asked(&mut node.client).len(), 0);
    assert_eq!(node.faults(ObjectFault::KeyIdMismatch), 1);
    assert_eq!(node.words(), ["1"]);
}
