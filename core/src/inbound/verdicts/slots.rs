//! The storage of the `VerdictCache`, which remembers whether a subscriber accepts each publisher.
//!
//! Its slots are also linked into FIFO lists, so that the cache finds its oldest entries without a
//! search or an allocation.

use super::Entry;
use crate::collections::TableKey;
use crate::collections::cache::{Cache, CacheSlot, Links};

/// The end of a list.
const NONE: u32 = u32::MAX;

/// One slot of a [`VerdictCache`](super::VerdictCache).
#[derive(Clone, Copy, Debug)]
pub struct VerdictSlot<K> {
    links: Links,
    /// The previous and next slot in each of two lists.
    neighbours: [[u32; 2]; 2],
    pub(super) key: Option<K>,
    pub(super) entry: Entry,
}

impl<K> VerdictSlot<K> {
    /// An empty slot.
    pub const EMPTY: Self = Self {
        links: Links::EMPTY,
        neighbours: [[NONE; 2]; 2],
        key: None,
        entry: Entry::NEW,
    };
}

impl<K: TableKey + Copy> CacheSlot for VerdictSlot<K> {
    type Key = K;

    fn key(&self) -> Option<K> {
        self.key
    }

    fn vacate(&mut self) {
        (self.key, self.entry) = (None, Entry::NEW);
    }

    fn links(&self) -> &Links {
        &self.links
    }

    fn links_mut(&mut self) -> &mut Links {
        &mut self.links
    }
}

impl<K> Default for VerdictSlot<K> {
    fn default() -> Self {
        Self::EMPTY
    }
}

/// A list of slots, oldest first. A slot is in at most one list of each kind.
#[derive(Debug)]
pub(super) struct List {
    /// The index of this list's pair in `VerdictSlot::neighbours`.
    kind: usize,
    first: u32,
    last: u32,
    len: usize,
}

impl List {
    pub(super) const fn new(kind: usize) -> Self {
        Self {
            kind,
            first: NONE,
            last: NONE,
            len: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn first(&self) -> Option<u32> {
        (self.first != NONE).then_some(self.first)
    }
}

const BEFORE: usize = 0;
const AFTER: usize = 1;

pub(super) type Slots<K, S> = Cache<VerdictSlot<K>, S>;

impl<K, S: AsRef<[VerdictSlot<K>]> + AsMut<[VerdictSlot<K>]>> Slots<K, S> {
    /// Appends a slot to `list`.
    pub(super) fn attach(&mut self, list: &mut List, at: u32) {
        let last = core::mem::replace(&mut list.last, at);
        self[at].neighbours[list.kind] = [last, NONE];
        match last {
            NONE => list.first = at,
            _ => self[last].neighbours[list.kind][AFTER] = at,
        }
        list.len += 1;
    }

    /// Removes a slot from `list`.
    pub(super) fn detach(&mut self, list: &mut List, at: u32) {
        let [before, after] = self[at].neighbours[list.kind];
        match before {
            NONE => list.first = after,
            _ => self[before].neighbours[list.kind][AFTER] = after,
        }
        match after {
            NONE => list.last = before,
            _ => self[after].neighbours[list.kind][BEFORE] = before,
        }
        list.len -= 1;
    }

    /// The entries of `list`, oldest first.
    pub(super) fn walk(&self, list: &List) -> impl Iterator<Item = (u32, &Entry)> {
        let next = |at: &u32| Some(self[*at].neighbours[list.kind][AFTER]).filter(|at| *at != NONE);
        core::iter::successors(list.first(), next).map(|at| (at, &self[at].entry))
    }
}
