//! Finds a connection by its id, in a time that does not depend on the number of connections.
//!
//! Ids never repeat, so they cannot be the indexes of slots.

use super::ConnectionId;
use crate::base::rng::Rng;
use crate::collections::HashIndex;
use crate::collections::arena::{Arena, inner_handle};
use crate::collections::hash_index::MAX_SLOTS;

inner_handle!(Slot);

#[derive(Debug)]
pub(super) struct Table<T> {
    slots: Arena<Slot, (ConnectionId, T)>,
    index: HashIndex,
}

impl<T> Table<T> {
    pub(super) fn new(rng: &mut Rng) -> Self {
        Self {
            slots: Arena::default(),
            index: HashIndex::new(MAX_SLOTS, rng),
        }
    }

    /// Adds a value under a new id.
    pub(super) fn insert(&mut self, id: ConnectionId, value: T) {
        let slot = self.slots.insert((id, value));
        (self.index).insert(key(id), slot.index, |index| key_at(&self.slots, index));
    }

    pub(super) fn get(&self, id: ConnectionId) -> Option<&T> {
        Some(&self.slots.get(self.find(id)?)?.1)
    }

    pub(super) fn get_mut(&mut self, id: ConnectionId) -> Option<&mut T> {
        Some(&mut self.slots.get_mut(self.find(id)?)?.1)
    }

    pub(super) fn remove(&mut self, id: ConnectionId) -> Option<T> {
        let slot = self.find(id)?;
        let (_, value) = self.slots.remove(slot)?;
        (self.index).remove(key(id), slot.index, |index| key_at(&self.slots, index));
        Some(value)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slots.len() == 0
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &(ConnectionId, T)> {
        self.slots.iter().map(|(_, entry)| entry)
    }

    fn find(&self, id: ConnectionId) -> Option<Slot> {
        let is_it = |index| key_at(&self.slots, index) == key(id);
        Some(self.slots.at(self.index.find(key(id), is_it)?)?.0)
    }
}

fn key(id: ConnectionId) -> [u64; 2] {
    [id.0, 0]
}

/// An empty slot has a key that no id has.
fn key_at<T>(slots: &Arena<Slot, (ConnectionId, T)>, index: u32) -> [u64; 2] {
    slots.at(index).map_or([0, 1], |(_, (id, _))| key(*id))
}
