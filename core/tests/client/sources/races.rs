//! A fact, an answer and a timer at the same instant, in every order.

use tidings::Misuse;
use tidings::code::DropReason;

use super::lookup_node::{LookupNode, admitted, refused};
use crate::common::{ORDERS, at};

/// Defers one fact, then runs a second fact, the answer and the timer at `tick`. Returns the result
/// of the answer.
fn play(reader: &mut LookupNode, order: [u8; 3], tick: u64, admits: bool) -> Result<(), Misuse> {
    reader.fact(0, 1);
    let ask = reader.one();
    let mut told = Ok(());
    for step in order {
        match step {
            0 => reader.fact(tick, 2),
            1 => {
                let answer = if admits { admitted() } else { refused() };
                told = reader.answer(at(tick), ask, answer);
            }
            _ => reader.node.time(at(tick)),
        }
    }
    told
}

fn refusals(reader: &LookupNode) -> u64 {
    let status = reader.node.client.subscription(reader.node.stream);
    status.expect("it is subscribed").source_refused
}

#[test]
fn an_answer_just_in_time_admits_both_in_every_order() {
    for order in ORDERS {
        let mut reader = LookupNode::new();
        assert_eq!(play(&mut reader, order, 4999, true), Ok(()), "{order:?}");
        assert_eq!(reader.later(9000), ["1", "2"], "{order:?}");
    }
}

#[test]
fn an_answer_just_in_time_refuses_both_in_every_order() {
    for order in ORDERS {
        let mut reader = LookupNode::new();
        assert_eq!(play(&mut reader, order, 4999, false), Ok(()), "{order:?}");
        assert_eq!(reader.later(9000), ["source_refused"], "{order:?}");
        assert_eq!(refusals(&reader), 2, "{order:?}");
    }
}

/// The answer is late even if the timer has not fired. The first fact is dropped, and the second
/// starts a new lookup.
#[test]
fn an_answer_at_the_deadline_settles_nothing_in_any_order() {
    for order in ORDERS {
        for admits in [true, false] {
            let mut reader = LookupNode::new();
            let told = play(&mut reader, order, 5000, admits);
            assert_eq!(told, Err(Misuse::DeadHandle), "{order:?}");
            let fresh = reader.one();
            reader.told(5001, fresh, admitted());
            let wanted = ["2", "dropped unanswered 1"];
            assert_eq!(reader.later(9000), wanted, "{order:?}");
            assert_eq!(reader.dropped(DropReason::Unanswered), 1, "{order:?}");
            assert_eq!(refusals(&reader), 0, "{order:?}");
            assert_eq!(reader.counts().0, 0, "{order:?}");
        }
    }
}

/// After a suspend, input may precede the timers. A new fact must not join an overdue lookup.
#[test]
fn the_first_fact_after_a_suspend_starts_a_new_lookup() {
    let mut reader = LookupNode::new();
    for seq in 1..=64 {
        reader.fact(0, seq);
    }
    let _asleep = reader.one();
    reader.fact(60_000, 65);
    let fresh = reader.one();
    reader.told(60_001, fresh, admitted());
    assert_eq!(reader.later(70_000), ["65", "dropped unanswered 64"]);
}
