use alloc::vec::Vec;

use super::*;
use crate::base::time::Duration;

pub(in crate::inbound) mod model;
mod property;
mod sequence;

use sequence::{CONFIG, Sequence};

type Growing = Sequence<Vec<Option<OrderSlot<u32>>>>;

fn order() -> Growing {
    Sequence::growing(CONFIG)
}

fn with(change: impl FnOnce(&mut OrderConfig)) -> Growing {
    let mut config = CONFIG;
    change(&mut config);
    Sequence::growing(config)
}

/// An order that expects number 1 first.
fn at_one() -> Growing {
    let mut order = order();
    assert!(order.begin(9, true));
    order
}

fn ms(ms: u64) -> Instant {
    Instant::from_millis(ms)
}

fn drain<S>(order: &mut Sequence<S>) -> Vec<(u64, u64, &'static str)>
where
    S: Slots<u32>,
{
    let next = || order.poll();
    core::iter::from_fn(next)
        .map(|release| match release {
            Release::Fact {
                seq, late: false, ..
            } => (seq, seq, "fact"),
            Release::Fact {
                seq, late: true, ..
            } => (seq, seq, "late"),
            Release::Skipped { first, last, .. } => (first, last, "skipped"),
        })
        .collect()
}

fn offer(order: &mut Growing, now: u64, seq: u64) -> Vec<(u64, u64, &'static str)> {
    assert_eq!(order.offer(ms(now), seq, 0), OfferResult::Taken);
    drain(order)
}

#[test]
fn runs_leave_in_seq_order() {
    let mut order = at_one();
    assert_eq!(offer(&mut order, 0, 1), [(1, 1, "fact")]);
    assert_eq!(offer(&mut order, 1, 4), []);
    assert_eq!(offer(&mut order, 2, 3), []);
    assert_eq!(
        offer(&mut order, 3, 2),
        [(2, 2, "fact"), (3, 3, "fact"), (4, 4, "fact")]
    );
    assert_eq!(order.poll_timeout(), None);
}

#[test]
fn gap_is_timed_from_the_first_fact_behind_it() {
    let mut order = at_one();
    offer(&mut order, 0, 1);
    offer(&mut order, 10, 5);
    offer(&mut order, 40, 3);
    // Both gaps are timed from the arrival of 5. Releasing 3 does not restart the timer.
    assert_eq!(order.poll_timeout(), Some(ms(260)));
    order.handle_timeout(Instant::from_micros(259_999));
    assert_eq!(drain(&mut order), []);
    order.handle_timeout(ms(260));
    assert_eq!(
        drain(&mut order),
        [
            (2, 2, "skipped"),
            (3, 3, "fact"),
            (4, 4, "skipped"),
            (5, 5, "fact")
        ]
    );
}

#[test]
fn each_gap_has_its_own_deadline() {
    let mut order = at_one();
    offer(&mut order, 0, 1);
    offer(&mut order, 10, 3);
    offer(&mut order, 100, 5);
    order.handle_timeout(ms(260));
    assert_eq!(drain(&mut order), [(2, 2, "skipped"), (3, 3, "fact")]);
    assert_eq!(order.poll_timeout(), Some(ms(350)));
    order.handle_timeout(ms(350));
    assert_eq!(drain(&mut order), [(4, 4, "skipped"), (5, 5, "fact")]);
}

#[test]
fn one_gap_is_one_skipped_range_at_its_place() {
    let mut order = at_one();
    offer(&mut order, 0, 1);
    offer(&mut order, 1, 900);
    order.handle_timeout(ms(251));
    assert_eq!(drain(&mut order), [(2, 899, "skipped"), (900, 900, "fact")]);
    assert_eq!(order.skips(), 1);
}

#[test]
fn at_max_held_facts_the_head_gap_is_skipped_early() {
    let mut order = with(|config| config.max_held = 3);
    assert!(order.begin(9, true));
    assert_eq!(offer(&mut order, 0, 3), []);
    assert_eq!(offer(&mut order, 0, 5), []);
    assert_eq!(
        offer(&mut order, 0, 4),
        [
            (1, 2, "skipped"),
            (3, 3, "fact"),
            (4, 4, "fact"),
            (5, 5, "fact")
        ]
    );
    assert_eq!(offer(&mut order, 0, 7), []);
    assert_eq!(offer(&mut order, 0, 9), []);
    // Only the first gap is skipped.
    assert_eq!(
        offer(&mut order, 0, 11),
        [(6, 6, "skipped"), (7, 7, "fact")]
    );
    assert_eq!(order.held(), 2);
}

#[test]
fn a_skipped_seq_that_arrives_later_is_late() {
    let mut order = at_one();
    offer(&mut order, 0, 4);
    order.handle_timeout(ms(250));
    assert_eq!(drain(&mut order), [(1, 3, "skipped"), (4, 4, "fact")]);
    assert_eq!(offer(&mut order, 300, 2), [(2, 2, "late")]);
    assert_eq!(order.late(), 1);
    assert_eq!(order.offer(ms(301), 2, 0), OfferResult::Duplicate(0));
    assert_eq!(offer(&mut order, 302, 3), [(3, 3, "late")]);
}

#[test]
fn a_stream_that_starts_at_one_misses_what_is_missing_from_there() {
    let mut order = at_one();
    offer(&mut order, 7, 5);
    assert_eq!(order.poll_timeout(), Some(ms(257)));
    order.handle_timeout(ms(257));
    assert_eq!(drain(&mut order), [(1, 4, "skipped"), (5, 5, "fact")]);
}

#[test]
fn any_other_first_fact_is_held_and_the_order_starts_at_the_lowest() {
    let mut order = order();
    assert_eq!(offer(&mut order, 0, 7), []);
    assert_eq!(order.edge(), None);
    assert_eq!(offer(&mut order, 100, 5), []);
    assert_eq!(offer(&mut order, 101, 6), []);
    assert_eq!(offer(&mut order, 102, 9), []);
    assert_eq!(order.poll_timeout(), Some(ms(250)));
    order.handle_timeout(ms(250));
    assert_eq!(
        drain(&mut order),
        [(5, 5, "fact"), (6, 6, "fact"), (7, 7, "fact")]
    );
    // Joining reports no skip. The next gap has its own deadline.
    assert_eq!((order.skips(), order.poll_timeout()), (0, Some(ms(352))));
    // No number below the start was delivered, so none can conflict.
    assert_eq!(offer(&mut order, 251, 3), [(3, 3, "late")]);
}

#[test]
fn seq_1_starts_at_once() {
    let mut order = order();
    assert_eq!(offer(&mut order, 0, 3), []);
    assert_eq!(offer(&mut order, 1, 1), [(1, 1, "fact")]);
    assert_eq!(order.edge(), Some(1));
}

#[test]
fn a_delivered_number_is_a_repeat_and_so_is_a_held_one() {
    let mut order = at_one();
    offer(&mut order, 0, 1);
    offer(&mut order, 0, 3);
    assert_eq!(order.offer(ms(1), 1, 8), OfferResult::Duplicate(8));
    assert_eq!(order.offer(ms(1), 3, 8), OfferResult::Duplicate(8));
    assert_eq!(drain(&mut order), []);
    assert_eq!(
        order.poll_timeout(),
        Some(ms(250)),
        "the held one keeps its time"
    );
}

#[test]
fn fact_from_before_the_join_is_not_a_duplicate() {
    let mut order = order();
    assert_eq!(order.offer(ms(0), 5, 0), OfferResult::Taken);
    order.handle_timeout(ms(250));
    assert_eq!(drain(&mut order), [(5, 5, "fact")]);
    assert_eq!(order.offer(ms(300), 3, 0), OfferResult::Taken);
    assert_eq!(drain(&mut order), [(3, 3, "late")]);
    assert!(matches!(
        order.offer(ms(301), 3, 0),
        OfferResult::Duplicate(_)
    ));
    assert!(matches!(
        order.offer(ms(302), 5, 0),
        OfferResult::Duplicate(_)
    ));
}

#[test]
fn fixed_storage_gives_up_its_lowest_holes_but_not_the_numbers_before_the_join() {
    let mut order = Sequence::fixed([const { None }; 2], CONFIG);
    assert_eq!(order.offer(ms(0), 5, 0), OfferResult::Taken);
    order.handle_timeout(ms(250));
    for hole in 1..=20 {
        let at = 300 * hole;
        assert_eq!(order.offer(ms(at), 5 + 2 * hole, 0), OfferResult::Taken);
        order.handle_timeout(ms(at + 250));
        drain(&mut order);
    }
    assert!(order.ledger.has_had(14) && !order.ledger.has_had(16));
    for seq in [2, 1, 4] {
        assert_eq!(order.offer(ms(9_000), seq, 0), OfferResult::Taken, "{seq}");
        assert_eq!(drain(&mut order), [(seq, seq, "late")]);
    }
    for seq in [1, 2, 4, 5] {
        let again = order.offer(ms(9_001), seq, 0);
        assert!(matches!(again, OfferResult::Duplicate(_)), "{seq}");
    }
}

#[test]
fn closed_number_is_not_skipped() {
    let mut order = at_one();
    assert!(order.close(ms(0), 1));
    assert_eq!(order.edge(), Some(1));
    offer(&mut order, 1, 4);
    assert!(order.close(ms(2), 3));
    assert_eq!(drain(&mut order), []);
    assert!(order.close(ms(3), 2));
    assert_eq!(drain(&mut order), [(4, 4, "fact")]);
    assert_eq!((order.skips(), order.poll_timeout()), (0, None));
}

#[test]
fn closed_number_splits_and_times_a_gap() {
    let mut order = at_one();
    assert!(order.close(ms(5), 3));
    assert_eq!(order.poll_timeout(), Some(ms(255)));
    offer(&mut order, 6, 6);
    order.handle_timeout(ms(255));
    assert_eq!(drain(&mut order), [(1, 2, "skipped")]);
    order.handle_timeout(ms(256));
    assert_eq!(drain(&mut order), [(4, 5, "skipped"), (6, 6, "fact")]);
}

#[test]
fn copy_of_a_closed_number_is_accepted() {
    let mut order = at_one();
    assert!(order.close(ms(0), 2));
    assert_eq!(order.offer(ms(1), 2, 0), OfferResult::Taken);
    assert_eq!(offer(&mut order, 2, 1), [(1, 1, "fact"), (2, 2, "fact")]);
    assert!(order.close(ms(3), 3));
    assert_eq!(offer(&mut order, 4, 3), [(3, 3, "late")]);
}

#[test]
fn an_expired_number_counts_as_had_wherever_it_lies() {
    let mut sequence = at_one();
    offer(&mut sequence, 0, 2);
    sequence.handle_timeout(ms(250));
    let Sequence { order, ledger } = &mut sequence;
    assert!(order.close(ledger, ms(250), 5, false));
    for seq in [1, 5, 4, 3] {
        assert!(order.close(ledger, ms(250), seq, true));
    }
    assert_eq!((ledger.edge(), ledger.open(true).count()), (Some(5), 0));
}

#[test]
fn as_arrives_leaves_at_once_and_reports_the_same_gaps() {
    let mut order = with(|config| config.as_arrives = true);
    assert!(order.begin(9, true));
    assert_eq!(offer(&mut order, 0, 3), [(3, 3, "fact")]);
    assert_eq!(offer(&mut order, 1, 2), [(2, 2, "fact")]);
    assert_eq!(
        (order.edge(), order.poll_timeout()),
        (Some(0), Some(ms(250)))
    );
    assert_eq!(order.offer(ms(2), 3, 8), OfferResult::Duplicate(8));
    order.handle_timeout(ms(250));
    assert_eq!(drain(&mut order), [(1, 1, "skipped")]);
    assert_eq!((order.edge(), order.poll_timeout()), (Some(3), None));
    assert_eq!(offer(&mut order, 251, 1), [(1, 1, "late")]);
}

#[test]
fn sparse_numbers_are_ordered_within_the_timeout_and_never_skipped() {
    let mut order = with(|config| config.sparse = true);
    let mut out = offer(&mut order, 0, 1000);
    out.extend(offer(&mut order, 5, 21_000));
    out.extend(offer(&mut order, 20, 6000));
    assert_eq!(out, []);
    order.handle_timeout(ms(250));
    assert_eq!(drain(&mut order), [(1000, 1000, "fact")]);
    order.handle_timeout(ms(255));
    assert_eq!(
        drain(&mut order),
        [(6000, 6000, "fact"), (21_000, 21_000, "fact")]
    );
    assert_eq!(order.skips(), 0);
    assert_eq!(offer(&mut order, 300, 7000), [(7000, 7000, "late")]);
}

#[test]
fn hostile_numbers_cost_nothing() {
    let mut order = order();
    assert_eq!(offer(&mut order, 0, 0), [(0, 0, "fact")]);
    assert_eq!(offer(&mut order, 1, u64::MAX), []);
    assert_eq!(offer(&mut order, 2, u64::MAX - 1), []);
    assert_eq!(offer(&mut order, 3, 1), [(1, 1, "fact")]);
    assert_eq!(order.offer(ms(4), 0, 0), OfferResult::Duplicate(0));
    order.handle_timeout(ms(251));
    let (top, next) = (u64::MAX, u64::MAX - 1);
    assert_eq!(
        drain(&mut order),
        [
            (2, top - 2, "skipped"),
            (next, next, "fact"),
            (top, top, "fact")
        ]
    );
    assert_eq!(order.offer(ms(300), top, 0), OfferResult::Duplicate(0));
    assert_eq!(
        offer(&mut order, 301, 1 << 60),
        [(1 << 60, 1 << 60, "late")]
    );
    assert!(order.close(ms(302), top));
    assert!(!order.give_up(ms(303), top));
    assert_eq!(order.edge(), Some(top));
}

#[test]
fn timeouts_tolerate_early_calls_backward_steps_and_the_end_of_time() {
    let mut order = at_one();
    offer(&mut order, 100, 2);
    order.handle_timeout(ms(349));
    assert_eq!(order.poll_timeout(), Some(ms(350)));
    order.handle_timeout(ms(20));
    offer(&mut order, 20, 4);
    // The arrival time of 4 was clamped to 349.
    order.handle_timeout(ms(350));
    assert_eq!(drain(&mut order), [(1, 1, "skipped"), (2, 2, "fact")]);
    assert_eq!(order.poll_timeout(), Some(ms(599)));
    let end = Instant::from_micros(u64::MAX);
    order.handle_timeout(end);
    drain(&mut order);
    assert_eq!(order.offer(end, 9, 0), OfferResult::Taken);
    assert_eq!(order.poll_timeout(), Some(end));
    order.handle_timeout(end);
    assert_eq!(drain(&mut order), [(5, 8, "skipped"), (9, 9, "fact")]);
    assert_eq!(order.poll_timeout(), None);
}

#[test]
fn a_fact_that_finds_no_room_changes_nothing_and_can_be_given_up() {
    let mut order = Sequence::fixed([const { None }; 1], CONFIG);
    assert_eq!(order.offer(ms(0), 1, 1), OfferResult::Taken);
    assert_eq!(order.offer(ms(0), 2, 2), OfferResult::Taken);
    assert!(!order.has_room());
    assert_eq!(order.offer(ms(0), 3, 3), OfferResult::Busy(3));
    assert_eq!(order.edge(), Some(2));
    assert!(order.give_up(ms(0), 3));
    assert!(order.give_up(ms(0), 4));
    assert!(order.poll().is_some() && order.poll().is_some());
    // The skipped range comes between the earlier facts and the next one.
    assert_eq!(order.offer(ms(0), 5, 5), OfferResult::Taken);
    assert_eq!(
        order.poll(),
        Some(Release::Skipped {
            epoch: 0,
            first: 3,
            last: 4
        })
    );
    assert_eq!(
        order.poll(),
        Some(Release::Fact {
            epoch: 0,
            seq: 5,
            late: false,
            item: 5
        })
    );
    assert_eq!(order.offer(ms(0), 3, 3), OfferResult::Taken);
    assert_eq!(
        order.poll(),
        Some(Release::Fact {
            epoch: 0,
            seq: 3,
            late: true,
            item: 3
        })
    );
}

/// An `as_arrives` order with three slots and the inline entry.
fn arriving_with_room_for_4() -> Sequence<[Option<OrderSlot<u32>>; 3]> {
    let as_arrives = true;
    let config = OrderConfig {
        as_arrives,
        ..CONFIG
    };
    let mut order = Sequence::fixed([const { None }; 3], config);
    assert!(order.begin(9, true));
    for seq in [5, 3] {
        assert_eq!(order.offer(ms(0), seq, seq as u32), OfferResult::Taken);
    }
    assert_eq!(order.offer(ms(0), 2, 2), OfferResult::Busy(2));
    order
}

#[test]
fn skipped_ranges_exclude_delivered_numbers() {
    let mut order = arriving_with_room_for_4();
    for seq in [2, 4, 6] {
        assert!(order.give_up(ms(0), seq));
    }
    assert_eq!(
        drain(&mut order),
        [
            (5, 5, "fact"),
            (3, 3, "fact"),
            (1, 2, "skipped"),
            (4, 4, "skipped"),
            (6, 6, "skipped")
        ]
    );
    // The same holds when a timeout skips the second gap.
    let mut order = arriving_with_room_for_4();
    assert!(order.give_up(ms(0), 2));
    order.handle_timeout(ms(250));
    assert_eq!(
        drain(&mut order),
        [
            (5, 5, "fact"),
            (3, 3, "fact"),
            (1, 2, "skipped"),
            (4, 4, "skipped")
        ]
    );
}

#[test]
fn close_is_refused_without_room() {
    let mut order = Sequence::fixed([const { None }; 2], CONFIG);
    for seq in 1..=3 {
        assert_eq!(order.offer(ms(0), seq, 0), OfferResult::Taken);
    }
    assert!(!order.close(ms(0), 5), "no room to remember it");
    assert_eq!((order.edge(), order.held(), order.skips()), (Some(3), 0, 0));
    assert!(order.close(ms(0), 4), "the next one needs none");
    assert!(order.give_up(ms(0), 5));
    assert!(!order.close(ms(0), 6), "the range before it would grow");
    assert_eq!(order.edge(), Some(5));
    assert!(order.poll().is_some());
    assert!(order.close(ms(0), 6), "one slot carries that range now");
    assert!(order.give_up(ms(0), 7));
    assert!(order.close(ms(0), 7), "it is decided");
    assert_eq!(
        drain(&mut order),
        [
            (2, 2, "fact"),
            (3, 3, "fact"),
            (5, 5, "skipped"),
            (7, 7, "skipped")
        ]
    );
}

#[test]
fn ready_facts_keep_their_epoch() {
    let mut order = order();
    let fact = |epoch, seq| Release::Fact {
        epoch,
        seq,
        late: false,
        item: seq as u32,
    };
    for epoch in 1..=20 {
        assert!(order.begin(epoch, true));
        assert_eq!(order.offer(ms(0), 1, 1), OfferResult::Taken);
        assert_eq!(order.bypass(100 + epoch, 7, 7), OfferResult::Taken);
    }
    for epoch in 1..=20 {
        assert_eq!(order.front().map(|front| front.epoch), Some(epoch));
        assert_eq!(order.poll(), Some(fact(epoch, 1)));
        assert_eq!(order.poll(), Some(fact(100 + epoch, 7)));
    }
    assert_eq!(order.poll(), None);
}

#[test]
fn each_gap_is_reported_before_its_fact() {
    let config = CONFIG;
    let all = (1..=4).flat_map(|n| [(2 * n - 1, 2 * n - 1, "skipped"), (2 * n, 2 * n, "fact")]);
    let all: Vec<_> = all.collect();
    let mut fixed = Sequence::fixed([const { None }; 3], config);
    let mut growing = at_one();
    assert!(fixed.begin(9, true));
    for seq in [2, 4, 6, 8] {
        assert_eq!(fixed.offer(ms(0), seq, 0), OfferResult::Taken);
        assert_eq!(growing.offer(ms(0), seq, 0), OfferResult::Taken);
    }
    fixed.handle_timeout(ms(250));
    growing.handle_timeout(ms(250));
    assert_eq!(drain(&mut fixed), all);
    assert_eq!(drain(&mut growing), all);
}

#[test]
fn polling_always_makes_room() {
    for as_arrives in [false, true] {
        let config = OrderConfig {
            as_arrives,
            ..CONFIG
        };
        let mut order = Sequence::fixed([const { None }; 3], config);
        for seq in (2..40).step_by(2) {
            let result = order.offer(ms(0), seq, 0);
            assert_eq!(result, OfferResult::Taken, "{seq} {as_arrives}");
            drain(&mut order);
            assert!(order.has_room());
        }
    }
}

#[test]
fn the_front_can_be_opened_in_place_and_comes_after_its_skip() {
    let mut order = at_one();
    assert_eq!(order.offer(ms(0), 2, 5), OfferResult::Taken);
    assert!(order.front().is_none());
    order.handle_timeout(ms(250));
    assert!(order.front().is_none(), "the skip comes first");
    assert!(matches!(order.poll(), Some(Release::Skipped { .. })));
    *order.front().unwrap().item = 6;
    assert_eq!(
        order.poll(),
        Some(Release::Fact {
            epoch: 9,
            seq: 2,
            late: false,
            item: 6
        })
    );
}

#[test]
fn in_order_facts_allocate_nothing_and_bursts_are_freed() {
    let mut order = order();
    for seq in 1..100 {
        offer(&mut order, seq, seq);
    }
    assert_eq!(order.slot_bytes(), 0);
    for seq in 101..400 {
        offer(&mut order, 500, seq);
    }
    assert!(order.slot_bytes() > 0);
    assert_eq!(offer(&mut order, 501, 100).len(), 300);
    assert_eq!(order.slot_bytes(), 0);
}

#[test]
fn shuffled_facts_are_sorted_with_exact_deadlines() {
    let mut order = at_one();
    let mut random = 1_u64;
    let (mut now, mut done) = (0, 0);
    for window in 0..50 {
        let mut seqs: Vec<u64> = (1..=64).map(|nth| window * 64 + nth).collect();
        for left in (1..64).rev() {
            random = random
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            seqs.swap(left, (random >> 33) as usize % (left + 1));
        }
        let mut held: Vec<(u64, u64)> = Vec::new();
        for seq in seqs {
            now += 1;
            held.push((seq, now));
            for (out, _, kind) in offer(&mut order, now, seq) {
                done += 1;
                assert_eq!((out, kind), (done, "fact"));
                held.retain(|held| held.0 != out);
            }
            let first = held.iter().map(|held| held.1).min();
            assert_eq!(order.poll_timeout(), first.map(|at| ms(at + 250)));
        }
    }
    assert_eq!((done, order.skips(), order.held()), (3200, 0, 0));
}

#[test]
fn distant_numbers_have_exact_deadlines() {
    let mut order = at_one();
    for (now, seq) in [(1, 3), (2, 60), (3, 5), (4, 64), (5, 65), (6, 1000), (7, 4)] {
        assert_eq!(offer(&mut order, now, seq), []);
        assert_eq!(order.poll_timeout(), Some(ms(251)));
    }
    let skipped = [(1, 2, "skipped"), (3, 3, "fact"), (4, 4, "fact")];
    order.handle_timeout(ms(251));
    assert_eq!(drain(&mut order)[..3], skipped);
    assert_eq!(order.poll_timeout(), Some(ms(252)));
    order.handle_timeout(ms(256));
    assert_eq!(
        drain(&mut order),
        [
            (6, 59, "skipped"),
            (60, 60, "fact"),
            (61, 63, "skipped"),
            (64, 64, "fact"),
            (65, 65, "fact"),
            (66, 999, "skipped"),
            (1000, 1000, "fact")
        ]
    );
}
