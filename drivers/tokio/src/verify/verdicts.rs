//! Restores the order of signature checks that finish on different threads, so that the core gets
//! their results in the order in which it asked.
//!
//! Without this, later facts would overflow the core's reorder buffer while one thread is
//! descheduled.

use std::collections::VecDeque;

/// Outstanding checks, oldest first.
pub(super) struct Verdicts<T> {
    /// The number of the oldest check.
    first: u64,
    checks: VecDeque<(T, Option<bool>)>,
}

impl<T> Verdicts<T> {
    pub(super) fn new() -> Self {
        Self {
            first: 0,
            checks: VecDeque::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.checks.len()
    }

    /// Adds a check and returns its number.
    pub(super) fn expect(&mut self, check: T) -> u64 {
        self.checks.push_back((check, None));
        self.first + self.len() as u64 - 1
    }

    /// Records the verdict on a check, unless that has been removed.
    pub(super) fn insert(&mut self, number: u64, valid: bool) {
        if let Some(index) = number.checked_sub(self.first) {
            self.checks[index as usize].1 = Some(valid);
        }
    }

    /// Removes the oldest check if it has a verdict, or if `decide` gives one.
    pub(super) fn pop(&mut self, decide: impl Fn(&T) -> Option<bool>) -> Option<(T, bool)> {
        let (check, verdict) = self.checks.front()?;
        let valid = verdict.or_else(|| decide(check))?;
        self.first += 1;
        Some((self.checks.pop_front()?.0, valid))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_verdict_on_a_decided_check_changes_no_other() {
        let mut verdicts = Verdicts::new();
        let [a, _] = ['a', 'b'].map(|check| verdicts.expect(check));
        assert_eq!(verdicts.pop(|_| Some(true)), Some(('a', true)));
        verdicts.insert(a, true);
        assert_eq!(verdicts.pop(|_| None), None);
    }

    #[test]
    fn a_verdict_waits_for_all_earlier_ones() {
        let mut verdicts = Verdicts::new();
        for _ in 0..2 {
            let [a, b] = ['a', 'b'].map(|check| verdicts.expect(check));
            verdicts.insert(b, false);
            assert_eq!(verdicts.pop(|_| None), None);
            verdicts.insert(a, true);
            let popped = [(); 3].map(|()| verdicts.pop(|_| None));
            assert_eq!(popped, [Some(('a', true)), Some(('b', false)), None]);
        }
    }
}
