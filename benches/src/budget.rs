//! The regression gate: allocations, attack cost and growth of instruction counts.
//!
//! Times never gate, because they vary too much on a busy machine. Attack cost is therefore gated
//! by its instruction counts.

use crate::line::{Line, Verdict};

/// Baseline instruction counts, in the format that [`baseline`] writes.
const BASELINE: &str = include_str!("../budget.txt");
const MAX_GROWTH: f64 = 1.25;
const ALLOCATIONS: u8 = 18;
const ATTACK_COST: u8 = 19;

/// Describes each line that fails the gate.
pub fn exceeded(lines: &[Line]) -> Vec<String> {
    let describe = |line: &Line| {
        let reason = failure(BASELINE, line)?;
        Some(format!(
            "goal {}, {}: {}, {reason}",
            line.goal, line.what, line.figure
        ))
    };
    lines.iter().filter_map(describe).collect()
}

/// Formats the instruction counts for `budget.txt`: the line's name, a tab and the count.
pub fn baseline(lines: &[Line]) -> String {
    let entry = |line: &Line| Some(format!("{}\t{:.0}\n", line.what, line.instructions?));
    lines.iter().filter_map(entry).collect()
}

fn failure(baseline: &str, line: &Line) -> Option<String> {
    let enforced =
        line.goal == ALLOCATIONS || (line.goal == ATTACK_COST && line.instructions.is_some());
    if enforced && line.verdict == Verdict::FallsShort {
        return Some(format!("must be {}", line.wanted));
    }
    let count = line.instructions?;
    let recorded = baseline
        .lines()
        .filter_map(|entry| entry.split_once('\t'))
        .find(|(name, _)| *name == line.what)
        .and_then(|(_, count)| count.trim().parse::<f64>().ok());
    match recorded {
        Some(recorded) if count <= recorded * MAX_GROWTH => None,
        Some(recorded) => Some(format!(
            "more than {MAX_GROWTH} x the baseline of {recorded}"
        )),
        None => Some("no baseline; record one with --baseline".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instructions_may_grow_by_a_quarter_regardless_of_their_goal() {
        for goal in [10.0, 1000.0] {
            let line = |count| Line::count(5, "decode", (count, ""), goal).with_instructions(count);
            let recorded = baseline(&[line(100.0), Line::time(4, "time", 1.0, 1.0)]);
            assert_eq!(recorded, "decode\t100\n");
            assert!(failure(&recorded, &line(125.0)).is_none());
            assert!(failure(&recorded, &line(126.0)).is_some());
            assert!(failure("other\t100", &line(100.0)).is_some());
        }
    }

    #[test]
    fn only_allocations_and_attack_cost_must_meet_their_goals() {
        let fails = |line| failure("a\t100", &line).is_some();
        let attack = |count| Line::times(19, "a", [count, 100.0], 1.05).with_instructions(count);
        assert!(!fails(attack(105.0)));
        assert!(fails(attack(106.0)));
        assert!(!fails(Line::allocations(18, "a", [10, 10], 1)));
        assert!(fails(Line::allocations(18, "a", [11, 10], 1)));
        assert!(!fails(Line::count(10, "a", (81.0, "B"), 80.0)));
        assert!(!fails(Line::ratio(19, "a", [200.0, 100.0], 1.05)));
    }
}
