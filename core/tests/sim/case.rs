//! Checks that a seed passes, and that it still reaches the case for which a test keeps it.

use tidings_sim::{Options, Settings, run};

/// Selects every act of a seed.
pub(crate) const ALL: &[usize] = &[];

/// Fixes the settings under which the seeds of most tests reach their cases.
pub(crate) fn sending_once(mut options: Options) -> Options {
    options.settings = Some(Settings::SendOnce);
    options
}

/// Asserts that a seed passes, both whole and reduced to `acts`, and that the trace of the reduced
/// run has these steps in this order.
///
/// A step is the start of a line without its time, in which one `*` stands for any text. A step
/// that begins with `!` must not occur before the next one. Without a step, the seed no longer
/// reaches its case: plant the bug again, and shrink a seed that fails.
#[track_caller]
pub(crate) fn passes_through(mut options: Options, seed: u64, acts: &[usize], steps: &[&str]) {
    let whole = run(seed, &options);
    assert_eq!(whole.broken, [], "seed {seed}");
    let is_omitted = |act: &usize| acts != ALL && !acts.contains(act);
    options.without = (0..whole.acts).filter(is_omitted).collect();
    options.trace = true;
    let reduced = run(seed, &options);
    assert_eq!(reduced.broken, [], "seed {seed}, reduced");
    if let Some(step) = first_unmet(&reduced.lines, steps) {
        let trace = reduced.lines.join("\n");
        panic!("{trace}\nseed {seed} does not meet the step `{step}`");
    }
}

fn first_unmet<'a>(lines: &[String], mut steps: &[&'a str]) -> Option<&'a str> {
    for line in lines {
        let line = Vec::from_iter(line.split_whitespace().skip(1)).join(" ");
        let has = |step: &str| {
            let (start, rest) = step.split_once('*').unwrap_or((step, ""));
            line.strip_prefix(start).is_some_and(|of| of.contains(rest))
        };
        let count = steps.iter().take_while(|of| of.starts_with('!')).count();
        let (forbidden, rest) = steps.split_at(count);
        if let Some(step) = forbidden.iter().find(|step| has(&step[1..])) {
            return Some(step);
        }
        if rest.first().is_some_and(|step| has(step)) {
            steps = &rest[1..];
        }
    }
    steps.iter().copied().find(|step| !step.starts_with('!'))
}

#[test]
fn steps_must_occur_in_order_and_without_the_forbidden_ones() {
    let lines = ["1.0  q0  #1 late", "2.0  q0  resumed", "3.0  q0  gap lost"].map(String::from);
    assert_eq!(first_unmet(&lines, &["q0 #* late", "q0 gap", "!q0"]), None);
    assert_eq!(first_unmet(&lines, &["q0 gap", "q0 #1"]), Some("q0 #1"));
    let steps = ["q0 #1", "!q0 resumed", "q0 gap"];
    assert_eq!(first_unmet(&lines, &steps), Some("!q0 resumed"));
    assert_eq!(first_unmet(&lines, &["q0 #1", "!q0 gap"]), Some("!q0 gap"));
}
