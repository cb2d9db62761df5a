//! Gives each sequence a 32-bit tag, so that the entries of the duplicate table need not store its
//! whole name. A sequence is what one publisher sends on one topic in one epoch (run).
//!
//! A tag consists of a slot number and the slot's generation, so an old tag never resolves to
//! another sequence. A slot in its last generation is not reused until all its tags have expired.
//! A sequence that finds no slot gets [`NONE`], and its dedup entries are never evicted early.

use alloc::vec::Vec;

use super::TableKey;
use super::cache::{Cache, CacheSlot, Links};
use super::growth::Growth;
use crate::base::rng::Rng;
use crate::base::time::{Duration, Instant, Now, WallMs};

/// The tag that refers to no sequence.
pub(crate) const NONE: u32 = u32::MAX;

/// The most sequences. Their slots still have a thousand generations each.
const MAX_SLOTS: usize = 1 << 22;

/// An upper bound on how long a dedup table keeps expired entries.
const DEDUP_DELAY: Duration = Duration::from_secs(600);

/// The latest expiry of a set of publications, on both clocks.
#[derive(Clone, Copy, Debug, Default)]
struct Expiry {
    wall: WallMs,
    mono: Instant,
}

impl Expiry {
    fn extend(&mut self, other: Self) {
        self.wall = self.wall.max(other.wall);
        self.mono = self.mono.max(other.mono);
    }

    fn has_passed(self, now: Now, delay: Duration) -> bool {
        now.wall > self.wall && now.mono >= self.mono.saturating_add(delay)
    }
}

#[derive(Debug)]
struct Interned<K, P> {
    key: K,
    value: P,
    /// The highest sequence number whose dedup entry was evicted early.
    evicted_up_to: u64,
    expiry: Expiry,
}

#[derive(Debug)]
struct Slot<K, P> {
    links: Links,
    entry: Option<Interned<K, P>>,
    /// The generation of the latest tag, or 0 in a newly allocated slot.
    generation: u16,
    /// Whether that is the last generation.
    is_exhausted: bool,
    /// The expiry of all tags that this slot has had.
    expiry: Expiry,
}

impl<K, P> Default for Slot<K, P> {
    fn default() -> Self {
        Self {
            links: Links::EMPTY,
            entry: None,
            generation: 0,
            is_exhausted: false,
            expiry: Expiry::default(),
        }
    }
}

impl<K, P> Slot<K, P> {
    fn is_reusable(&self, now: Now) -> bool {
        !self.is_exhausted || self.expiry.has_passed(now, DEDUP_DELAY)
    }
}

impl<K: TableKey + Copy, P> CacheSlot for Slot<K, P> {
    type Key = K;

    fn key(&self) -> Option<K> {
        self.entry.as_ref().map(|entry| entry.key)
    }

    fn vacate(&mut self) {
        self.entry = None;
        if core::mem::take(&mut self.is_exhausted) {
            self.generation = 0;
        }
    }

    fn links(&self) -> &Links {
        &self.links
    }

    fn links_mut(&mut self) -> &mut Links {
        &mut self.links
    }
}

/// Sequences, each with a tag and a value of the owner's.
#[derive(Debug)]
pub(crate) struct Interner<K, P> {
    slots: Cache<Slot<K, P>, Vec<Slot<K, P>>>,
    /// The greatest generation and expiry of the deallocated slots. New slots continue from there.
    deallocated: (u16, Expiry),
    /// The low bits of a tag that hold the slot number. The generation has the others.
    slot_bits: u32,
}

impl<K: TableKey + Copy, P: Default> Interner<K, P> {
    pub(crate) fn new(capacity: usize, rng: &mut Rng) -> Self {
        let capacity = capacity.clamp(1, MAX_SLOTS);
        Self {
            slots: Cache::new(Vec::new(), Growth::heap(capacity), rng),
            slot_bits: capacity.next_power_of_two().ilog2().max(16),
            deallocated: Default::default(),
        }
    }

    /// The tag for a publication of sequence `key` that expires at `until`, or [`NONE`].
    pub(crate) fn tag(&mut self, now: Now, key: K, until: WallMs) -> u32 {
        let Some(at) = self.slots.find(&key).or_else(|| self.insert(now, key)) else {
            return NONE;
        };
        let remaining = u64::try_from(until.since(now.wall)).unwrap_or(0);
        let mono = now.mono.saturating_add_millis(remaining);
        let slot = self.slots.mark_used(at);
        if let Some(entry) = &mut slot.entry {
            entry.expiry.extend(Expiry { wall: until, mono });
            slot.expiry.extend(entry.expiry);
        }
        self.tag_at(at)
    }

    fn tag_at(&self, at: u32) -> u32 {
        at | u32::from(self.slots[at].generation) << self.slot_bits
    }

    fn slot_of(&self, tag: u32) -> u32 {
        tag & ((1 << self.slot_bits) - 1)
    }

    fn insert(&mut self, now: Now, key: K) -> Option<u32> {
        // Generations run from 1 to this value, so no tag equals `NONE`.
        let last_generation = (NONE >> self.slot_bits) - 1;
        self.slots.evict_if_full(|slot| slot.is_reusable(now));
        self.slots.insert(|slot| {
            if slot.generation == 0 {
                (slot.generation, slot.expiry) = self.deallocated;
            }
            slot.generation += 1;
            slot.is_exhausted = u32::from(slot.generation) == last_generation;
            slot.entry = Some(Interned {
                key,
                value: P::default(),
                evicted_up_to: 0,
                expiry: Expiry::default(),
            });
        })
    }

    /// Removes the sequences whose publications have all expired, and frees unused storage.
    pub(crate) fn sweep(&mut self, now: Now) {
        let expired = |entry: &Interned<K, P>| entry.expiry.has_passed(now, Duration::ZERO);
        self.slots
            .retain(|slot| !(slot.entry.as_ref().is_some_and(expired) && slot.is_reusable(now)));
        let (generation, expiry) = &mut self.deallocated;
        if expiry.has_passed(now, DEDUP_DELAY) {
            *generation = 0;
        }
        self.slots.shrink(|slot| {
            *generation = slot.generation.max(*generation);
            expiry.extend(slot.expiry);
        });
    }

    fn get(&self, tag: u32) -> Option<&Interned<K, P>> {
        let slot = self.slots.slots().get(self.slot_of(tag) as usize)?;
        let current = u32::from(slot.generation) == tag >> self.slot_bits;
        slot.entry.as_ref().filter(|_| current)
    }

    fn get_mut(&mut self, tag: u32) -> Option<&mut Interned<K, P>> {
        self.get(tag)?;
        let at = self.slot_of(tag);
        self.slots[at].entry.as_mut()
    }

    /// The owner's value for a sequence.
    pub(crate) fn value(&self, tag: u32) -> Option<&P> {
        self.get(tag).map(|entry| &entry.value)
    }

    pub(crate) fn value_mut(&mut self, tag: u32) -> Option<&mut P> {
        self.get_mut(tag).map(|entry| &mut entry.value)
    }

    /// Whether dedup may have evicted `seq` early, so that it would not recognise a copy.
    pub(crate) fn may_be_copy(&self, tag: u32, seq: u64) -> bool {
        self.get(tag)
            .is_some_and(|entry| seq <= entry.evicted_up_to)
    }

    /// The highest number that was evicted early, or 0.
    pub(crate) fn evicted_up_to(&self, tag: u32) -> u64 {
        self.get(tag).map_or(0, |entry| entry.evicted_up_to)
    }

    /// The tag of a sequence, or [`NONE`]. It adds no entry.
    pub(crate) fn find(&self, key: &K) -> u32 {
        self.slots.find(key).map_or(NONE, |at| self.tag_at(at))
    }

    /// Records the early eviction of `seq` if `covered` permits it. Returns whether it did.
    pub(crate) fn try_evict(
        &mut self,
        tag: u32,
        seq: u64,
        covered: impl FnOnce(&K, &P) -> bool,
    ) -> bool {
        match self.get_mut(tag) {
            Some(entry) if covered(&entry.key, &entry.value) => {
                entry.evicted_up_to = entry.evicted_up_to.max(seq);
                true
            }
            _ => false,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    pub(crate) fn capacity(&self) -> usize {
        self.slots.capacity()
    }

    pub(crate) fn memory(&self) -> usize {
        self.slots.memory()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::rng::Seed;

    /// The last generation in a table of up to 65,536 slots.
    const LAST_GENERATION: u16 = u16::MAX - 1;

    #[test]
    fn each_sequence_of_a_large_table_keeps_its_own_tag() {
        let mut tags: Interner<u32, ()> =
            Interner::new(70_000, &mut Seed::new([1; 32]).fork("tags"));
        let now = Now::new(Instant::ORIGIN, WallMs::new(0));
        let all = Vec::from_iter((0..70_000).map(|key| tags.tag(now, key, WallMs::new(1))));
        for (key, tag) in (0..).zip(all) {
            assert!(tags.try_evict(tag, 1, |found, ()| *found == key), "{key}");
        }
    }

    #[test]
    fn sequence_expires_by_both_clocks_and_its_tag_is_not_reused() {
        let mut tags: Interner<u64, ()> = Interner::new(100, &mut Seed::new([1; 32]).fork("tags"));
        let now = |mono, wall| Now::new(Instant::from_millis(mono), WallMs::new(wall));
        let first = tags.tag(now(0, 1000), 7, WallMs::new(2000));
        assert!(tags.try_evict(first, 5, |_, ()| true));
        tags.sweep(now(5000, 2000));
        assert!(tags.may_be_copy(first, 5), "the wall has not passed");
        tags.sweep(now(999, 9000));
        assert!(tags.may_be_copy(first, 5), "mono has not");
        tags.sweep(now(1000, 2001));
        assert!(!tags.may_be_copy(first, 5));
        assert!(tags.is_empty());
        let again = tags.tag(now(1000, 2001), 8, WallMs::new(3000));
        assert_ne!(again, first);
        assert!(!tags.may_be_copy(again, 1));
    }

    #[test]
    fn evicting_a_lower_number_keeps_the_higher_one_evicted() {
        let mut tags: Interner<u64, ()> = Interner::new(1, &mut Seed::new([1; 32]).fork("tags"));
        let now = Now::new(Instant::ORIGIN, WallMs::new(0));
        let tag = tags.tag(now, 7, WallMs::new(1000));
        for seq in [5, 4] {
            assert!(tags.try_evict(tag, seq, |_, ()| true));
        }
        assert!(tags.may_be_copy(tag, 5));
        assert!(!tags.may_be_copy(tag, 6));
    }

    #[test]
    fn reused_slots_get_new_tags() {
        let mut tags: Interner<u64, ()> = Interner::new(4, &mut Seed::new([1; 32]).fork("tags"));
        let now = Now::new(Instant::ORIGIN, WallMs::new(0));
        let long = WallMs::new(1000);
        let short = WallMs::new(1);
        let old = [(1, short), (2, short), (3, long)].map(|(key, until)| tags.tag(now, key, until));
        let later = Now::new(Instant::from_millis(10), WallMs::new(10));
        tags.sweep(later);
        assert_eq!(tags.len(), 1);
        let new: Vec<u32> = (0..3).map(|n| tags.tag(later, 100 + n, long)).collect();
        assert_eq!(tags.len(), 4);
        assert!(new.iter().all(|tag| !old.contains(tag)));
    }

    #[test]
    fn exhausted_slot_waits_for_its_tags_to_expire() {
        let mut tags: Interner<u32, ()> = Interner::new(2, &mut Seed::new([1; 32]).fork("tags"));
        let now = |ms| Now::new(Instant::from_millis(ms), WallMs::new(ms));
        let until = WallMs::new(1000);
        let mut seen = alloc::collections::BTreeSet::new();
        let all = 2 * u32::from(LAST_GENERATION);
        for key in 0..all {
            let tag = tags.tag(now(0), key, until);
            assert!(tag != NONE && seen.insert(tag), "{key}");
        }
        // Both slots are in their last generation, so new sequences get no tag.
        let last = all - 1;
        let held = tags.tag(now(0), last, until);
        assert!(seen.contains(&held));
        for key in all..all + 10 {
            assert_eq!(tags.tag(now(0), key, until), NONE);
        }
        assert_eq!(tags.tag(now(0), last, until), held);
        assert!(!tags.may_be_copy(NONE, 1) && !tags.try_evict(NONE, 1, |_, ()| true));
        for (at, rested) in [(1001, false), (600_999, false), (601_000, true)] {
            tags.sweep(now(at));
            assert_eq!(tags.tag(now(at), 7, WallMs::new(at)) != NONE, rested);
        }
    }

    #[test]
    fn reallocated_slots_continue_their_generations() {
        let mut tags: Interner<u32, ()> = Interner::new(1, &mut Seed::new([1; 32]).fork("tags"));
        let now = |ms| Now::new(Instant::from_millis(ms), WallMs::new(ms));
        let mut seen = alloc::collections::BTreeSet::new();
        for n in 0..u64::from(LAST_GENERATION) {
            let tag = tags.tag(now(n), 1, WallMs::new(n));
            assert!(tag != NONE && seen.insert(tag), "{n}");
            tags.sweep(now(n + 1));
            assert_eq!(tags.is_empty(), n + 1 < u64::from(LAST_GENERATION));
        }
        let end = u64::from(LAST_GENERATION);
        assert_eq!(tags.tag(now(end), 2, WallMs::new(end)), NONE);
        tags.sweep(now(end + 600_000));
        assert!(tags.is_empty());
        assert_ne!(tags.tag(now(end + 600_000), 1, WallMs::new(end)), NONE);
    }
}
