//! Tests of the runs with an external log.

use tidings_sim::{Habit, Options, Sabotage, Tally, run};

use crate::case::{ALL, passes_through, sending_once};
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
        (Sabotage::DropJob, "jobs"),
    ] {
        let seed = caught_with(&backbone(Some(sabotage)), &[rule]);
        assert_eq!(run(seed, &backbone(None)).broken, [], "seed {seed}");
    }
}

#[test]
fn trace_is_independent_of_read_sizes_and_tracing() {
    for seed in 0..10 {
        let mut other = sending_once(backbone(None));
        other.habit = Habit::Small { cut: 23, every: 1 };
        other.trace = true;
        let plain = run(seed, &sending_once(backbone(None)));
        assert_eq!(run(seed, &other).trace, plain.trace, "seed {seed}");
    }
}

#[test]
fn a_failed_resume_is_a_gap_while_an_unaware_station_carries() {
    for (seed, first, unaware) in [(1604, 1, 0), (3484, 0, 1), (5875, 0, 1)] {
        let [failed, noticed] =
            [first, unaware].map(|of| format!("n0 < s{of} subscribed * Expired"));
        let not_yet = format!("!{noticed}");
        let steps = [
            "- Log(RollBack",
            &not_yet,
            &failed,
            &not_yet,
            "q0 gap expired",
            &noticed,
        ];
        passes_through(sending_once(backbone(None)), seed, ALL, &steps);
    }
}

#[test]
fn a_replay_from_a_reused_offset_does_not_cover_for_an_unaware_station() {
    let steps = [
        "- Log(Stall(1))",
        "- Log(RollBack",
        "n0 < s0 subscribed * Expired",
        "q1 interrupted",
        "n0 < s0 subscribed * Resumed",
        "!q1 resumed",
        "n0 < s1 subscribed * Expired",
        "q1 gap expired",
    ];
    passes_through(sending_once(backbone(None)), 198, ALL, &steps);
}

#[test]
fn a_station_that_ends_before_its_first_progress_may_have_been_stalled() {
    // The reader subscribes at 2.769 s.
    let steps = [
        "n0 < s0 subscribed",
        "- Log(Stall(0))",
        "s1 stored #0 ",
        "!n0 < s0 progress",
        "n0 link to s0 is down",
        "q0 gap expired from 2.769 ",
    ];
    passes_through(
        sending_once(backbone(None)),
        11_082,
        &[0, 2, 4, 5, 7],
        &steps,
    );
}
