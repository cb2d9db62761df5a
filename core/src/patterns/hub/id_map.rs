//! A map for the message ids of an in-process topic. They are inserted in ascending order, so a
//! sorted queue can stand in for a tree or a hash table.
//!
//! A `Group` keeps its leases (the messages that workers have yet to acknowledge) in one, and the
//! `Tracker` its open receipts (the outcomes that publishers wait for) and their deadlines. The map
//! has no size limit, so they enforce `max_unacked` and `max_in_flight` themselves.

use alloc::collections::VecDeque;

/// A sorted queue with tombstones. A lookup takes constant time for the oldest id and for those
/// that follow it without a gap, and uses binary search otherwise.
pub(super) struct IdMap<V> {
    /// The first slot is never a tombstone.
    slots: VecDeque<(u64, Option<V>)>,
    len: usize,
}

impl<V> IdMap<V> {
    pub(super) const fn new() -> Self {
        Self {
            slots: VecDeque::new(),
            len: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn push(&mut self, id: u64, value: V) {
        debug_assert!(self.slots.back().is_none_or(|(last, _)| *last < id));
        self.slots.push_back((id, Some(value)));
        self.len += 1;
    }

    pub(super) fn get(&self, id: u64) -> Option<&V> {
        self.slots[self.index(id)?].1.as_ref()
    }

    pub(super) fn get_mut(&mut self, id: u64) -> Option<&mut V> {
        self.slot(id)?.as_mut()
    }

    pub(super) fn remove(&mut self, id: u64) -> Option<V> {
        let value = self.slot(id)?.take()?;
        self.len -= 1;
        while self.slots.pop_front_if(|slot| slot.1.is_none()).is_some() {}
        if self.slots.len() > 2 * self.len {
            self.slots.retain(|slot| slot.1.is_some());
        }
        Some(value)
    }

    pub(super) fn first(&self) -> Option<(u64, &V)> {
        self.iter().next()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &V)> {
        self.slots
            .iter()
            .filter_map(|(id, value)| Some((*id, value.as_ref()?)))
    }

    fn slot(&mut self, id: u64) -> Option<&mut Option<V>> {
        let index = self.index(id)?;
        Some(&mut self.slots[index].1)
    }

    fn index(&self, id: u64) -> Option<usize> {
        let guess = id.checked_sub(self.slots.front()?.0)? as usize;
        match self.slots.get(guess) {
            Some(slot) if slot.0 == id => Some(guess),
            _ => self.slots.binary_search_by_key(&id, |slot| slot.0).ok(),
        }
    }
}
