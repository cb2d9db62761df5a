//! A hash map from publisher and topic to a value with a stable handle.
//!
//! `Lanes` stores its lanes (reorder buffers) here, so that each incoming publication finds its
//! own. Timers and key requests refer to them by `LaneId`. Each scan continues where the last one
//! stopped, so repeated short scans visit every lane.

use alloc::vec::Vec;

use super::types::{LaneId, LaneKey};
use crate::base::rng::Rng;
use crate::collections::TableKey;
use crate::collections::arena::{Arena, Handle};
use crate::collections::hash_index::{HashIndex, MAX_SLOTS};

#[derive(Debug)]
pub(super) struct LaneMap<V> {
    entries: Arena<LaneId, (LaneKey, V)>,
    index: HashIndex,
    capacity: usize,
    /// The slot at which the next `scan` starts.
    cursor: usize,
}

impl<V> LaneMap<V> {
    pub(super) fn new(capacity: usize, rng: &mut Rng) -> Self {
        let capacity = capacity.min(MAX_SLOTS);
        Self {
            entries: Arena::default(),
            index: HashIndex::new(capacity, rng),
            capacity,
            cursor: 0,
        }
    }

    pub(super) fn has_room(&self) -> bool {
        self.entries.has_room(self.capacity)
    }

    pub(super) fn find(&self, key: &LaneKey) -> Option<(LaneId, &V)> {
        let matches = |slot| self.entries.at(slot).is_some_and(|(_, e)| e.0 == *key);
        let (id, (_, value)) = self.entries.at(self.index.find(key.prefix(), matches)?)?;
        Some((id, value))
    }

    pub(super) fn get(&self, id: LaneId) -> Option<&V> {
        self.entries.get(id).map(|(_, value)| value)
    }

    pub(super) fn get_mut(&mut self, id: LaneId) -> Option<(&LaneKey, &mut V)> {
        self.entries.get_mut(id).map(|(key, value)| (&*key, value))
    }

    /// Adds a new key. The caller has checked `has_room`.
    pub(super) fn insert(&mut self, key: LaneKey, value: V) -> LaneId {
        let id = self.entries.insert((key, value));
        let prefix = |slot| prefix_at(&self.entries, slot);
        self.index.insert(key.prefix(), id.parts().0, prefix);
        id
    }

    pub(super) fn remove(&mut self, id: LaneId) -> Option<(LaneKey, V)> {
        let (key, value) = self.entries.remove(id)?;
        let prefix = |slot| prefix_at(&self.entries, slot);
        self.index.remove(key.prefix(), id.parts().0, prefix);
        Some((key, value))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (LaneId, &LaneKey, &V)> {
        self.entries.iter().map(|(id, e)| (id, &e.0, &e.1))
    }

    /// Examines the next `budget` slots and returns the entries that `select` accepts.
    pub(super) fn scan(&mut self, budget: usize, select: impl Fn(&V) -> bool) -> Vec<LaneId> {
        let (start, slots) = (self.cursor, self.entries.slots());
        let end = start + budget.min(slots);
        self.cursor = end.checked_rem(slots).unwrap_or(0);
        (start..end)
            .filter_map(|slot| self.entries.at((slot % slots) as u32))
            .filter_map(|(id, (_, value))| select(value).then_some(id))
            .collect()
    }

    /// Examines `budget` slots at a time, until an entry among them has an `age`. Returns the one
    /// with the lowest.
    pub(super) fn scan_oldest<A: Ord>(
        &mut self,
        budget: usize,
        age: impl Fn(&V) -> Option<A>,
    ) -> Option<LaneId> {
        (0..self.entries.slots().div_ceil(budget)).find_map(|_| {
            let found = self.scan(budget, |value| age(value).is_some()).into_iter();
            found.min_by_key(|id| self.get(*id).map(&age))
        })
    }

    pub(super) fn memory(&self) -> usize {
        self.entries.memory() + self.index.memory()
    }
}

fn prefix_at<V>(entries: &Arena<LaneId, (LaneKey, V)>, slot: u32) -> [u64; 2] {
    entries.at(slot).map_or([0; 2], |(_, e)| e.0.prefix())
}
