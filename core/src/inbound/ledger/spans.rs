//! Sets of sequence numbers, stored as ascending ranges that do not touch.
//!
//! The cost of a call does not depend on the length of a range.

use crate::collections::list::{Keyed, List};

/// The first and the last number of a range.
pub type Span = (u64, u64);

impl Keyed for Span {
    fn key(&self) -> u64 {
        self.1
    }
}

/// The operations of such a set. Each adds at most one range, for which the list must have room.
pub(crate) trait Spans: List<Span> {
    /// The range that contains `number`.
    #[inline]
    fn around(&self, number: u64) -> Option<Span> {
        (self.first_from(number).copied()).filter(|span| span.0 <= number)
    }

    /// Adds the numbers from `first` to `last`. A reversed range adds nothing.
    fn include(&mut self, mut first: u64, mut last: u64) {
        if first > last {
            return;
        }
        while let Some(&span) = self.first_from(first.saturating_sub(1))
            && span.0 <= last.saturating_add(1)
        {
            (first, last) = (first.min(span.0), last.max(span.1));
            self.delete(span.1);
        }
        self.add((first, last));
    }

    fn exclude(&mut self, number: u64) {
        if let Some((first, last)) = self.around(number) {
            self.delete(last);
            if first < number {
                self.add((first, number - 1));
            }
            if number < last {
                self.add((number + 1, last));
            }
        }
    }

    /// Joins the lowest ranges, with the numbers between them, so that `count` fewer remain.
    #[cfg(feature = "alloc")]
    fn merge_lowest(&mut self, count: usize) {
        let (lowest, last) = (self.spans().next(), self.spans().nth(count));
        if let Some((lowest, last)) = lowest.zip(last) {
            self.include(lowest.0, last.1);
        }
    }

    fn spans(&self) -> impl Iterator<Item = Span> + Clone {
        self.iter_from(0).copied()
    }
}

impl<L: List<Span>> Spans for L {}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::*;
    use crate::collections::list::HeapList;

    fn compare<L: List<Span>>(steps: &[(u64, u64)]) {
        let (mut set, mut model) = (L::default(), BTreeSet::new());
        for &(first, length) in steps {
            let (shared, before) = (set.clone(), Vec::from_iter(set.spans()));
            if length % 4 == 0 {
                set.exclude(first);
                model.remove(&first);
            } else {
                set.include(first, first + length - 1);
                model.extend(first..first + length);
            }
            let numbers = set.spans().flat_map(|(first, last)| first..=last);
            assert!(numbers.eq(model.iter().copied()));
            assert!(set.spans().is_sorted_by(|a, b| a.1 + 1 < b.0));
            assert_eq!(set.count(), set.spans().count());
            assert_eq!(set.around(first).is_some(), model.contains(&first));
            assert!(shared.spans().eq(before));
        }
    }

    proptest! {
        #[test]
        fn both_lists_match_a_plain_set(
            numbers in prop::sample::select(&[12_u64, 900][..]),
            steps in prop::collection::vec((0..900_u64, 0..5_u64), 0..300),
        ) {
            let steps = Vec::from_iter(steps.iter().map(|(at, length)| (at % numbers, *length)));
            compare::<HeapList<Span>>(&steps);
            compare::<heapless::Vec<Span, 300>>(&steps);
        }
    }
}
