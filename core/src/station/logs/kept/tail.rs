//! The newest entries of a kept log. Subscribers that keep up read them without the disk.

use alloc::collections::VecDeque;

use crate::WallMs;
use crate::store::Entry;

/// The memory that an entry takes.
pub(super) fn weight(entry: &Entry) -> usize {
    entry.bytes.len() + entry.topic.len() + 192
}

#[derive(Debug, Default)]
pub(super) struct Tail {
    entries: VecDeque<Entry>,
    bytes: usize,
    budget: usize,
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
        self.entries.push_back(entry);
        while self.bytes > self.budget && self.entries.len() > 1 {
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
