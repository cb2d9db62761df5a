//! Restores the order of checks that finish on different threads.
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

    /// Records the verdict on an outstanding check.
    pub(super) fn insert(&mut self, number: u64, valid: bool) {
        self.checks[(number - self.first) as usize].1 = Some(valid);
    }

    /// Removes the oldest check if it has a verdict.
    pub(super) fn pop(&mut self) -> Option<(T, bool)> {
        let valid = self.checks.front()?.1?;
        self.first += 1;
        Some((self.checks.pop_front()?.0, valid))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verdict_waits_for_all_earlier_ones() {
        let mut verdicts = Verdicts::new();
        for _ in 0..2 {
            let [a, b] = ['a', 'b'].map(|check| verdicts.expect(check));
            verdicts.insert(b, false);
            assert_eq!(verdicts.pop(), None);
            verdicts.insert(a, true);
            let popped = [(); 3].map(|()| verdicts.pop());
            assert_eq!(popped, [Some(('a', true)), Some(('b', false)), None]);
        }
    }
}
