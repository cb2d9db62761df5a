//! Order, gaps, restarts, numbers.

use tidings::code::ObjectFault;
use tidings::{ClientLimits, Instant, Mode};

use crate::common::{EPOCH, Fact, Node, at, base_config, id_of, open, signer};

/// One publisher came out scrambled, because the first copy to arrive on any link decided the
/// order.
#[test]
fn copies_race_on_two_links_and_the_faster_one_does_not_order() {
    let modes: [(Mode, &[&str], &[&str]); 3] = [
        (Mode::Ordered, &["1"], &["2", "3"]),
        (Mode::LatestOnly, &["1", "3"], &[]),
        (Mode::AsArrives, &["1", "3"], &["2"]),
    ];
    for (mode, before, after) in modes {
        let mut node = Node::new(2, open().mode(mode));
        node.seq(at(0), 0, 1);
        node.seq(at(1), 1, 3);
        node.seq(at(2), 0, 3);
        assert_eq!(node.words(), before, "{mode:?}");
        node.seq(at(3), 0, 2);
        assert_eq!(node.words(), after, "{mode:?}");
        assert_eq!(node.faults(ObjectFault::Duplicate), 1, "{mode:?}");
        node.time(at(2000));
        assert!(node.words().is_empty(), "{mode:?}: one delivery of 3");
    }
}

/// A skipped fact counted as delivered, and was discarded when it arrived.
#[test]
fn a_fact_that_was_skipped_is_delivered_late_and_once() {
    let mut node = Node::new(2, open());
    node.seq(at(0), 0, 1);
    node.seq(at(1), 0, 3);
    assert_eq!(node.words(), ["1"]);
    let due = node.client.poll_timeout();
    assert_eq!(
        due,
        Some(Instant::from_millis(251)),
        "from the first fact behind the gap"
    );
    node.time(at(250));
    assert!(node.words().is_empty());
    node.time(at(251));
    assert_eq!(node.words(), ["skipped 2..2", "3"]);
    node.seq(at(300), 0, 2);
    assert_eq!(node.words(), ["*2"]);
    node.seq(at(301), 1, 2);
    assert!(node.words().is_empty());
    assert_eq!(node.faults(ObjectFault::Duplicate), 1);
}

/// Two implementations numbered differently, so every fact waited for a gap that did not exist.
#[test]
fn numbers_that_count_wait_for_nothing_and_sparse_ones_are_never_missed() {
    let mut node = Node::new(1, open());
    for (time, seq) in [(0, 1), (5, 2), (20, 3)] {
        node.seq(at(time), 0, seq);
        assert_eq!(node.words(), [seq.to_string()], "at once");
    }
    let mut node = Node::new(1, open().sparse(vec![id_of(&signer(7))]));
    for (time, seq) in [(0, 1000), (5, 6000), (20, 21_000)] {
        let fact = Fact {
            epoch: None,
            ..Fact::numbered(seq)
        };
        node.fact(at(time), 0, fact);
    }
    node.time(at(2000));
    assert_eq!(node.words(), ["1000", "6000", "21000"]);
}

/// A publisher restarted at 1 and its readers heard nothing for hours, until it had passed its old
/// number.
#[test]
fn a_restart_is_detected_at_once_in_every_mode() {
    for mode in [Mode::Ordered, Mode::LatestOnly, Mode::AsArrives] {
        let mut node = Node::new(1, open().mode(mode));
        node.seq(at(0), 0, 5_000_000);
        node.time(at(300));
        assert_eq!(node.words(), ["5000000"], "{mode:?}");
        for seq in [1, 2] {
            let fact = Fact {
                epoch: Some(EPOCH + 1),
                ..Fact::numbered(seq)
            };
            node.fact(at(400 + seq), 0, fact);
        }
        assert_eq!(node.words(), ["restarted", "1", "2"], "{mode:?}");
    }
}

/// A committing reader that has had two runs, and then three restarts without an epoch.
fn after_restarts_without_an_epoch(recent_facts: usize) -> Node {
    let mut limits = ClientLimits::default();
    limits.recent_facts = recent_facts;
    let config = base_config(signer(1)).limits(limits);
    let mut node = Node::with(config, 1, open().committing());
    let runs = [(Some(EPOCH + 1), 1), (Some(EPOCH), 1)];
    let restarts = [1, 20_001, 40_001].map(|seq| (None, seq));
    for (second, (epoch, seq)) in (0..).zip(runs.into_iter().chain(restarts)) {
        let fact = Fact::numbered(seq);
        node.fact(at(second * 1000), 0, Fact { epoch, ..fact });
    }
    node.time(at(5000));
    let words = node.words();
    let facts = words.iter().filter(|word| *word != "restarted");
    assert_eq!(Vec::from_iter(facts), ["1", "*1", "*1", "*20001", "*40001"]);
    node
}

#[test]
fn facts_without_an_epoch_leave_an_earlier_run_in_the_position() {
    let mut node = after_restarts_without_an_epoch(4096);
    let position = node.client.checkpoint(node.stream).unwrap();
    let mut node = Node::new(1, open().committing().resume_from(&position).unwrap());
    node.words();
    (1..=2).for_each(|seq| node.seq(at(5000), 0, seq));
    assert_eq!(node.words(), ["*2"]);
}

#[test]
fn facts_without_an_epoch_do_not_hide_a_conflict_in_an_earlier_run() {
    let mut node = after_restarts_without_an_epoch(1);
    let other = Fact {
        value: 99,
        ..Fact::numbered(1)
    };
    node.fact(at(5000), 0, other);
    node.time(at(20_000));
    assert_eq!(node.words(), ["conflict 1..1 1"]);
}

#[test]
fn facts_without_an_epoch_do_not_hide_that_an_earlier_run_is_late() {
    let mut node = Node::new(1, open());
    let facts = [
        (Some(EPOCH + 1), 1),
        (Some(EPOCH), 1),
        (None, 1),
        (Some(EPOCH), 2),
    ];
    for (time, (epoch, seq)) in (0..).zip(facts) {
        let fact = Fact {
            epoch,
            ..Fact::numbered(seq)
        };
        node.fact(at(time), 0, fact);
    }
    let mut words = node.words();
    words.retain(|word| word != "restarted");
    assert_eq!(words, ["1", "*1", "*1", "*2"]);
}

#[test]
fn facts_without_an_epoch_do_not_hide_a_reused_number() {
    // Each jump begins a guessed epoch, so the lane replaces the earlier run and then forgets it.
    for guesses in [&[1][..], &[1, 20_001, 40_001]] {
        let mut node = Node::new(1, open());
        let stated = [(Some(EPOCH + 1), 1), (Some(EPOCH), 1)];
        let facts = stated
            .into_iter()
            .chain(guesses.iter().map(|seq| (None, *seq)));
        for (time, (epoch, seq)) in (0..).zip(facts) {
            let fact = Fact {
                epoch,
                ..Fact::numbered(seq)
            };
            node.fact(at(1000 * time), 0, fact);
        }
        node.time(at(6000));
        node.words();
        let other = Fact {
            value: 99,
            ..Fact::numbered(1)
        };
        node.fact(at(6000), 0, other);
        node.time(at(8000));
        assert_eq!(node.words(), ["conflict 1..1 1"], "{guesses:?}");
    }
}

#[test]
fn the_last_fact_of_an_earlier_run_is_no_conflict_in_any_mode() {
    for mode in [Mode::Ordered, Mode::LatestOnly, Mode::AsArrives] {
        let mut node = Node::new(1, open().mode(mode).committing());
        node.seq(at(0), 0, 1);
        assert_eq!(node.words(), ["1"], "{mode:?}");
        let position = node.client.checkpoint(node.stream).unwrap();
        let mut node = Node::new(1, open().mode(mode).resume_from(&position).unwrap());
        // The scripted station does not resume, so the reader reports a gap.
        node.words();
        node.seq(at(1), 0, 1);
        node.seq(at(2), 0, 2);
        node.time(at(15_000));
        assert_eq!(node.words(), ["2"], "{mode:?}");
    }
}

#[test]
fn a_twin_of_the_last_fact_before_a_restart_is_no_conflict_in_any_mode() {
    for mode in [Mode::Ordered, Mode::LatestOnly, Mode::AsArrives] {
        let mut node = Node::new(1, open().mode(mode));
        let fact = |epoch, millis| Fact {
            epoch: Some(epoch),
            published_at: at(millis).wall,
            ttl_ms: Some(1000),
            ..Fact::numbered(1)
        };
        node.fact(at(0), 0, fact(EPOCH, 0));
        node.fact(at(1), 0, fact(EPOCH + 1, 1));
        assert_eq!(node.words(), ["1", "restarted", "1"], "{mode:?}");
        node.time(at(302_000));
        node.fact(at(302_000), 0, fact(EPOCH, 302_000));
        node.time(at(315_000));
        assert_eq!(node.words(), Vec::<String>::new(), "{mode:?}");
    }
}

/// The gap between two numbers a peer chose was built as a list, until memory ran out; another
/// subtraction went below zero.
#[test]
fn hostile_numbers_are_ranges_and_cost_nothing() {
    const TOP: u64 = (1 << 53) - 1;
    for mode in [Mode::Ordered, Mode::LatestOnly, Mode::AsArrives] {
        for epoch in [None, Some(1), Some(EPOCH), Some(TOP)] {
            let mut node = Node::new(1, open().mode(mode));
            let baseline = node.client.memory().bytes();
            for (n, seq) in [TOP, TOP - 1, 1, 1 << 52, 2, TOP - 2]
                .into_iter()
                .enumerate()
            {
                let fact = Fact {
                    epoch,
                    ..Fact::numbered(seq)
                };
                node.fact(at(n as u64 * 300), 0, fact);
            }
            node.time(at(10_000));
            let told = node.words();
            assert!(told.len() <= 16, "{mode:?} {epoch:?}: {told:?}");
            let facts = told
                .iter()
                .filter(|word| word.trim_start_matches('*').parse::<u64>().is_ok());
            let superseded = node
                .client
                .subscription(node.stream)
                .map_or(0, |s| s.superseded);
            assert_eq!(
                facts.count() as u64 + superseded,
                6,
                "{mode:?} {epoch:?}: {told:?}"
            );
            let grown = node.client.memory().bytes() - baseline;
            assert!(grown < 64 * 1024, "{grown} bytes for six facts");
        }
    }
}

/// Numbers outside the valid range are malformed and have no other effect.
#[test]
fn numbers_beyond_the_wire_are_malformed() {
    let mut node = Node::new(1, open());
    let beyond = 1 << 53;
    let numbers = [
        (Some(EPOCH), 0),
        (Some(EPOCH), beyond),
        (Some(EPOCH), u64::MAX >> 1),
        (Some(beyond), 1),
    ];
    for (epoch, seq) in numbers {
        let fact = Fact {
            epoch,
            ..Fact::numbered(seq)
        };
        node.fact(at(1), 0, fact);
    }
    assert_eq!(node.faults(ObjectFault::Malformed), 4);
    node.seq(at(2), 0, 1);
    assert_eq!(node.words(), ["1"]);
}

#[test]
fn the_status_counts_only_undelivered_facts_as_held() {
    for (mode, expected) in [(Mode::Ordered, (1, 2)), (Mode::AsArrives, (3, 0))] {
        let mut node = Node::new(1, open().mode(mode));
        for seq in [1, 3, 6] {
            node.seq(at(1), 0, seq);
        }
        let status = node.client.subscription(node.stream).expect("open");
        assert_eq!((status.delivered, status.held), expected);
    }
}
