//! Which beginnings of sequences each `lagged` of a reader has replaced.
//!
//! A forgotten sequence may repeat only after `resynced` or its number 1. A full queue can evict
//! either, so the journal names them as they enter it, and a `lagged` excuses no other repeat.

use alloc::vec::Vec;

use crate::journal::{Beginning, Seen};

#[derive(Clone, Debug, Default)]
pub(super) struct Beginnings {
    /// Those that are neither returned nor replaced, each with its place in the queue.
    queued: Vec<(u64, Beginning)>,
    /// One list for each `lagged`.
    replaced: Vec<Vec<Beginning>>,
}

impl Beginnings {
    pub(super) fn add(&mut self, place: u64, beginning: Beginning) {
        self.queued.push((place, beginning));
    }

    /// Learns that the client has returned `item`, and so has passed everything before it.
    pub(super) fn remove(&mut self, item: &Seen) {
        let returned = Beginning::of(item);
        let is_returned = |(_, it): &(u64, Beginning)| Some(it) == returned.as_ref();
        if returned.is_some()
            && let Some(index) = self.queued.iter().position(is_returned)
        {
            self.queued.drain(..=index);
        }
    }

    /// Learns that the next `lagged` replaces those before the place `end`.
    pub(super) fn evict(&mut self, end: u64) {
        let count = self.queued.partition_point(|(place, _)| *place < end);
        let evicted = self.queued.drain(..count).map(|(_, it)| it);
        self.replaced.push(evicted.collect());
    }

    /// What each `lagged` has replaced, oldest first.
    pub(super) fn replaced(&self) -> core::slice::Iter<'_, Vec<Beginning>> {
        self.replaced.iter()
    }
}
