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
