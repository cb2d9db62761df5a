//! Remembers which messages (*facts*) a subscription to stored history has reported as missing, so
//! that it still delivers them if they arrive late, instead of dropping them as copies.
//!
//! The backlog of another station (server) can bring such a fact much later, even after the program
//! has restarted. The reorder buffer of a publisher and topic remembers only 16 ranges of missing
//! sequence numbers, so this table keeps them too. Each range is a *hole*: a `Skipped` notice adds
//! it, and the late facts fill it. The subscriber looks up each incoming fact here.
//!
//! At `MAX_HOLES`, old holes merge. A fact between them can then arrive twice, but no missing one
//! is taken for a copy. Beyond `MAX_SEQUENCES`, the oldest sequences keep only the ranges that
//! their reorder buffers hold.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use super::types::Sequence;
use crate::NodeId;
use crate::api::delivery::Delivery;
use crate::api::notice::{Item, Notice};
use crate::collections::btree::{BTreeMap, TreeMap};
use crate::wire::LanePosition;

/// The most holes of one subscription.
pub(super) const MAX_HOLES: usize = 16_384;
/// The most sequences with holes. The others have only the ranges that their lanes hold.
const MAX_SEQUENCES: usize = 8192;

/// Ascending inclusive ranges that do not touch. A clone shares them until either changes.
#[derive(Clone, Debug, Default)]
pub(super) enum Ranges {
    #[default]
    Empty,
    /// Most sets have one range: the numbers before the reader joined.
    One((u64, u64)),
    Many(Arc<Vec<(u64, u64)>>),
}

impl Ranges {
    /// Copies ranges that ascend and do not touch.
    pub(super) fn of(ranges: &[(u64, u64)]) -> Self {
        match ranges {
            [] => Self::Empty,
            [range] => Self::One(*range),
            _ => Self::Many(Arc::new(ranges.to_vec())),
        }
    }

    #[inline]
    pub(super) fn as_slice(&self) -> &[(u64, u64)] {
        match self {
            Self::Empty => &[],
            Self::One(range) => core::slice::from_ref(range),
            Self::Many(ranges) => ranges,
        }
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.as_slice().len()
    }

    pub(super) fn insert(&mut self, first: u64, last: u64) {
        let ranges = self.as_slice();
        let from = ranges.partition_point(|range| range.1 < first.saturating_sub(1));
        let to = ranges.partition_point(|range| range.0 <= last.saturating_add(1));
        let touched = ranges[from..to].iter();
        let merged = touched.fold((first, last), |all, one| {
            (all.0.min(one.0), all.1.max(one.1))
        });
        self.replace(from..to, &[merged]);
    }

    pub(super) fn remove(&mut self, number: u64) {
        if let Some(at) = find(self.as_slice(), number) {
            let (first, last) = self.as_slice()[at];
            let below = (first < number).then(|| (first, number - 1));
            let above = (number < last).then(|| (number + 1, last));
            self.replace(at..at + 1, &[below.as_slice(), above.as_slice()].concat());
        }
    }

    /// Removes and returns the first range, if it starts at or below `number`.
    pub(super) fn take_first_up_to(&mut self, number: u64) -> Option<(u64, u64)> {
        let first = *self.as_slice().first().filter(|first| first.0 <= number)?;
        self.replace(0..1, &[]);
        Some(first)
    }

    fn replace(&mut self, old: Range<usize>, new: &[(u64, u64)]) {
        match self {
            Self::Many(ranges) if ranges.len() - old.len() > 1 => {
                Arc::make_mut(ranges).splice(old, new.iter().copied());
            }
            _ => {
                let ranges = self.as_slice();
                *self = Self::of(&[&ranges[..old.start], new, &ranges[old.end..]].concat());
            }
        }
    }

    pub(super) fn memory(&self) -> usize {
        match self {
            Self::Empty | Self::One(_) => 0,
            Self::Many(ranges) => (ranges.capacity() + 3) * size_of::<(u64, u64)>(),
        }
    }
}

/// The index of the range that contains a number.
pub(super) fn find(ranges: &[(u64, u64)], number: u64) -> Option<usize> {
    let at = ranges.partition_point(|range| range.1 < number);
    ranges.get(at).filter(|range| range.0 <= number).map(|_| at)
}

/// Merges the lowest ranges of the first sets, until `total` is a quarter below the limit. Returns
/// the new total.
#[cold]
pub(super) fn merge<'a>(
    sets: impl Iterator<Item = &'a mut Ranges>,
    mut total: usize,
    limit: usize,
) -> usize {
    for set in sets {
        let excess = total.saturating_sub(limit / 4 * 3);
        let count = excess.min(set.len().saturating_sub(1));
        if count > 0 {
            set.insert(set.as_slice()[0].0, set.as_slice()[count].1);
            total -= count;
        }
    }
    total
}

#[derive(Debug, Default)]
pub(super) struct Holes {
    /// The holes of each topic. The oldest epoch comes first.
    epochs: TreeMap<(u64, NodeId), BTreeMap<Box<str>, Ranges>>,
    sequences: usize,
    len: usize,
}

impl Holes {
    pub(super) fn new(earlier: &[LanePosition]) -> Self {
        let mut holes = Self::default();
        // Each sequence of a fleet may have one range, which must not displace the larger sets.
        let open = earlier.iter().filter(|lane| !lane.untold.is_empty());
        let all_fit = open.clone().count() <= MAX_SEQUENCES;
        for lane in open.filter(|lane| all_fit || lane.untold.len() > 1) {
            for &(first, last) in &lane.untold {
                let sequence = (lane.publisher, &*lane.topic, lane.epoch);
                holes.change(sequence, |ranges| ranges.insert(first, last));
            }
        }
        holes
    }

    pub(super) fn of(&self, (publisher, topic, epoch): Sequence<'_>) -> Option<&Ranges> {
        self.epochs.get(&(epoch, publisher))?.get(topic)
    }

    fn has(&self, sequence: Sequence<'_>, seq: u64) -> bool {
        self.of(sequence)
            .is_some_and(|holes| find(holes.as_slice(), seq).is_some())
    }

    #[inline]
    pub(super) fn contains(&self, fact: &Delivery) -> bool {
        self.len > 0 && sequence_of(fact).is_some_and(|sequence| self.has(sequence, fact.seq()))
    }

    pub(super) fn remove(&mut self, fact: &Delivery) {
        if let Some(sequence) = sequence_of(fact) {
            self.fill(sequence, fact.seq());
        }
    }

    fn fill(&mut self, sequence: Sequence<'_>, seq: u64) {
        if self.has(sequence, seq) {
            self.change(sequence, |ranges| ranges.remove(seq));
        }
    }

    /// Follows an item that leaves its lane.
    #[inline]
    pub(super) fn handle_item(&mut self, item: &Item) {
        match item {
            Item::Fact(fact) if fact.late() => self.remove(fact),
            Item::Fact(_) => {}
            Item::Notice(notice) => match &**notice {
                Notice::Skipped { of, first, last } => {
                    let sequence = (of.publisher, &*of.topic, of.epoch);
                    self.change(sequence, |ranges| ranges.insert(*first, *last));
                }
                Notice::Unopened { of, seq, .. } => {
                    self.fill((of.publisher, &of.topic, of.epoch), *seq)
                }
                _ => {}
            },
        }
    }

    fn change(
        &mut self,
        (publisher, topic, epoch): Sequence<'_>,
        change: impl FnOnce(&mut Ranges),
    ) {
        let topics = self.epochs.entry((epoch, publisher)).or_default();
        let mut ranges = topics.remove(topic).unwrap_or_default();
        let before = ranges.len();
        change(&mut ranges);
        self.len = self.len + ranges.len() - before;
        self.sequences = self.sequences + ranges.len().min(1) - before.min(1);
        if ranges.len() > 0 {
            topics.insert(topic.into(), ranges);
        } else if topics.is_empty() {
            self.epochs.remove(&(epoch, publisher));
        }
        if self.sequences > MAX_SEQUENCES {
            self.forget_oldest();
        }
        if self.len > MAX_HOLES {
            let sets = self.epochs.values_mut().flat_map(BTreeMap::values_mut);
            self.len = merge(sets, self.len, MAX_HOLES);
        }
    }

    /// Leaves a sequence of the oldest epoch to its lane.
    #[cold]
    fn forget_oldest(&mut self) {
        if let Some(mut oldest) = self.epochs.first_entry()
            && let Some((_, ranges)) = oldest.get_mut().pop_first()
        {
            (self.len, self.sequences) = (self.len - ranges.len(), self.sequences - 1);
            if oldest.get().is_empty() {
                oldest.remove();
            }
        }
    }

    pub(super) fn memory(&self) -> usize {
        let all = self.epochs.values().flatten();
        all.map(|(topic, ranges)| 512 + topic.len() + ranges.memory())
            .sum()
    }
}

fn sequence_of(fact: &Delivery) -> Option<Sequence<'_>> {
    let epoch = fact.epoch().filter(|_| !fact.anycast())?;
    Some((fact.publisher(), fact.topic(), epoch))
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn ranges_match_a_plain_set(steps in prop::collection::vec((1u64..60, 0u64..5), 0..80)) {
            let (mut ranges, mut model) = (Ranges::default(), BTreeSet::new());
            for (first, length) in steps {
                let (shared, before) = (ranges.clone(), ranges.as_slice().to_vec());
                if length % 4 == 0 {
                    ranges.remove(first);
                    model.remove(&first);
                } else {
                    ranges.insert(first, first + length - 1);
                    model.extend(first..first + length);
                }
                let numbers = ranges.as_slice().iter().flat_map(|(first, last)| *first..=*last);
                prop_assert!(numbers.eq(model.iter().copied()));
                prop_assert!(ranges.as_slice().is_sorted_by(|a, b| a.1 + 1 < b.0));
                prop_assert_eq!(shared.as_slice(), before);
            }
        }
    }

    #[test]
    fn at_the_limit_the_oldest_holes_merge_and_none_closes() {
        let (mut holes, publisher) = (Holes::default(), NodeId::new([1; 32]));
        let numbers = || (1..=10_000).map(|hole| 2 * hole);
        for epoch in [7, 8] {
            for seq in numbers() {
                holes.change((publisher, "a", epoch), |ranges| ranges.insert(seq, seq));
            }
        }
        assert!(holes.len <= MAX_HOLES);
        let is_open = |epoch, seq| holes.has((publisher, "a", epoch), seq);
        assert!(numbers().all(|seq| is_open(7, seq) && is_open(8, seq)));
        assert!(is_open(7, 3) && !is_open(7, 19_999) && !is_open(8, 3));
    }
}
