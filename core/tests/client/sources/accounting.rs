//! A publication has one fate in the stream, however many copies arrive and whether or not its
//! publisher has a lane.

use tidings::SourceAnswer;
use tidings::code::DropReason;

use super::lookup_node::{LookupNode, admitted, refused, until};
use crate::common::{Fact, Node, at, open, signer};

/// A time so long after the subscription began that a new sequence is expected from number 1.
const LATER: u64 = 400_000;

fn fact(seq: u64) -> Fact<'static> {
    Fact {
        epoch: Some(at(LATER).wall.as_millis() * 1000),
        published_at: at(LATER).wall,
        ..Fact::numbered(seq)
    }
}

fn send(reader: &mut LookupNode, millis: u64, numbers: impl IntoIterator<Item = u64>) {
    for seq in numbers {
        reader.node.fact(at(LATER + millis), 0, fact(seq));
    }
}

fn resolve(reader: &mut LookupNode, millis: u64, answer: SourceAnswer) {
    let ask = reader.one();
    reader.told(LATER + millis, ask, answer);
}

#[test]
fn a_drop_is_withdrawn_when_a_copy_gets_a_lookup() {
    // Each link may start 16 lookups for new publishers per second.
    for (members, dropped) in [(30, None), (40, Some("dropped lookups_full 8"))] {
        let mut reader = LookupNode::with(2, |_| {});
        for link in 0..2 {
            for member in 0..members {
                reader.publisher(100 + member);
                reader.node.seq(at(0), link, 1);
            }
        }
        let lookups = reader.asked();
        assert_eq!(reader.later(3000), dropped.as_slice());
        for lookup in lookups {
            reader.told(3000, lookup.ask, admitted());
        }
        assert_eq!(reader.later(6000), vec!["1"; members.min(32) as usize]);
    }
}

#[test]
fn copies_of_an_out_of_date_publication_count_once() {
    for mut node in [Node::new(2, open()), LookupNode::with(2, |_| {}).node] {
        node.fact(at(0), 0, fact(1));
        node.fact(at(1), 1, fact(1));
        node.time(at(2000));
        assert_eq!(node.words(), ["dropped out_of_date 1"]);
        node.fact(at(2000), 1, fact(1));
        node.time(at(4000));
        assert_eq!(node.words(), [""; 0]);
    }
}

#[test]
fn copies_count_once_during_a_long_run_of_drops() {
    let mut node = Node::new(2, open());
    for batch in 0..10 {
        for link in 0..2 {
            (1..=1000).for_each(|n| node.fact(at(0), link, fact(batch * 1000 + n)));
        }
    }
    node.time(at(2000));
    assert_eq!(node.words(), ["dropped out_of_date 10000"]);
}

#[test]
fn a_copy_that_is_dropped_for_another_reason_still_counts_once() {
    let mut reader = LookupNode::new();
    send(&mut reader, 0, [1]);
    resolve(&mut reader, 0, SourceAnswer::Unknown);
    send(&mut reader, 1, [1]);
    assert_eq!(reader.later(LATER + 9000), ["dropped unanswered 1"]);
}

#[test]
fn a_late_copy_does_not_reduce_the_count_of_a_later_notice() {
    let mut reader = LookupNode::new();
    send(&mut reader, 0, [1]);
    resolve(&mut reader, 0, SourceAnswer::Unknown);
    assert_eq!(reader.later(LATER + 2000), ["dropped undecided_source 1"]);
    send(&mut reader, 2000, [2]);
    resolve(&mut reader, 2000, SourceAnswer::Unknown);
    send(&mut reader, 2001, [1]);
    resolve(&mut reader, 2001, admitted());
    assert_eq!(
        reader.later(LATER + 4000),
        ["1", "dropped undecided_source 1"]
    );
}

#[test]
fn facts_that_overflow_the_hold_are_not_skipped_as_well() {
    for (last, buffer) in [(70, 1024), (3000, 1024), (70, 1)] {
        let mut reader = LookupNode::with(1, |limits| limits.order_max_buffer = buffer);
        send(&mut reader, 0, (1..=last).chain(1..=last));
        resolve(&mut reader, 1, admitted());
        send(&mut reader, 2, [last + 1]);
        let mut expected: Vec<_> = (1..=64).chain([last + 1]).map(|n| n.to_string()).collect();
        expected.push(format!("dropped hold_full {}", last - 64));
        assert_eq!(reader.later(LATER + 3000), expected);
        assert_eq!(reader.dropped(DropReason::HoldFull), last - 64);
    }
}

/// A reader that has had number 1, and whose verdict on that publisher expires after a second.
fn with_known_publisher() -> LookupNode {
    let mut reader = LookupNode::with(1, |limits| limits.sources.held_per_key = 3);
    send(&mut reader, 0, [1]);
    resolve(&mut reader, 0, until(LATER + 1000));
    assert_eq!(reader.words(), ["1"]);
    reader
}

/// Sends a fact whose time to live, with the five minutes for clocks, ends at `millis`.
fn send_expiring(reader: &mut LookupNode, seq: u64, millis: u64) {
    let expiring = Fact {
        published_at: at(LATER + millis - 301_000).wall,
        ttl_ms: Some(1000),
        ..fact(seq)
    };
    reader.node.fact(at(LATER + 1000), 0, expiring);
}

#[test]
fn facts_that_wait_for_a_slow_lookup_are_not_skipped_when_later_ones_overflow() {
    let mut reader = with_known_publisher();
    send(&mut reader, 1000, 2..=3000);
    assert_eq!(reader.later(LATER + 5000), ["dropped hold_full 2996"]);
    resolve(&mut reader, 5000, admitted());
    send(&mut reader, 5000, [3001]);
    assert_eq!(reader.later(LATER + 9000), ["2", "3", "4", "3001"]);
}

#[test]
fn a_fact_that_waits_for_a_slow_lookup_is_not_skipped_when_a_later_one_expires() {
    for (expires_at, notice) in [
        (500, "dropped out_of_date 1"),
        (1500, "dropped hold_expired 1"),
    ] {
        let mut reader = with_known_publisher();
        send(&mut reader, 1000, [2]);
        send_expiring(&mut reader, 3, expires_at);
        send(&mut reader, 1000, [4]);
        reader.node.time(at(LATER + 1600));
        assert_eq!(reader.later(LATER + 5000), [notice]);
        resolve(&mut reader, 5000, admitted());
        assert_eq!(reader.words(), ["2", "4"]);
    }
}

#[test]
fn a_hole_between_waiting_and_dropped_facts_is_skipped_after_the_lookup() {
    let mut reader = with_known_publisher();
    send(&mut reader, 1000, [2, 3]);
    // The fact that the dropped one follows leaves the queue first.
    send_expiring(&mut reader, 4, 1500);
    send(&mut reader, 1000, [6]);
    reader.node.time(at(LATER + 1600));
    let dropped = ["dropped hold_full 1", "dropped hold_expired 1"];
    assert_eq!(reader.later(LATER + 5000), dropped);
    resolve(&mut reader, 5000, admitted());
    assert_eq!(reader.later(LATER + 9000), ["2", "3", "skipped 5..5"]);
}

#[test]
fn refused_facts_are_not_skipped_because_a_later_one_was_dropped() {
    let mut reader = with_known_publisher();
    send(&mut reader, 1000, 2..=5);
    resolve(&mut reader, 1000, refused());
    assert_eq!(
        reader.later(LATER + 9000),
        ["source_refused", "dropped hold_full 1"]
    );
}

#[test]
fn refused_facts_are_not_skipped_but_a_lost_one_between_them_is() {
    for (arrive, expected) in [
        (&[1, 2, 3][..], &["source_refused", "4"][..]),
        (&[1, 3], &["source_refused", "skipped 2..2", "4"]),
    ] {
        let mut reader = LookupNode::new();
        send(&mut reader, 0, arrive.iter().copied());
        resolve(&mut reader, 1, refused());
        send(&mut reader, 11_000, [4]);
        resolve(&mut reader, 11_000, admitted());
        assert_eq!(reader.later(LATER + 13_000), expected);
    }
}

#[test]
fn facts_that_are_refused_between_two_admissions_are_skipped() {
    let mut reader = LookupNode::new();
    send(&mut reader, 0, [1, 2]);
    resolve(&mut reader, 0, until(LATER + 1000));
    send(&mut reader, 1000, [3, 4]);
    resolve(&mut reader, 1000, refused());
    send(&mut reader, 2000, [5]);
    assert_eq!(reader.later(LATER + 11_000), ["1", "2", "source_refused"]);
    send(&mut reader, 11_000, [6]);
    resolve(&mut reader, 11_000, admitted());
    assert_eq!(reader.later(LATER + 13_000), ["skipped 3..5", "6"]);
}

#[test]
fn a_refusal_before_the_join_point_opens_no_gap() {
    let mut reader = LookupNode::new();
    reader.fact(0, 5);
    let ask = reader.one();
    reader.told(1, ask, refused());
    reader.admit(11_000, 9);
    assert_eq!(reader.later(13_000), ["source_refused", "9"]);
}

#[test]
fn a_forgery_cannot_hide_a_gap() {
    let mut reader = LookupNode::new();
    send(&mut reader, 0, [1]);
    resolve(&mut reader, 1, refused());
    let mut forged = fact(2).sign(&signer(7));
    *forged.last_mut().expect("a signature") ^= 1;
    reader.node.object(at(LATER + 2), 0, &forged);
    send(&mut reader, 11_000, [3]);
    resolve(&mut reader, 11_000, admitted());
    assert_eq!(
        reader.later(LATER + 13_000),
        ["source_refused", "skipped 2..2", "3"]
    );
}
