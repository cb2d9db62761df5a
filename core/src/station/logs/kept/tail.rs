//! Caches the newest entries of a kept (persistent) log in memory, so that subscribers that keep up
//! need no read from the disk.
//!
//! `KeptLog` pushes each entry after its commit, so the numbers are consecutive and a lookup is an
//! index. The tail stays near `IDLE_BYTES` while all readers keep up, and grows up to its budget
//! for one that lags. Beyond the budget, it drops its oldest entries, but never the one just
//! pushed. That loses nothing, because a reader that misses an entry here fetches it from the
//! store.

use alloc::collections::VecDeque;

use crate::WallMs;
use crate::store::Entry;

/// The bytes that stay when every reader has them. They serve a subscriber that resumes soon.
const IDLE_BYTES: usize = 4 << 20;
/// The new bytes between two searches for the slowest reader.
const TRIM_BYTES: usize = 256 << 10;

/// The memory that an entry takes.
pub(super) fn weight(entry: &Entry) -> usize {
    entry.bytes.len() + entry.topic.len() + 192
}

#[derive(Debug, Default)]
pub(super) struct Tail {
    entries: VecDeque<Entry>,
    bytes: usize,
    budget: usize,
    /// The bytes that were added since the last trim.
    untrimmed: usize,
}

impl Tail {
    pub(super) fn new(budget: usize) -> Self {
        Self {
            budget,
            ..Self::default()
        }
    }

    pub(super) fn push(&mut self, entry: Entry) {
        self.bytes += weight(&entry);
        self.untrimmed += weight(&entry);
        self.entries.push_back(entry);
        while self.bytes > self.budget && self.entries.len() > 1 {
            self.pop();
        }
    }

    /// Frees old entries that no reader needs, so that new ones reuse their memory.
    pub(super) fn trim(&mut self, first_needed: impl FnOnce() -> Option<u64>) {
        if self.untrimmed < TRIM_BYTES {
            return;
        }
        self.untrimmed = 0;
        let needed = first_needed().unwrap_or(u64::MAX);
        while self.bytes > IDLE_BYTES && self.entries.front().is_some_and(|e| e.number < needed) {
            self.pop();
        }
    }

    pub(super) fn remove_before(&mut self, time: WallMs) {
        while self
            .entries
            .front()
            .is_some_and(|first| first.stored_at < time)
        {
            self.pop();
        }
    }

    fn pop(&mut self) {
        self.bytes -= self.entries.pop_front().map_or(0, |entry| weight(&entry));
    }

    #[inline]
    pub(super) fn get(&self, number: u64) -> Option<&Entry> {
        let index = number.checked_sub(self.entries.front()?.number)?;
        self.entries.get(usize::try_from(index).ok()?)
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first of 100 entries of 1 MiB that stays in a tail of 32 MiB.
    fn first_kept(needed: Option<u64>) -> Option<u64> {
        let (mut tail, bytes) = (Tail::new(32 << 20), alloc::vec![0; (1 << 20) - 193]);
        for number in 1..=100 {
            tail.push(Entry {
                number,
                stored_at: WallMs::new(number),
                topic: "a".into(),
                bytes: bytes.clone().into(),
            });
            tail.trim(|| needed);
        }
        (1..=100).find(|number| tail.get(*number).is_some())
    }

    #[test]
    fn the_tail_uses_its_budget_only_for_a_reader_that_lags() {
        assert_eq!(first_kept(None), Some(97));
        assert_eq!(first_kept(Some(100)), Some(97));
        assert_eq!(first_kept(Some(80)), Some(80));
        assert_eq!(first_kept(Some(1)), Some(69));
    }
}
