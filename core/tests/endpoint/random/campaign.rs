//! Plays the plans of many seeds, and shrinks those that fail.

use std::ops::Range;

use tidings::internal::checker::Violation;
use tidings::testbed::CheckError;

use super::plan::Plan;

#[derive(Debug)]
pub(super) struct Failure {
    pub(super) kind: FailureKind,
    pub(super) message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FailureKind {
    /// The checker's rule with this number is broken.
    Rule(u8),
    /// An application has seen its node do wrong.
    Mistake,
    Unsettled,
}

impl Failure {
    /// Converts the checker's verdict.
    pub(super) fn all_of(verdict: Result<Vec<Violation>, CheckError>) -> Vec<Self> {
        let of_rule = |it: &Violation| Self::new(FailureKind::Rule(it.rule), it.to_string());
        match verdict {
            Ok(found) => found.iter().map(of_rule).collect(),
            Err(error) => vec![Self::new(FailureKind::Unsettled, error.to_string())],
        }
    }

    pub(super) fn new(kind: FailureKind, message: String) -> Self {
        Self { kind, message }
    }
}

/// The seeds that an environment variable selects, as a count such as `5000` or as a range such as
/// `17..18`. Without the variable, they are the first `default_count`.
pub(crate) fn seeds(variable: &str, default_count: u64) -> Range<u64> {
    let text = std::env::var(variable).unwrap_or_else(|_| default_count.to_string());
    let (first, end) = text.split_once("..").unwrap_or(("0", &text));
    first.parse().unwrap()..end.parse().unwrap()
}

/// `run` gets a seed, and all or some steps of its plan.
pub(super) fn assert_all_pass(
    draw: fn(u64) -> Plan,
    run: fn(u64, &Plan) -> Vec<Failure>,
    seeds: impl IntoIterator<Item = u64>,
) {
    let mut failed = Vec::new();
    for seed in seeds {
        let (plan, run) = (draw(seed), |plan: &Plan| run(seed, plan));
        if let Some(failure) = run(&plan).into_iter().next() {
            println!("seed {seed} fails: {}\n", shrink(plan, failure, run));
            failed.push(seed);
        }
    }
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
}

/// Removes steps as long as the run fails in the same way, and describes what is left.
fn shrink(mut plan: Plan, mut failure: Failure, run: impl Fn(&Plan) -> Vec<Failure>) -> String {
    let mut size = plan.steps.len().div_ceil(2);
    while size > 0 {
        let mut start = 0;
        while start < plan.steps.len() {
            let mut shorter = plan.clone();
            shorter
                .steps
                .drain(start..plan.steps.len().min(start + size));
            let mut failures = run(&shorter).into_iter();
            match failures.find(|it| it.kind == failure.kind) {
                Some(same) => (plan, failure) = (shorter, same),
                None => start += size,
            }
        }
        size /= 2;
    }
    format!("{}\n{plan}", failure.message)
}
