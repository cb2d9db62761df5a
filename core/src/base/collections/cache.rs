//! A hash table with stable slot numbers and second-chance eviction.
//!
//! The core builds its bounded caches on it, such as those of derived keys and of decisions about
//! publishers.
//!
//! The hash chains are stored in the slots. A cache therefore works on a single array from the
//! caller, without an allocator. Heap storage is rehashed whenever it is resized.

use core::marker::PhantomData;
use core::mem;
use core::ops::{Index, IndexMut};

use super::growth::Growth;
use super::key::{KeyedHash, TableKey};
use crate::base::rng::Rng;

/// The minimum growth step of heap storage, in slots.
const MIN_SLOTS: usize = 8;

/// A slot of a [`Cache`]. The default value is free. `W` is the size of a slot number in bytes.
pub(crate) trait CacheSlot<const W: usize = 4>: Default {
    type Key: TableKey;

    /// The key of the entry, or `None` if the slot is free.
    fn key(&self) -> Option<Self::Key>;
    /// Discards the entry and leaves the links unchanged.
    fn vacate(&mut self);
    fn links(&self) -> &Links<W>;
    fn links_mut(&mut self) -> &mut Links<W>;
}

/// An optional slot number, stored unaligned as the number plus 1.
#[derive(Clone, Copy, Debug)]
struct Link<const W: usize>([u8; W]);

impl<const W: usize> Link<W> {
    const NONE: Self = Self([0; W]);

    fn to(at: u32) -> Self {
        Self(core::array::from_fn(|byte| (at + 1).to_le_bytes()[byte]))
    }

    fn get(self) -> Option<u32> {
        let mut bytes = [0; 4];
        bytes[..W].copy_from_slice(&self.0);
        u32::from_le_bytes(bytes).checked_sub(1)
    }
}

/// The cache's own state within a slot.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Links<const W: usize = 4> {
    /// The first entry whose key hashes to this slot.
    head: Link<W>,
    /// The next slot in the same hash chain, or in the free list.
    next: Link<W>,
    /// The entry was used since the eviction cursor last passed it.
    referenced: bool,
}

impl<const W: usize> Links<W> {
    pub(crate) const EMPTY: Self = Self {
        head: Link::NONE,
        next: Link::NONE,
        referenced: false,
    };
}

impl<const W: usize> Default for Links<W> {
    fn default() -> Self {
        Self::EMPTY
    }
}

/// Entries of type `T` in the storage `S`, indexed by slot number.
#[derive(Debug)]
pub(crate) struct Cache<T, S, const W: usize = 4> {
    slots: S,
    growth: Growth<S>,
    hash: KeyedHash,
    len: usize,
    free: Link<W>,
    /// The next candidate for eviction.
    cursor: u32,
    slot_type: PhantomData<fn() -> T>,
}

impl<T: CacheSlot<W>, S: AsRef<[T]> + AsMut<[T]>, const W: usize> Cache<T, S, W> {
    pub(crate) fn new(slots: S, mut growth: Growth<S>, rng: &mut Rng) -> Self {
        growth.max = growth.max.min((u32::MAX >> (32 - 8 * W)) as usize);
        let mut cache = Self {
            slots,
            growth,
            hash: KeyedHash::new(rng),
            len: 0,
            free: Link::NONE,
            cursor: 0,
            slot_type: PhantomData,
        };
        cache.clear();
        cache
    }

    pub(crate) fn clear(&mut self) {
        self.slots.as_mut().fill_with(T::default);
        (self.len, self.cursor) = (0, 0);
        self.rehash();
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn capacity(&self) -> usize {
        self.growth.max
    }

    pub(crate) fn memory(&self) -> usize {
        size_of_val(self.slots.as_ref())
    }

    /// The usable slots, including free ones.
    pub(crate) fn slots(&self) -> &[T] {
        let slots = self.slots.as_ref();
        &slots[..slots.len().min(self.growth.max)]
    }

    pub(crate) fn find(&self, key: &T::Key) -> Option<u32> {
        self.chain(key)
            .find(|at| self[*at].key().as_ref() == Some(key))
    }

    /// Protects an entry from the next round of eviction.
    pub(crate) fn mark_used(&mut self, at: u32) -> &mut T {
        self[at].links_mut().referenced = true;
        &mut self[at]
    }

    /// Lets `fill` write an entry with a new key into a free slot. Returns `None` if full.
    pub(crate) fn insert(&mut self, fill: impl FnOnce(&mut T)) -> Option<u32> {
        if self.len == self.slots().len() && self.len < self.capacity() {
            self.resize(self.len + (self.len / 8).max(MIN_SLOTS));
        }
        let at = self.free.get()?;
        self.free = self[at].links().next;
        fill(&mut self[at]);
        self[at].links_mut().referenced = false;
        self.link(at);
        self.len += 1;
        Some(at)
    }

    pub(crate) fn remove(&mut self, at: u32) {
        let Some(key) = self[at].key() else { return };
        let (home, next) = (self.home(&key), self[at].links().next);
        match self.chain(&key).take_while(|other| *other != at).last() {
            Some(previous) => self[previous].links_mut().next = next,
            None => self[home].links_mut().head = next,
        }
        self[at].vacate();
        self.link(at);
        self.len -= 1;
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&mut T) -> bool) {
        for at in 0..self.slots().len() as u32 {
            if self[at].key().is_some() && !keep(&mut self[at]) {
                self.remove(at);
            }
        }
    }

    /// If the cache is full, removes an `evictable` entry that was not used recently. Returns
    /// whether it removed one.
    pub(crate) fn evict_if_full(&mut self, evictable: impl Fn(&T) -> bool) -> bool {
        if self.len < self.capacity() {
            return false;
        }
        // The first round clears every reference bit, so two rounds are enough.
        for _ in 0..2 * self.len {
            let at = self.cursor;
            self.cursor = (at + 1) % self.len as u32;
            if !mem::take(&mut self[at].links_mut().referenced) && evictable(&self[at]) {
                self.remove(at);
                return true;
            }
        }
        false
    }

    /// Deallocates free trailing slots if most slots are free. `inspect` sees each of them first.
    pub(crate) fn shrink(&mut self, inspect: impl FnMut(&T)) {
        let slots = self.slots();
        if !self.growth.grows || self.len > slots.len() / 4 {
            return;
        }
        let last = slots.iter().rposition(|slot| slot.key().is_some());
        let wanted = last.map_or(0, |last| (last + 1).max(MIN_SLOTS));
        if wanted <= slots.len() / 2 {
            slots[wanted..].iter().for_each(inspect);
            self.resize(wanted);
        }
    }

    fn home(&self, key: &T::Key) -> u32 {
        self.hash.slot(key, self.slots().len()) as u32
    }

    /// The entries whose keys hash to the same slot as `key`.
    pub(crate) fn chain(&self, key: &T::Key) -> impl Iterator<Item = u32> {
        let home = self.slots().get(self.home(key) as usize);
        let first = home.and_then(|slot| slot.links().head.get());
        core::iter::successors(first, |at| self[*at].links().next.get())
    }

    /// Prepends a slot to its hash chain, or to the free list if it is free.
    fn link(&mut self, at: u32) {
        let head = match self[at].key().map(|key| self.home(&key)) {
            Some(home) => &mut self[home].links_mut().head,
            None => &mut self.free,
        };
        self[at].links_mut().next = mem::replace(head, Link::to(at));
    }

    fn resize(&mut self, slots: usize) {
        self.growth.resize(&mut self.slots, slots);
        self.rehash();
    }

    fn rehash(&mut self) {
        self.free = Link::NONE;
        for slot in self.slots.as_mut() {
            slot.links_mut().head = Link::NONE;
        }
        // Reverse order puts the lowest free slot first, so that the end tends to stay free.
        for at in (0..self.slots().len() as u32).rev() {
            self.link(at);
        }
    }
}

impl<T, S: AsRef<[T]>, const W: usize> Index<u32> for Cache<T, S, W> {
    type Output = T;

    fn index(&self, at: u32) -> &T {
        &self.slots.as_ref()[at as usize]
    }
}

impl<T, S: AsRef<[T]> + AsMut<[T]>, const W: usize> IndexMut<u32> for Cache<T, S, W> {
    fn index_mut(&mut self, at: u32) -> &mut T {
        &mut self.slots.as_mut()[at as usize]
    }
}
