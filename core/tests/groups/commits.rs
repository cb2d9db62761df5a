//! Where a commit stands after facts that were not opened.

use tidings::code::{SealPolicy, UnopenedReason};
use tidings::keyring::KeySelector;
use tidings::wire::Positions;

use super::member::{Member, PAST, key_id, keys, refusal, sealed};
use crate::common::{Fact, at, id_of, open, signer};

/// A member that has read fact 1, could not open 2 and 3, and has read another publisher's fact.
fn after_a_refusal(reason: UnopenedReason) -> Member {
    let mut member = Member::joining(|group| open().group(group).committing());
    let first = member.answer(at(0), KeySelector::Current, keys(SealPolicy::Off, &[0]));
    assert_eq!(first, Ok(()));
    member.seq(at(1), 1, 0);
    assert_eq!(member.words(), ["1"]);
    member.seq(at(2), 2, PAST);
    member.seq(at(2), 3, PAST);
    let refused = member.answer(at(3), KeySelector::One(key_id(PAST)), refusal(reason));
    assert_eq!(refused, Ok(()));
    let theirs = sealed(&signer(8), Fact::numbered(1), 0);
    member.node.object(at(4), 0, &theirs);
    assert_eq!(member.words().len(), 3);
    member
}

/// The committed offset, and the committed numbers of both publishers.
fn committed(member: &mut Member) -> (u64, [u64; 2]) {
    let bytes = member.node.client.checkpoint(member.node.stream).unwrap();
    let positions = Positions::decode(&bytes).unwrap();
    let seq = |key| {
        let mut lanes = positions.lanes().iter();
        let lane = lanes.find(|lane| lane.publisher == id_of(&signer(key)));
        lane.map_or(0, |lane| lane.seq)
    };
    (positions.stations()[0].position.offset, [7, 8].map(seq))
}

#[test]
fn a_commit_stays_before_facts_that_a_new_grant_would_open_until_they_expire() {
    for reason in [UnopenedReason::NotAuthorized, UnopenedReason::NotAMember] {
        let mut member = after_a_refusal(reason);
        assert_eq!(committed(&mut member), (1, [1, 1]));
        // The facts live for ten minutes, and five are added for clock skew.
        for (millis, offset) in [(900_000, 1), (900_001, 4)] {
            member.node.time(at(millis));
            member.node.links[0].keep_alive(&mut member.node.client, at(millis));
            assert_eq!(committed(&mut member).0, offset);
        }
    }
}

#[test]
fn a_commit_passes_facts_whose_key_is_gone() {
    let mut member = after_a_refusal(UnopenedReason::UnknownPeriod);
    assert_eq!(committed(&mut member), (4, [3, 1]));
}
