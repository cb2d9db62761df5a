//! The sequence numbers of one publisher on one topic that `tidings sub` has neither received nor
//! seen reported as lost. It tracks them to detect a silent loss.
//!
//! The audit of `sub` inserts a range when the stream jumps over it, and removes the numbers that
//! are accounted for later. The rest enters its count of silent losses. A range beyond `MAX_RANGES`
//! is only counted, and its numbers cannot be removed. The count can thus be too high, but never
//! too low.

use std::collections::BTreeMap;

/// The most ranges that are stored. Numbers of further ranges are counted and stay missing.
const MAX_RANGES: usize = 512;

/// A set of numbers.
#[derive(Debug, Default)]
pub(crate) struct MissingNumbers {
    /// Disjoint inclusive ranges, as first number to last number.
    ranges: BTreeMap<u64, u64>,
    /// How many numbers were in ranges that did not fit.
    overflow: u64,
}

impl MissingNumbers {
    /// Adds a range that overlaps no stored range. The range is empty if `first > last`.
    pub(crate) fn insert(&mut self, first: u64, last: u64) {
        if first > last {
            return;
        }
        if self.ranges.len() < MAX_RANGES {
            self.ranges.insert(first, last);
        } else {
            self.overflow = self.overflow.saturating_add(last - first + 1);
        }
    }

    /// Removes the numbers `first..=last`.
    pub(crate) fn remove(&mut self, first: u64, last: u64) {
        if first > last {
            return;
        }
        let before = self.ranges.range(..first).next_back();
        let from = before.map_or(first, |(from, _)| *from);
        let touched = self.ranges.range(from..=last);
        let touched = touched.map(|(from, to)| (*from, *to));
        let touched: Vec<(u64, u64)> = touched.filter(|(_, to)| *to >= first).collect();
        for (from, to) in touched {
            self.ranges.remove(&from);
            if from < first {
                self.insert(from, first - 1);
            }
            if last < to {
                self.insert(last + 1, to);
            }
        }
    }

    /// Whether a stored range has the number.
    pub(crate) fn contains(&self, number: u64) -> bool {
        let before = self.ranges.range(..=number).next_back();
        before.is_some_and(|(_, last)| number <= *last)
    }

    /// The size of the set.
    pub(crate) fn count(&self) -> u64 {
        let ranges = self.ranges.iter().map(|(first, last)| last - first + 1);
        ranges.fold(self.overflow, u64::saturating_add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removal_matches_a_plain_set() {
        for first in 0..=12 {
            for last in first..=12 {
                let mut holes = MissingNumbers::default();
                let mut model: std::collections::BTreeSet<u64> = (3..=5).chain(8..=10).collect();
                holes.insert(3, 5);
                holes.insert(8, 10);
                holes.remove(first, last);
                model.retain(|n| !(first..=last).contains(n));
                let kept = holes.ranges.iter();
                let kept: Vec<u64> = kept.flat_map(|(first, last)| *first..=*last).collect();
                assert_eq!(kept, model.into_iter().collect::<Vec<_>>());
            }
        }
    }

    #[test]
    fn ranges_beyond_the_limit_stay_missing() {
        let mut holes = MissingNumbers::default();
        for n in 0..MAX_RANGES as u64 + 5 {
            holes.insert(2 * n, 2 * n);
        }
        holes.remove(0, u64::MAX);
        assert_eq!(holes.count(), 5);
        holes.insert(7, 6);
        assert_eq!(holes.count(), 5);
    }
}
