//! Tests of the runs with an external log.

use tidings::sim::{Habit, Options, Sabotage, Tally, run};

use crate::caught_with;

fn backbone(sabotage: Option<Sabotage>) -> Options {
    let mut options = Options::default();
    options.backbone = true;
    options.sabotage = sabotage;
    options
}

#[test]
fn first_seeds_pass_and_contain_every_fault_of_the_log() {
    let mut tally = Tally::default();
    for seed in 0..200 {
        let mut options = backbone(None);
        options.batches = seed % 10 == 9;
        let outcome = run(seed, &options);
        assert_eq!(outcome.broken, [], "seed {seed}");
        tally.add(&outcome.tally);
    }
    assert_eq!(tally.absent(), []);
    assert!(tally.owed > 4000, "only {} were owed", tally.owed);
}

#[test]
fn each_rule_detects_its_bug() {
    for (sabotage, rule) in [
        (Sabotage::DropFact, "ledger"),
        (Sabotage::SwallowNotice, "ledger"),
        (Sabotage::NarrowWindow, "ledger"),
        (Sabotage::DeliverTwice, "once"),
        (Sabotage::SwapTwo, "order"),
        (Sabotage::DropEvent, "cause"),
    ] {
        let seed = caught_with(&backbone(Some(sabotage)), &[rule]);
        assert_eq!(run(seed, &backbone(None)).broken, [], "seed {seed}");
    }
}

#[test]
fn trace_is_independent_of_read_sizes_and_tracing() {
    for seed in 0..10 {
        let mut other = backbone(None);
        other.habit = Habit::Small { cut: 23, every: 1 };
        other.trace = true;
        let plain = run(seed, &backbone(None));
        assert_eq!(run(seed, &other).trace, plain.trace, "seed {seed}");
    }
}

#[test]
fn a_failed_resume_is_a_gap_while_an_unaware_station_carries() {
    for seed in [198, 1604, 3484, 5875] {
        assert_eq!(run(seed, &backbone(None)).broken, [], "seed {seed}");
    }
}

#[test]
fn a_station_that_ends_before_its_first_progress_may_have_been_stalled() {
    assert_eq!(run(11_082, &backbone(None)).broken, []);
}
