//! The defects that the random runs find, and that are not fixed yet.
//!
//! The checker reports them like any other violation. A run tolerates a violation only if it has
//! both the symptom and the cause of one of these, and still fails for every other one. Each defect
//! has an ignored test in `random.rs`. When you fix one, delete it here, and enable that test.

use tidings::WallMs;
use tidings::internal::checker::Violation;

use super::run::Machine;

/// Clocks may differ by this much, and `delayed` repeats at this interval.
const FIVE_MINUTES_S: i64 = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Known {
    /// A view whose clock is behind loads again, and removes the values that seem to be dated in
    /// the future.
    ValueRemovedByClock,
    /// After such a clock is corrected, the view is live but lacks those values for minutes.
    ViewStaleAfterCorrection,
    /// A fact that has waited in its lane is delivered although its time to live has passed.
    WaitedBeyondTtl,
    /// A fact has waited for its key until that has ended, and gets `period_expired`.
    KeyEndedWhileWaiting,
}

impl Known {
    /// `node` has the reader or the view.
    pub(super) fn of(violation: &Violation, node: &Machine) -> Option<Self> {
        let says = |text| violation.text.contains(text);
        let has_waited = violation.fact.as_ref().is_some_and(|fact| {
            let since = fact
                .date
                .saturating_sub(1000 * FIVE_MINUTES_S.unsigned_abs());
            node.delays.iter().any(|at| since <= *at)
        });
        let was_behind_until = |end| node.was_clock_behind(violation.date, end, FIVE_MINUTES_S);
        match violation.rule {
            5 if has_waited => Some(Self::WaitedBeyondTtl),
            7 if says("has removed") && was_behind_until(violation.date) => {
                Some(Self::ValueRemovedByClock)
            }
            7 if says("lacks") || says("in place of") => {
                was_behind_until(WallMs::new(u64::MAX)).then_some(Self::ViewStaleAfterCorrection)
            }
            8 if says("(period_expired)") && has_waited => Some(Self::KeyEndedWhileWaiting),
            _ => None,
        }
    }
}
