//! A worker that is offered sealed jobs.

use tidings::code::{SealPolicy, UnopenedReason};
use tidings::keyring::KeySelector;

use super::member::{Member, join, keys, refusal, sealed};
use crate::common::{self, NOTHING, Node, at, base_config, open, signer};
use crate::worker::job;

/// A worker without keys, which has been offered the returned job.
fn offered() -> (Member, Vec<u8>) {
    let mut client = common::client(base_config(signer(1)).station(None));
    let group = join(&mut client, at(0));
    let (mut node, asked) = (Node::worker(client, 1, open()), Vec::new());
    assert_eq!(node.words(), NOTHING);
    assert_eq!(node.told(0), ["job_wanted"]);
    let object = sealed(&*node.publisher, job(1), 0);
    node.offer(0, 0, 1, &object);
    assert_eq!(node.words(), NOTHING);
    assert_eq!(node.told(0), NOTHING);
    (Member { node, group, asked }, object)
}

#[test]
fn a_job_is_taken_if_its_key_comes_within_a_second() {
    let (mut member, _) = offered();
    let keys = keys(SealPolicy::Required, &[0]);
    member.answer(at(900), KeySelector::Current, keys).unwrap();
    assert_eq!(member.node.words(), ["1"]);
    assert_eq!(member.node.told(0), ["job_taken", "job_wanted"]);
}

#[test]
fn a_job_whose_key_is_late_goes_back_and_is_taken_the_next_time() {
    let (mut member, object) = offered();
    member.node.time(at(3000));
    assert_eq!(member.node.told(0), ["job_returned"]);
    let keys = keys(SealPolicy::Required, &[0]);
    member.answer(at(3000), KeySelector::Current, keys).unwrap();
    assert_eq!(member.node.told(0), ["job_wanted"]);
    assert_eq!(member.node.words(), NOTHING);
    member.node.offer(3600, 0, 2, &object);
    assert_eq!(member.node.words(), ["1"]);
}

#[test]
fn a_job_that_cannot_be_opened_is_refused() {
    let (mut member, _) = offered();
    let refusal = refusal(UnopenedReason::NotAMember);
    (member.answer(at(1), KeySelector::Current, refusal)).unwrap();
    assert_eq!(member.node.told(0), ["job_refused", "job_wanted"]);
    assert_eq!(member.node.words(), ["unopened"]);
}
