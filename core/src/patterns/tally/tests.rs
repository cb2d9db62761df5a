use alloc::collections::BTreeSet;
use alloc::string::ToString;
use alloc::vec;

use proptest::prelude::*;

use super::*;
use crate::Notice;
use crate::code::UnprovenReason;

const NODE: NodeId = NodeId::new([7; 32]);
const MINUTE: u64 = 60_000;

/// The numbers of the sequence `a` with epoch 5.
#[derive(Default)]
struct Had(BTreeSet<u64>);

impl Received for Had {
    fn lacking(&self, _: NodeId, range: &Range) -> Option<(u64, u64)> {
        let first = (range.first..=range.last).find(|seq| !self.0.contains(seq))?;
        let run = (first..=range.last).take_while(|seq| !self.0.contains(seq));
        Some((first, run.last()?))
    }

    fn fate(&self, _: NodeId, _: &Range) -> Fate {
        Fate::Missing
    }

    fn publishers(&self) -> Vec<NodeId> {
        Vec::from_iter(self.0.first().map(|_| NODE))
    }
}

fn range(topic: &str, first: u64, last: u64) -> Range {
    Range {
        topic: topic.into(),
        epoch: 5,
        first,
        last,
    }
}

/// Tally `n` has the date `n` minutes, and lists the numbers `2n - 3` and `2n - 2`.
fn signed(n: u64) -> Signed {
    let tally = Tally {
        prev: (n > 1).then(|| (9, n - 1)),
        every: MINUTE,
        until: WallMs::new(n * MINUTE),
        is_closed: false,
        is_early: false,
        ranges: Vec::from_iter((n > 1).then(|| range("a", 2 * n - 3, 2 * n - 2))),
    };
    Signed {
        publisher: NODE,
        id: (9, n),
        date: tally.until,
        tally,
    }
}

fn drain(checker: &mut Checker, had: &Had) -> Vec<Notice> {
    core::iter::from_fn(|| checker.poll(had)).collect()
}

fn occasion(minute: u64) -> Occasion {
    Occasion {
        now: WallMs::new(minute * MINUTE),
        every: MINUTE,
        oldest: None,
        has_signed: false,
        is_held: false,
        is_closing: false,
    }
}

fn cut(book: &mut Book, at: &Occasion, seq: u64) -> Vec<Tally> {
    let payloads = book.cut(at, (9, seq)).into_iter();
    payloads.map(|it| Tally::decode(&it).unwrap()).collect()
}

proptest! {
    /// The inputs are facts 1 to 10, and tallies 2 to 6 as 11 to 15.
    #[test]
    fn the_verdict_depends_neither_on_the_order_nor_on_a_resume(
        inputs in prop::collection::vec(1..=15_u64, 0..60),
        resume_at in 0..60_usize,
    ) {
        let (mut checker, mut had) = (Checker::new("a", 4), Had::default());
        checker.handle_tally(&signed(1), &had);
        for (at, input) in inputs.iter().enumerate() {
            if at == resume_at {
                checker.commit();
                let saved = checker.encode_committed();
                checker = Checker::new("a", 4);
                checker.restore(&saved);
            }
            if *input > 10 {
                checker.handle_tally(&signed(input - 9), &had);
            } else {
                had.0.insert(*input);
                checker.handle_fact(NODE, &had);
            }
            prop_assert!(!drain(&mut checker, &had).iter().any(Notice::is_loss));
        }
        checker.review(true, None);
        let losses = drain(&mut checker, &had).iter().any(Notice::is_loss);
        let has = |n: u64| n == 1 || inputs.contains(&(n + 9));
        let last = (1..=6).rfind(|n| has(*n)).unwrap();
        let is_sound = |n: u64| has(n - 1) && [2 * n - 3, 2 * n - 2].iter().all(|it| had.0.contains(it));
        let from = (2..=last).rfind(|n| has(*n) && !is_sound(*n));
        let proof = checker.proofs().next().unwrap();
        prop_assert_eq!(proof.from, from.map(|n| WallMs::new(n * MINUTE)));
        prop_assert_eq!((proof.until.as_millis(), losses), (last * MINUTE, from.is_some()));
    }
}

#[test]
fn a_debt_is_given_up_at_its_second_review() {
    let (mut checker, had) = (Checker::new("a", 4), Had([2].into()));
    (1..=2).for_each(|n| checker.handle_tally(&signed(n), &had));
    checker.review(false, None);
    assert_eq!(drain(&mut checker, &had), []);
    checker.review(false, None);
    let notices = drain(&mut checker, &had);
    assert!(matches!(
        notices[..],
        [
            Notice::Skipped {
                first: 1,
                last: 1,
                ..
            },
            Notice::Tally { .. }
        ]
    ));
}

#[test]
fn an_early_tally_after_the_first_moves_the_start_without_an_alarm() {
    let (mut checker, had) = (Checker::new("a", 4), Had([5, 6].into()));
    for (n, is_early) in [(2, false), (3, true), (4, false), (5, true)] {
        let mut signed = signed(n);
        signed.tally.is_early = is_early;
        checker.handle_tally(&signed, &had);
        checker.review(true, None);
        let is_loss = drain(&mut checker, &had).iter().any(Notice::is_loss);
        let from = checker.proofs().next().unwrap().from.unwrap().as_millis();
        assert_eq!(
            (is_loss, from / MINUTE),
            (n == 5, if n == 4 { 3 } else { n })
        );
    }
}

#[test]
fn a_position_has_the_chains_of_its_commit() {
    let (mut checker, had) = (Checker::new("a", 4), Had([1, 2].into()));
    checker.handle_tally(&signed(1), &had);
    assert!(checker.encode_committed().is_empty());
    checker.commit();
    let first = checker.encode_committed();
    checker.handle_tally(&signed(2), &had);
    assert_eq!(checker.encode_committed(), first);
    checker.commit();
    assert_ne!(checker.encode_committed(), first);
}

#[test]
fn a_full_table_forgets_a_proof_and_says_so() {
    let (mut checker, had) = (Checker::new("a", 2), Had::default());
    for (node, n) in [(1, 1), (1, 2), (2, 1), (2, 2), (3, 1)] {
        let publisher = NodeId::new([node; 32]);
        checker.handle_tally(
            &Signed {
                publisher,
                ..signed(n)
            },
            &had,
        );
    }
    let notices = drain(&mut checker, &had);
    let forgotten = UnprovenReason::Forgotten;
    assert!(matches!(notices[..], [
        Notice::Tally { .. },
        Notice::Unproven { reason, .. },
        Notice::Warning { table: "proofs", .. },
    ] if reason == forgotten));
    assert_eq!(checker.proofs().count(), 2);
}

#[test]
fn a_chain_starts_empty_and_many_ranges_take_several_tallies() {
    let mut book = Book::default();
    let ranges = Vec::from_iter((1000..3000).map(|n| range(&n.to_string(), 1, 2)));
    for each in &ranges {
        book.add(Range {
            last: 1,
            ..each.clone()
        });
        book.add(Range {
            first: 2,
            ..each.clone()
        });
    }
    let mut stored = Vec::new();
    book.encode(&mut stored);
    assert_eq!(Book::decode(&stored).as_ref(), Some(&book));
    let tallies = cut(
        &mut book,
        &Occasion {
            is_closing: true,
            ..occasion(7)
        },
        1,
    );
    let shape = |it: &Tally| {
        (
            it.prev.map(|id| id.1),
            it.until.as_millis(),
            it.is_early,
            it.is_closed,
        )
    };
    let expected = [
        (None, 0, false, false),
        (Some(1), 0, true, false),
        (Some(2), 0, true, false),
        (Some(3), 7 * MINUTE, true, true),
    ];
    assert_eq!(Vec::from_iter(tallies.iter().map(shape)), expected);
    assert!(tallies.iter().all(|it| it.encode().len() < 33 << 10));
    assert_eq!(
        Vec::from_iter(tallies.into_iter().flat_map(|it| it.ranges)),
        ranges
    );
}

#[test]
fn a_tally_is_early_while_the_one_before_it_waits() {
    let mut book = Book::default();
    cut(&mut book, &occasion(10), 1);
    let held = Occasion {
        is_held: true,
        is_closing: true,
        ..occasion(10)
    };
    assert!(cut(&mut book, &held, 2)[0].is_early);
    assert!(!cut(&mut book, &occasion(11), 3)[0].is_early);
}

#[test]
fn a_fact_from_a_clock_that_was_ahead_stops_the_proof_while_it_waits() {
    for (minute, oldest) in [(3, 3), (15, 15), (16, 0)] {
        let mut at = occasion(10);
        at.add_waiting(Some(WallMs::new(minute * MINUTE)));
        assert_eq!(at.oldest, Some(WallMs::new(oldest * MINUTE)));
    }
}

#[test]
fn a_tally_is_due_by_its_interval_and_ends_at_the_oldest_waiting_fact() {
    let mut book = Book::default();
    assert_eq!(cut(&mut book, &occasion(10), 1).len(), 1);
    assert_eq!(cut(&mut book, &occasion(10), 2), vec![]);
    assert_eq!(
        cut(
            &mut book,
            &Occasion {
                is_held: true,
                ..occasion(11)
            },
            2
        ),
        vec![]
    );
    let oldest = Some(WallMs::new(10 * MINUTE + 3));
    let waiting = cut(
        &mut book,
        &Occasion {
            oldest,
            is_closing: true,
            ..occasion(12)
        },
        2,
    );
    assert_eq!(
        (Some(waiting[0].until), waiting[0].is_closed),
        (oldest, false)
    );
    assert_eq!(
        cut(&mut book, &occasion(2), 3).len(),
        1,
        "the clock was set back"
    );
}

#[test]
fn the_table_warns_before_it_is_full_and_then_forgets_a_sixteenth() {
    let (mut checker, had) = (Checker::new("a", 160), Had::default());
    let mut warnings = Vec::new();
    for node in 1..=161 {
        let publisher = NodeId::new([node; 32]);
        checker.handle_tally(
            &Signed {
                publisher,
                ..signed(node.into())
            },
            &had,
        );
        for notice in drain(&mut checker, &had) {
            if let Notice::Warning { fill, .. } = notice {
                warnings.push((node, fill));
            }
        }
    }
    assert_eq!(warnings, [(129, 80), (161, 100)]);
    assert!(
        checker
            .proofs()
            .map(|it| it.publisher.as_bytes()[0])
            .eq(11..=161)
    );
}

#[test]
fn the_tallies_of_a_fleet_may_all_overtake_their_facts() {
    let (mut checker, mut had) = (Checker::new("*", MAX_CHAINS), Had::default());
    let mut tallies = [signed(1), signed(2)];
    tallies[1].tally.ranges.push(range("b", 1, 2));
    for node in 0..50_000_u32 {
        let mut id = [0; 32];
        id[..4].copy_from_slice(&node.to_be_bytes());
        for tally in &mut tallies {
            tally.publisher = NodeId::new(id);
            checker.handle_tally(tally, &had);
        }
        assert_eq!(drain(&mut checker, &had), []);
    }
    had.0.extend([1, 2]);
    checker.review(true, None);
    let notices = drain(&mut checker, &had);
    assert_eq!(notices.len(), 50_000);
    assert!(
        notices
            .iter()
            .all(|it| matches!(it, Notice::Tally { proof } if proof.from.is_none()))
    );
}

/// Whether a reader of these tallies, which lacks this number, passes from this minute on.
fn is_excused(tallies: &[Signed], lost: u64, minute: u64) -> bool {
    let from = Some(WallMs::new(minute * MINUTE));
    let mut verdict = Verdict::new(Demand { from, until: None });
    let had = Had((1..=10).filter(|seq| *seq != lost).collect());
    let mut checker = Checker::new("a", 4);
    for tally in tallies {
        checker.handle_tally(tally, &had);
        verdict.add(tally.clone());
    }
    checker.review(true, None);
    drain(&mut checker, &had)
        .iter()
        .for_each(|it| verdict.handle_notice(it));
    verdict.excuses_losses()
}

#[test]
fn a_loss_has_the_date_of_the_tally_that_reveals_it() {
    for tallies in [&[1, 2, 3, 4].map(signed)[..], &[1, 3, 4].map(signed)] {
        let lost = if tallies.len() == 4 { 3 } else { 0 };
        assert!(is_excused(tallies, lost, 3));
        assert!(!is_excused(tallies, lost, 2));
    }
}

#[test]
fn a_break_is_not_excused_while_the_older_outbox_goes_on() {
    let replica = Signed {
        id: (10, 1),
        ..signed(1)
    };
    let tallies = [signed(1), replica, signed(2), signed(3)];
    assert!(is_excused(&tallies, 0, 3));
    assert!(!is_excused(&tallies, 0, 2));
}
