//! Tests of the mesh runs.

use tidings::sim::{Habit, Options, Sabotage, Tally, run};

use crate::caught_with;

fn mesh(sabotage: Option<Sabotage>) -> Options {
    let mut options = Options::default();
    options.mesh = true;
    options.sabotage = sabotage;
    options
}

#[test]
fn first_seeds_pass_and_contain_every_mesh_fault() {
    let mut tally = Tally::default();
    for seed in 0..100 {
        let outcome = run(seed, &mesh(None));
        assert_eq!(outcome.broken, [], "seed {seed}");
        tally.add(&outcome.tally);
    }
    assert_eq!(tally.absent(), []);
    assert!(
        tally.owed > 2000,
        "only {} deliveries were owed",
        tally.owed
    );
}

#[test]
fn first_seeds_pass_with_batches_and_readers_that_cannot_verify_them() {
    let mut options = mesh(None);
    options.batches = true;
    let mut tally = Tally::default();
    for seed in 0..40 {
        let outcome = run(seed, &options);
        assert_eq!(outcome.broken, [], "seed {seed}");
        tally.add(&outcome.tally);
    }
    let turned_back = |(_, name, count)| name == "single signature demanded" && count > 0;
    assert!(tally.lines().into_iter().any(turned_back));
}

#[test]
fn each_rule_detects_its_bug() {
    for (sabotage, rule) in [
        (Sabotage::DropFact, "ledger"),
        (Sabotage::DropFact, "liveness"),
        (Sabotage::SwallowNotice, "ledger"),
        (Sabotage::NarrowWindow, "ledger"),
        (Sabotage::DeliverTwice, "once"),
        (Sabotage::SwapTwo, "order"),
        // An event that is lost between connected peers causes a gap that no fault explains.
        (Sabotage::DropEvent, "cause"),
        (Sabotage::DropEvent, "anycast"),
        (Sabotage::SettleNever, "tickets"),
        (Sabotage::Leak, "memory"),
        (Sabotage::StandingDeadline, "deadlines"),
    ] {
        let seed = caught_with(&mesh(Some(sabotage)), &[rule]);
        assert_eq!(run(seed, &mesh(None)).broken, [], "seed {seed}");
    }
}

#[test]
fn trace_is_independent_of_read_sizes_and_tracing() {
    for seed in 0..10 {
        let mut other = mesh(None);
        other.habit = Habit::Small { cut: 23, every: 1 };
        other.trace = true;
        assert_eq!(
            run(seed, &other).trace,
            run(seed, &mesh(None)).trace,
            "seed {seed}"
        );
    }
}

#[test]
fn seeds_that_found_faults_pass() {
    for (seed, fault) in [
        (
            1153,
            "an anycast answered a new worker before all peers knew it",
        ),
        (
            11085,
            "a waiting anycast blocked the ack of a changed claim",
        ),
        (
            20807,
            "an anycast for a departed worker blocked the ack of a new claim",
        ),
        (
            12926,
            "a station that accepted later shortened another station's gap",
        ),
        (
            10290,
            "a delayed `skipped` had a window that began after the loss",
        ),
        (
            17799,
            "a delayed `skipped` appeared covered by another station",
        ),
        (
            99557,
            "a delayed `subscribed` made the next gap begin after the loss",
        ),
    ] {
        assert_eq!(run(seed, &mesh(None)).broken, [], "seed {seed}: {fault}");
    }
}
