//! A deprecated bounded hash table. Use [`collections`](crate::collections) or a general map
//! instead.
//!
//! The table uses Robin Hood probing with a keyed hash. Removal shifts entries back, so it leaves
//! no tombstones.

#![allow(deprecated, reason = "this module defines the deprecated items")]

use core::fmt;

use crate::base::rng::Rng;
pub use crate::collections::TableKey;
use crate::collections::key::KeyedHash;
#[cfg(feature = "alloc")]
pub use crate::compat::deprecated::table::*;

/// One slot of a table's storage.
#[deprecated(note = "use `collections::HashIndex` or a general-purpose map")]
pub type Slot<K, V> = Option<(K, V)>;

/// A table on the heap.
#[cfg(feature = "alloc")]
#[deprecated(note = "use `collections::HashIndex` or a general-purpose map")]
pub type HeapTable<K, V> = Table<K, V, alloc::vec::Vec<Slot<K, V>>>;

/// The table is full. Contains the rejected entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[deprecated(note = "use `collections::HashIndex` or a general-purpose map")]
pub struct Full<T>(pub T);

impl<T> fmt::Display for Full<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the table is full")
    }
}

impl<T: fmt::Debug> core::error::Error for Full<T> {}

/// A hash table with an exact capacity.
#[derive(Debug)]
#[deprecated(note = "use `collections::HashIndex` or a general-purpose map")]
pub struct Table<K, V, S> {
    slots: S,
    hash: KeyedHash,
    len: usize,
    capacity: usize,
    /// Swaps in storage of another length. `None` for fixed storage.
    replace: Option<fn(&mut S, usize) -> S>,
    entry: core::marker::PhantomData<fn() -> (K, V)>,
}

#[cfg(feature = "alloc")]
impl<K: TableKey, V> HeapTable<K, V> {
    /// Creates a table for at most `capacity` entries. Storage doubles when five eighths are used
    /// and halves at a quarter. Each resize moves all entries.
    pub fn with_capacity(capacity: usize, rng: &mut Rng) -> Self {
        let mut table = Self::build(alloc::vec::Vec::new(), capacity, rng);
        table.replace = Some(|slots, len| {
            let mut fresh = alloc::vec::Vec::new();
            fresh.reserve_exact(len);
            fresh.resize_with(len, || None);
            core::mem::replace(slots, fresh)
        });
        table
    }
}

impl<K: TableKey, V, S: AsRef<[Slot<K, V>]> + AsMut<[Slot<K, V>]>> Table<K, V, S> {
    /// Creates a table for at most `capacity` entries, and at most one per slot. The slots must be
    /// empty. For good speed, provide 1.5 slots per entry.
    pub fn new(slots: S, capacity: usize, rng: &mut Rng) -> Self {
        let capacity = capacity.min(slots.as_ref().len());
        Self::build(slots, capacity, rng)
    }

    fn build(slots: S, capacity: usize, rng: &mut Rng) -> Self {
        Self {
            slots,
            hash: KeyedHash::new(rng),
            len: 0,
            capacity,
            replace: None,
            entry: core::marker::PhantomData,
        }
    }

    /// Inserts a value and returns the one it replaces.
    ///
    /// # Errors
    /// Returns the entry if the key is new and the table is full.
    pub fn insert(&mut self, key: K, value: V) -> Result<Option<V>, Full<(K, V)>> {
        if let Some(old) = self.get_mut(&key) {
            return Ok(Some(core::mem::replace(old, value)));
        }
        if self.len >= self.capacity {
            return Err(Full((key, value)));
        }
        if self.len >= self.slots.as_ref().len() / 8 * 5 {
            self.resize(self.slots.as_ref().len().saturating_mul(2));
        }
        self.place((key, value));
        self.len += 1;
        Ok(None)
    }

    /// The value for `key`.
    pub fn get(&self, key: &K) -> Option<&V> {
        let index = self.find(key)?;
        self.slots.as_ref()[index].as_ref().map(|(_, value)| value)
    }

    /// A mutable reference to the value for `key`.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let index = self.find(key)?;
        self.slots.as_mut()[index].as_mut().map(|(_, value)| value)
    }

    /// Whether `key` is present.
    pub fn contains(&self, key: &K) -> bool {
        self.find(key).is_some()
    }

    /// Removes an entry and returns its value.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let index = self.find(key)?;
        let value = self.remove_at(index);
        self.shrink();
        value
    }

    /// Removes the entries that `keep` rejects and returns their number.
    ///
    /// The sweep starts at the cursor `hand` (initially 0) and stops after `budget` steps or one
    /// round. A budget of twice the slots reaches every entry, and so do repeated calls. If the
    /// table changes between calls, an entry may be visited twice or a round later.
    pub fn sweep(
        &mut self,
        hand: &mut usize,
        budget: usize,
        mut keep: impl FnMut(&K, &mut V) -> bool,
    ) -> usize {
        let before = self.len;
        let slots = self.slots.as_ref().len();
        let (mut passed, mut looks) = (0, budget);
        while passed < slots && looks > 0 {
            looks -= 1;
            if *hand >= slots {
                *hand = 0;
            }
            let kept = match &mut self.slots.as_mut()[*hand] {
                Some((key, value)) => keep(key, value),
                None => true,
            };
            if kept {
                *hand += 1;
                passed += 1;
            } else {
                // The next entry may move into this slot, so the cursor stays.
                self.remove_at(*hand);
            }
        }
        let removed = before - self.len;
        if removed > 0 {
            self.shrink();
        }
        removed
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether no entry is held.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The maximum number of entries.
    pub fn capacity(&self) -> usize {
        self.capacity
    }

    /// The size of the slots in bytes, excluding heap memory that entries own.
    pub fn memory(&self) -> usize {
        core::mem::size_of_val(self.slots.as_ref())
    }

    fn home(&self, key: &K) -> usize {
        self.hash.slot(key, self.slots.as_ref().len())
    }

    fn next(&self, index: usize) -> usize {
        (index + 1) % self.slots.as_ref().len()
    }

    /// The distance of the entry at `index` from its home slot.
    fn displacement(&self, index: usize) -> Option<usize> {
        let (key, _) = self.slots.as_ref()[index].as_ref()?;
        let slots = self.slots.as_ref().len();
        Some((index + slots - self.home(key)) % slots)
    }

    fn find(&self, key: &K) -> Option<usize> {
        let slots = self.slots.as_ref();
        let home = self.home(key);
        for distance in 0..slots.len() {
            let index = (home + distance) % slots.len();
            let (held, _) = slots[index].as_ref()?;
            if held == key {
                return Some(index);
            }
            // Insertion would have displaced an entry that is closer to its home.
            if self.displacement(index)? < distance {
                return None;
            }
        }
        None
    }

    /// Inserts a new entry. A slot must be free.
    fn place(&mut self, mut entry: (K, V)) {
        let mut index = self.home(&entry.0);
        let mut distance = 0;
        while let Some(there) = self.displacement(index) {
            if there < distance
                && let Some(held) = &mut self.slots.as_mut()[index]
            {
                core::mem::swap(held, &mut entry);
                distance = there;
            }
            index = self.next(index);
            distance += 1;
        }
        self.slots.as_mut()[index] = Some(entry);
    }

    fn remove_at(&mut self, index: usize) -> Option<V> {
        let (_, value) = self.slots.as_mut()[index].take()?;
        self.len -= 1;
        let mut hole = index;
        loop {
            let next = self.next(hole);
            if self.displacement(next).is_none_or(|far| far == 0) {
                return Some(value);
            }
            self.slots.as_mut().swap(hole, next);
            hole = next;
        }
    }

    fn shrink(&mut self) {
        let mut slots = self.slots.as_ref().len();
        while slots > MIN_SLOTS && self.len <= slots / 4 {
            slots /= 2;
        }
        if slots < self.slots.as_ref().len() {
            self.resize(slots);
        }
    }

    /// Moves every entry to storage of about `slots` slots.
    fn resize(&mut self, slots: usize) {
        let Some(replace) = self.replace else { return };
        let most = self.capacity.saturating_add(self.capacity / 5 * 3 + 1);
        let slots = slots.max(MIN_SLOTS).min(most);
        if slots == self.slots.as_ref().len() {
            return;
        }
        let mut old = replace(&mut self.slots, slots);
        for entry in old.as_mut().iter_mut().filter_map(Option::take) {
            self.place(entry);
        }
    }
}

/// The minimum number of slots of allocated heap storage.
const MIN_SLOTS: usize = 8;

#[cfg(test)]
mod tests;
