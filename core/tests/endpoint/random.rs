//! Random runs of endpoints on the bed, which the checker judges.
//!
//! A seed draws a `Plan`. If its run fails, the test shrinks the plan, and prints the seed, the
//! remaining steps and the violation. `TIDINGS_RANDOM_SEEDS` selects the seeds, as a count such as
//! `5000` or as a range such as `17..18`.

mod known;
mod plan;
mod run;

use std::ops::Range;

use self::known::Known;
use self::plan::Plan;
use self::run::{Failure, run};

const DEFAULT_SEEDS: Range<u64> = 0..10;

fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("TIDINGS_RANDOM_SEEDS") else {
        return DEFAULT_SEEDS;
    };
    let (first, end) = text.split_once("..").unwrap_or(("0", &text));
    first.parse().unwrap()..end.parse().unwrap()
}

#[test]
fn random_runs_keep_the_promise() {
    let mut failed = Vec::new();
    for seed in seeds() {
        let failures = run(&Plan::draw(seed));
        let mut known = Vec::from_iter(failures.iter().filter_map(|it| it.known));
        known.dedup();
        if !known.is_empty() {
            println!("seed {seed} has known failures: {known:?}");
        }
        if let Some(failure) = failures.into_iter().find(|it| it.known.is_none()) {
            println!("{}\n", shrink(seed, failure));
            failed.push(seed);
        }
    }
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
}

#[test]
#[ignore = "a load removes the values that seem to be dated in the future"]
fn a_view_keeps_its_values_when_its_clock_steps_back() {
    passes(24, Known::ValueRemovedByClock);
}

#[test]
#[ignore = "a jump of the clock does not make the view load again"]
fn a_view_has_its_values_soon_after_its_clock_is_corrected() {
    passes(157, Known::ViewStaleAfterCorrection);
}

#[test]
#[ignore = "a fact is not checked again when it leaves its lane"]
fn a_fact_that_waits_for_its_key_does_not_outlive_its_time_to_live() {
    passes(99, Known::WaitedBeyondTtl);
}

#[test]
#[ignore = "the node does not ask for an ended key as history"]
fn a_fact_that_waits_until_its_key_has_ended_still_arrives() {
    passes(248, Known::KeyEndedWhileWaiting);
}

/// Fails if a seed has any failure, even a known one. It reports the `expected` one first.
fn passes(seed: u64, expected: Known) {
    let mut failures = run(&Plan::draw(seed));
    failures.sort_by_key(|it| it.known != Some(expected));
    if let Some(failure) = failures.into_iter().next() {
        panic!("{}", shrink(seed, failure));
    }
}

/// Removes steps as long as the run fails in the same way, and describes what is left.
fn shrink(seed: u64, mut failure: Failure) -> String {
    let mut plan = Plan::draw(seed);
    let mut size = plan.steps.len().div_ceil(2);
    while size > 0 {
        let mut start = 0;
        while start < plan.steps.len() {
            let mut shorter = plan.clone();
            shorter
                .steps
                .drain(start..plan.steps.len().min(start + size));
            let mut failures = run(&shorter).into_iter();
            match failures.find(|it| (it.rule, it.known) == (failure.rule, failure.known)) {
                Some(same) => (plan, failure) = (shorter, same),
                None => start += size,
            }
        }
        size /= 2;
    }
    format!("seed {seed} fails: {}\n{plan}", failure.message)
}
