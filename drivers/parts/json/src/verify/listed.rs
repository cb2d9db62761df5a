//! Collects the numbers of one sequence that the publisher's *tallies* (signed manifests) list as
//! sent, so that the verifier can find the facts (messages) that no tally covers.

use std::ops::Range;

#[derive(Default)]
pub(super) struct Listed {
    /// In ascending order. None touches another, so an unbroken chain leaves one.
    ranges: Vec<Range<u64>>,
    /// A tally from before the demanded time shows that all numbers below this one are as old.
    pub(super) earlier_end: u64,
}

impl Listed {
    pub(super) fn add(&mut self, numbers: Range<u64>) {
        let from = self.ranges.partition_point(|it| it.end < numbers.start);
        let to = self.ranges.partition_point(|it| it.start <= numbers.end);
        let merged = self.ranges.drain(from..to).fold(numbers, |all, it| {
            all.start.min(it.start)..all.end.max(it.end)
        });
        self.ranges.insert(from, merged);
    }

    pub(super) fn contains(&self, seq: u64) -> bool {
        let at = self.ranges.partition_point(|it| it.end <= seq);
        self.ranges.get(at).is_some_and(|it| it.contains(&seq))
    }

    /// The number of gaps between its ranges.
    pub(super) fn gaps(&self) -> usize {
        self.ranges.len().saturating_sub(1)
    }
}
