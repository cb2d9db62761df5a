//! Tells whether the position from which a subscriber resumes still means the same entry of a kept
//! (persistent) log.
//!
//! A log can lose its newest entries, for example when an operator restores a backup, and then
//! gives their numbers to other entries. So each start of the station draws a random *run id* for
//! the entries that it stores, and a position has both an id and a number. `RunIds` lists the first
//! number of each id, and is stored with the log.
//!
//! A position in a lost part lies beyond the range of its id, or has an unknown id. Its resume
//! therefore gives a gap (a notice of possible loss), however far the log has grown since. So does
//! a position whose id was forgotten, because the retention has removed its entries or the list has
//! exceeded `MAX_IDS`.

use alloc::vec::Vec;

use crate::RunId;
use crate::wire::Position;

/// The most ids that are remembered. Positions of older ones give a gap.
const MAX_IDS: usize = 1024;

#[derive(Debug)]
pub(super) struct RunIds {
    /// The ids in order, each with its first number. The last one is the current id.
    all: Vec<(u64, RunId)>,
    current: RunId,
}

impl RunIds {
    /// `id` stands for the empty log, and `current` for the entries after `last`.
    pub(super) fn new(stored: &[(u64, RunId)], id: RunId, last: u64, current: RunId) -> Self {
        let used = stored.iter().copied().filter(|(first, _)| *first <= last);
        let mut all: Vec<_> = used.collect();
        if all.is_empty() {
            all.push((0, id));
        }
        all.push((last + 1, current));
        all.drain(..all.len().saturating_sub(MAX_IDS));
        Self { all, current }
    }

    pub(super) fn current(&self) -> RunId {
        self.current
    }

    /// The id of the entry with this number.
    #[inline]
    pub(super) fn of(&self, number: u64) -> RunId {
        let later = self.all.partition_point(|(first, _)| *first <= number);
        let found = self.all.get(later.saturating_sub(1));
        found.map_or(self.current, |(_, id)| *id)
    }

    /// The greatest offset up to which this log equals the one that `position` belongs to. `None`
    /// if the log knows nothing of that id.
    pub(super) fn shared_until(&self, position: Position, last: u64) -> Option<u64> {
        let index = self.all.iter().position(|(_, id)| *id == position.run)?;
        let end = self.all.get(index + 1).map_or(last, |(next, _)| next - 1);
        Some(position.offset.min(end))
    }

    /// Whether the log has lost the entry of a position that it once gave out. A position before
    /// all known ids proves nothing, because its id may be forgotten.
    pub(super) fn has_lost(&self, position: Position, last: u64) -> bool {
        match self.shared_until(position, last) {
            Some(shared) => shared < position.offset,
            None => self.all.first().is_some_and(|id| id.0 <= position.offset),
        }
    }

    /// Forgets the ids that ended before the entry `removed`, and returns the others.
    pub(super) fn retain(&mut self, removed: u64) -> Vec<(u64, RunId)> {
        let later = self.all.partition_point(|(first, _)| *first <= removed);
        self.all.drain(..later.saturating_sub(1));
        self.all.clone()
    }

    pub(super) fn memory(&self) -> usize {
        self.all.capacity() * size_of::<(u64, RunId)>()
    }
}
