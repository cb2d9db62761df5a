//! A set of numbers that is stored as a fixed number of inclusive ranges.
//!
//! Sequence numbers mostly come in consecutive runs, so a few ranges can describe many of them
//! without an allocator.

/// At most `N` disjoint inclusive ranges above a floor.
///
/// On overflow the set forgets its lowest range and raises the floor. Membership below the floor is
/// unknown. The cost of a call does not depend on the length of a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RangeSet<const N: usize> {
    ranges: [(u64, u64); N],
    len: usize,
    floor: u64,
}

impl<const N: usize> Default for RangeSet<N> {
    fn default() -> Self {
        Self::new(0)
    }
}

impl<const N: usize> RangeSet<N> {
    /// Creates an empty set with this floor.
    pub const fn new(floor: u64) -> Self {
        Self {
            ranges: [(0, 0); N],
            len: 0,
            floor,
        }
    }

    /// The lowest number whose membership is known.
    pub const fn floor(&self) -> u64 {
        self.floor
    }

    /// How many ranges are kept, at most `N`.
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether the set is empty.
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The ranges, lowest first, disjoint and not touching.
    pub fn as_slice(&self) -> &[(u64, u64)] {
        &self.ranges[..self.len]
    }

    /// Whether `number` is in the set. Always `false` below the floor.
    pub fn contains(&self, number: u64) -> bool {
        self.find(number).is_ok()
    }

    /// Adds `first..=last` and merges it with adjacent ranges. Ignores numbers below the floor and
    /// reversed ranges.
    pub fn insert(&mut self, first: u64, last: u64) {
        let (mut first, mut last) = (first.max(self.floor), last);
        if first > last {
            return;
        }
        let from = self
            .as_slice()
            .partition_point(|r| r.1 < first.saturating_sub(1));
        let to = self
            .as_slice()
            .partition_point(|r| r.0 <= last.saturating_add(1));
        if from < to {
            first = first.min(self.ranges[from].0);
            last = last.max(self.ranges[to - 1].1);
        }
        self.replace(from, to, &[(first, last)]);
    }

    /// Removes `number` and returns whether it was present. Splitting a range can overflow the set.
    pub fn remove(&mut self, number: u64) -> bool {
        let Ok(at) = self.find(number) else {
            return false;
        };
        let (first, last) = self.ranges[at];
        match (first < number, number < last) {
            (false, false) => self.replace(at, at + 1, &[]),
            (true, false) => self.replace(at, at + 1, &[(first, number - 1)]),
            (false, true) => self.replace(at, at + 1, &[(number + 1, last)]),
            (true, true) => self.replace(at, at + 1, &[(first, number - 1), (number + 1, last)]),
        }
        true
    }

    /// Whether removing `number` would overflow the set, so that it forgets its lowest range.
    pub fn costs_one(&self, number: u64) -> bool {
        let splits = |at: usize| self.ranges[at].0 < number && number < self.ranges[at].1;
        self.len == N && self.find(number).is_ok_and(splits)
    }

    fn find(&self, number: u64) -> Result<usize, usize> {
        self.as_slice().binary_search_by(|&(first, last)| {
            if last < number {
                core::cmp::Ordering::Less
            } else if first > number {
                core::cmp::Ordering::Greater
            } else {
                core::cmp::Ordering::Equal
            }
        })
    }

    /// Replaces the ranges `from..to` by at most two others.
    fn replace(&mut self, mut from: usize, mut to: usize, mut with: &[(u64, u64)]) {
        while self.len - (to - from) + with.len() > N {
            // Forget the lowest range. It is either before the replaced part or the first of
            // `with`.
            if from > 0 {
                self.floor = self.ranges[0].1.saturating_add(1);
                self.ranges.copy_within(1..self.len, 0);
                self.len -= 1;
                from -= 1;
                to -= 1;
            } else {
                let [(_, last), rest @ ..] = with else {
                    return;
                };
                self.floor = last.saturating_add(1);
                with = rest;
            }
        }
        self.ranges.copy_within(to..self.len, from + with.len());
        self.ranges[from..from + with.len()].copy_from_slice(with);
        self.len = self.len - (to - from) + with.len();
    }
}

#[cfg(test)]
mod tests;
