//! An index from hashes to slot numbers. The owner stores and compares the keys.
//!
//! It serves tables that are searched for every incoming publication, such as the duplicate table,
//! so a lookup must touch little memory and a resize must not stall the caller.
//!
//! A bucket is one cache line with 15 cells. Each cell holds a slot number and a tag of 8 hash
//! bits, so most misses read only that line. A bucket counts the entries that overflowed into later
//! ones, so removal needs no tombstones.
//!
//! Resizing migrates one bucket per call. Several indexes (*ways*) over the same slots can share a
//! storage, in which their buckets alternate.

#[cfg(feature = "alloc")]
use crate::base::rng::Rng;
#[cfg(feature = "alloc")]
use crate::collections::key::KeyedHash;

/// Cells per bucket.
const CELLS: usize = 15;

/// The maximum average number of entries per bucket.
pub(crate) const LOAD: usize = 12;

/// The exclusive upper bound of slot numbers.
pub(crate) const MAX_SLOTS: usize = 1 << 24;

/// One cache line of an index. A dedup table needs two for every twelve slots.
#[derive(Clone, Debug, Default)]
#[repr(align(64))]
pub struct Bucket {
    /// The tag of each cell, or 0 if it is free. No tag is 1, which [`match_tags`] could confuse
    /// with 0. The last byte is padding.
    tags: [u8; CELLS + 1],
    numbers: [[u8; 3]; CELLS],
    /// The number of entries with even and with odd tags that overflowed this bucket. A saturated
    /// count is never decremented.
    overflow: [u8; 2],
}

/// The lowest bit of each byte of a word, and the highest.
const ONES: u64 = u64::from_ne_bytes([1; 8]);
const HIGHEST: u64 = ONES << 7;

impl Bucket {
    /// An empty bucket.
    pub const EMPTY: Self = Self {
        tags: [0; CELLS + 1],
        numbers: [[0; 3]; CELLS],
        overflow: [0; 2],
    };

    #[inline]
    fn has_overflow(&self, tag: u8) -> bool {
        self.overflow[usize::from(tag % 2)] > 0
    }

    #[inline]
    fn add_overflow(&mut self, tag: u8) {
        let overflow = &mut self.overflow[usize::from(tag % 2)];
        *overflow = overflow.saturating_add(1);
    }

    #[inline]
    fn remove_overflow(&mut self, tag: u8) {
        let overflow = &mut self.overflow[usize::from(tag % 2)];
        if (1..u8::MAX).contains(overflow) {
            *overflow -= 1;
        }
    }

    #[inline]
    fn number(&self, cell: usize) -> u32 {
        let [a, b, c] = self.numbers[cell];
        u32::from_le_bytes([a, b, c, 0])
    }

    /// Fills the first free cell, if there is one.
    #[inline]
    fn fill(&mut self, tag: u8, number: u32) -> bool {
        let Some(cell) = self.find(0, Some) else {
            return false;
        };
        let [a, b, c, _] = number.to_le_bytes();
        self.tags[cell] = tag;
        self.numbers[cell] = [a, b, c];
        true
    }

    /// The first `Some` that `accept` returns for a cell with this tag.
    #[inline(always)]
    fn find<T>(&self, tag: u8, accept: impl Fn(usize) -> Option<T>) -> Option<T> {
        let mut cells = match_tags(&self.tags, tag);
        while cells != 0 {
            let found = accept(cells.trailing_zeros() as usize / 8);
            if found.is_some() {
                return found;
            }
            cells &= cells - 1;
        }
        None
    }
}

/// Sets the high bit of each byte whose cell has `tag`. After the first match in a half, a tag that
/// differs only in its lowest bit can be a false positive.
#[inline]
fn match_tags(tags: &[u8; CELLS + 1], tag: u8) -> u128 {
    let (halves, _) = tags.as_chunks();
    let match_tags = |half: usize| {
        let differs = u64::from_le_bytes(halves[half]) ^ (u64::from(tag) * ONES);
        differs.wrapping_sub(ONES) & !differs
    };
    let (low, high) = (match_tags(0) & HIGHEST, match_tags(1) & HIGHEST >> 8);
    u128::from(low) | u128::from(high) << 64
}

/// The number of buckets that a dedup table with this many slots needs.
pub const fn buckets_for(slots: usize) -> usize {
    slots.div_ceil(LOAD) * 2
}

/// A way and a uniformly distributed hash.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HashKey {
    pub(crate) way: usize,
    pub(crate) hash: u64,
}

impl HashKey {
    /// The low byte of the hash. [`home`] uses the high bits.
    #[inline]
    fn tag(self) -> u8 {
        (self.hash as u8).max(2)
    }
}

#[derive(Debug)]
pub(crate) struct RawIndex<I, const WAYS: usize> {
    buckets: I,
    /// The previous storage during a resize. Its first `migrated` buckets per way are migrated.
    old: Option<I>,
    migrated: usize,
    max: usize,
    /// The slot count for which the size was last found to be right.
    sized_for: usize,
    /// Swaps in storage of another length. `None` for fixed storage.
    replace: Option<fn(&mut I, usize) -> I>,
}

#[cfg(feature = "alloc")]
impl<const WAYS: usize> RawIndex<alloc::vec::Vec<Bucket>, WAYS> {
    /// Creates a growing index for at most `max` slots.
    pub(crate) fn heap(max: usize) -> Self {
        let mut index = Self::new(alloc::vec::Vec::new(), max);
        index.replace =
            Some(|buckets, len| core::mem::replace(buckets, alloc::vec![Bucket::EMPTY; len]));
        index
    }
}

impl<I: AsRef<[Bucket]> + AsMut<[Bucket]>, const WAYS: usize> RawIndex<I, WAYS> {
    /// Creates an index for at most `max` slots, up to [`MAX_SLOTS`].
    pub(crate) fn new(buckets: I, max: usize) -> Self {
        Self {
            buckets,
            old: None,
            migrated: 0,
            max,
            sized_for: usize::MAX,
            replace: None,
        }
    }

    /// The first number under this hash that `matches` accepts.
    #[inline]
    pub(crate) fn find(&self, hash_key: HashKey, matches: impl Fn(u32) -> bool) -> Option<u32> {
        let buckets = self.storage(hash_key);
        let mut at = home::<WAYS>(buckets, hash_key);
        for _ in 0..buckets.len() / WAYS {
            let bucket = &buckets[at];
            let accept = |cell| Some(bucket.number(cell)).filter(|number| matches(*number));
            let found = bucket.find(hash_key.tag(), accept);
            if found.is_some() || !bucket.has_overflow(hash_key.tag()) {
                return found;
            }
            at = next::<WAYS>(buckets, at);
        }
        None
    }

    /// Loads the bucket of a hash into the processor's cache. Nothing depends on the loaded value,
    /// so the cache misses of consecutive calls overlap.
    #[cfg(feature = "alloc")]
    #[inline]
    pub(crate) fn prefetch(&self, hash_key: HashKey) {
        let buckets = self.storage(hash_key);
        if let Some(bucket) = buckets.get(home::<WAYS>(buckets, hash_key)) {
            core::hint::black_box(bucket.tags[0]);
        }
    }

    /// Adds a slot number. The index must have room.
    pub(crate) fn insert(&mut self, hash_key: HashKey, number: u32) {
        put::<WAYS>(self.storage_mut(hash_key), hash_key, number);
    }

    /// Removes a slot number, which must be present.
    pub(crate) fn remove(&mut self, hash_key: HashKey, number: u32) {
        let buckets = self.storage_mut(hash_key);
        let mut at = home::<WAYS>(buckets, hash_key);
        for _ in 0..buckets.len() / WAYS {
            let bucket = &mut buckets[at];
            let matches = |cell| (bucket.number(cell) == number).then_some(cell);
            if let Some(cell) = bucket.find(hash_key.tag(), matches) {
                bucket.tags[cell] = 0;
                return;
            }
            bucket.remove_overflow(hash_key.tag());
            at = next::<WAYS>(buckets, at);
        }
    }

    /// Performs one step of resizing for `slots` slots and returns whether there was work.
    /// `hash(way, number)` rehashes an entry.
    ///
    /// Call this on every insertion, so that a migration ends before the old storage is full.
    #[inline]
    pub(crate) fn adapt(&mut self, slots: usize, hash: impl Fn(usize, u32) -> u64) -> bool {
        if self.old.is_some() {
            self.migrate_bucket(hash);
            return true;
        }
        if self.sized_for != slots {
            self.sized_for = if self.start_resize(slots) {
                usize::MAX
            } else {
                slots
            };
        }
        self.sized_for != slots
    }

    /// Starts a resize if the current size does not suit `slots`.
    #[inline(never)]
    fn start_resize(&mut self, slots: usize) -> bool {
        let Some(replace) = self.replace else {
            return false;
        };
        let len = self.buckets.as_ref().len();
        let for_slots = |slots: usize| slots.div_ceil(LOAD) * WAYS;
        let needed = for_slots(slots);
        let most = for_slots(self.max);
        let wanted = if needed > len {
            // Each migrated entry costs a cache miss in every way, so the steps are large.
            let quadruples = WAYS > 1 && QUADRUPLING.contains(&slots);
            let wanted = for_slots(slots.saturating_mul(if quadruples { 4 } else { 2 }));
            // Take the last step early, so that it is complete when the owner is full.
            let last = wanted.saturating_add(wanted / MIN_GROWTH) > most;
            if last { most } else { wanted }
        } else if needed <= len / 4 {
            len / 2
        } else {
            return false;
        };
        let wanted = wanted.max(for_slots(MIN_SLOTS)).min(most);
        // Every way needs the same number of buckets.
        let wanted = wanted.next_multiple_of(WAYS);
        if wanted == len {
            return false;
        }
        let old = replace(&mut self.buckets, wanted);
        if !old.as_ref().is_empty() {
            self.old = Some(old);
            self.migrated = 0;
        }
        true
    }

    /// Bytes of both storages.
    pub(crate) fn memory(&self) -> usize {
        let old = self.old.as_ref().map_or(&[][..], AsRef::as_ref);
        size_of_val(self.buckets.as_ref()) + size_of_val(old)
    }

    /// The storage, old or new, that is responsible for this hash.
    #[inline]
    fn storage(&self, hash_key: HashKey) -> &[Bucket] {
        match &self.old {
            Some(old) if home::<WAYS>(old.as_ref(), hash_key) / WAYS >= self.migrated => {
                old.as_ref()
            }
            _ => self.buckets.as_ref(),
        }
    }

    fn storage_mut(&mut self, hash_key: HashKey) -> &mut [Bucket] {
        match &mut self.old {
            Some(old) if home::<WAYS>(old.as_ref(), hash_key) / WAYS >= self.migrated => {
                old.as_mut()
            }
            _ => self.buckets.as_mut(),
        }
    }

    /// Migrates the entries whose home is the next old bucket, in every way.
    #[inline(never)]
    fn migrate_bucket(&mut self, hash: impl Fn(usize, u32) -> u64) {
        let Some(old) = self.old.as_mut().map(AsMut::as_mut) else {
            return;
        };
        for way in 0..WAYS {
            let first = self.migrated * WAYS + way;
            let mut at = first;
            for _ in 0..old.len() / WAYS {
                let overflow = old[at].overflow != [0; 2];
                // Hashing the whole bucket first lets the reads of its slots overlap.
                let hashes: [u64; CELLS] = core::array::from_fn(|cell| match old[at].tags[cell] {
                    0 => 0,
                    _ => hash(way, old[at].number(cell)),
                });
                for (cell, hash) in hashes.into_iter().enumerate() {
                    if old[at].tags[cell] == 0 {
                        continue;
                    }
                    let number = old[at].number(cell);
                    let hash_key = HashKey { way, hash };
                    if home::<WAYS>(old, hash_key) != first {
                        continue;
                    }
                    old[at].tags[cell] = 0;
                    let mut before = first;
                    while before != at {
                        old[before].remove_overflow(hash_key.tag());
                        before = next::<WAYS>(old, before);
                    }
                    put::<WAYS>(self.buckets.as_mut(), hash_key, number);
                }
                if !overflow {
                    break;
                }
                at = next::<WAYS>(old, at);
            }
        }
        self.migrated += 1;
        if self.migrated * WAYS >= old.len() {
            self.old = None;
        }
    }
}

/// Finds the caller's slots by [`TableKey::prefix`](super::TableKey::prefix).
///
/// The index takes 6 to 11 bytes per entry, so 100,000 entries fit in a processor's cache.
///
/// ```
/// use tidings::collections::{HashIndex, TableKey};
/// use tidings::{NodeId, Seed};
///
/// let nodes = [NodeId::new([1; 32]), NodeId::new([2; 32])];
/// let mut index = HashIndex::new(100, &mut Seed::new([7; 32]).fork("nodes"));
/// for (number, node) in (0..).zip(&nodes) {
///     index.insert(node.prefix(), number, |number| nodes[number as usize].prefix());
/// }
/// let number = index.find(nodes[1].prefix(), |number| nodes[number as usize] == nodes[1]);
/// assert_eq!(number, Some(1));
/// ```
#[cfg(feature = "alloc")]
#[derive(Debug)]
pub struct HashIndex {
    index: RawIndex<alloc::vec::Vec<Bucket>, 1>,
    hash: KeyedHash,
    len: usize,
}

#[cfg(feature = "alloc")]
impl HashIndex {
    /// Creates an index for numbers below `max`, up to 2^24. It allocates on demand.
    ///
    /// Results are unspecified after the caller inserts a greater number, inserts one twice, or
    /// removes one that is absent.
    pub fn new(max: usize, rng: &mut Rng) -> Self {
        Self {
            index: RawIndex::heap(max),
            hash: KeyedHash::new(rng),
            len: 0,
        }
    }

    /// The number under `key` that `matches` accepts.
    #[inline]
    pub fn find(&self, key: [u64; 2], matches: impl Fn(u32) -> bool) -> Option<u32> {
        self.index.find(self.hash_key(key), matches)
    }

    /// Adds a new number. `key_of` returns the key of any number in the index.
    pub fn insert(&mut self, key: [u64; 2], number: u32, key_of: impl Fn(u32) -> [u64; 2]) {
        self.len += 1;
        self.adapt(key_of);
        self.index.insert(self.hash_key(key), number);
    }

    /// Removes a number. `key_of` returns the key of any remaining number.
    pub fn remove(&mut self, key: [u64; 2], number: u32, key_of: impl Fn(u32) -> [u64; 2]) {
        self.index.remove(self.hash_key(key), number);
        self.len -= 1;
        self.adapt(key_of);
    }

    /// Exchanges the numbers of two keys.
    pub fn swap(&mut self, one: ([u64; 2], u32), other: ([u64; 2], u32)) {
        for (key, number) in [one, other] {
            self.index.remove(self.hash_key(key), number);
        }
        for (key, number) in [(one.0, other.1), (other.0, one.1)] {
            self.index.insert(self.hash_key(key), number);
        }
    }

    /// Bytes of the storage.
    pub fn memory(&self) -> usize {
        self.index.memory()
    }

    fn adapt(&mut self, key_of: impl Fn(u32) -> [u64; 2]) {
        let rehash = |_, number| self.hash.of(key_of(number));
        self.index.adapt(self.len, rehash);
    }

    fn hash_key(&self, key: [u64; 2]) -> HashKey {
        let hash = self.hash.of(key);
        HashKey { way: 0, hash }
    }
}

/// The slot counts at which an index of several ways quadruples. Fewer slots fit in the processor's
/// cache, and more would leave over 8 MiB unused.
const QUADRUPLING: core::ops::Range<usize> = 1 << 15..1 << 18;

/// The last step adds at least a sixth. Migration ends when half of that room is used.
const MIN_GROWTH: usize = 6;

/// The minimum capacity of an allocated index.
const MIN_SLOTS: usize = 48;

/// The first bucket to probe for a hash.
#[inline]
fn home<const WAYS: usize>(buckets: &[Bucket], hash_key: HashKey) -> usize {
    let bucket = (u128::from(hash_key.hash) * buckets.len() as u128) >> 64;
    bucket as usize / WAYS * WAYS + hash_key.way
}

#[inline]
fn next<const WAYS: usize>(buckets: &[Bucket], at: usize) -> usize {
    if at + WAYS < buckets.len() {
        at + WAYS
    } else {
        at % WAYS
    }
}

#[inline]
fn put<const WAYS: usize>(buckets: &mut [Bucket], hash_key: HashKey, number: u32) {
    let mut at = home::<WAYS>(buckets, hash_key);
    for _ in 0..buckets.len() / WAYS {
        let bucket = &mut buckets[at];
        if bucket.fill(hash_key.tag(), number) {
            return;
        }
        bucket.add_overflow(hash_key.tag());
        at = next::<WAYS>(buckets, at);
    }
    unreachable!("an index has more cells than its owner has slots");
}

#[cfg(test)]
impl<I: AsRef<[Bucket]>, const WAYS: usize> RawIndex<I, WAYS> {
    /// Whether all cells and overflow counts are zero.
    pub(crate) fn is_blank(&self) -> bool {
        let old = self.old.iter().flat_map(|old| old.as_ref());
        let mut buckets = self.buckets.as_ref().iter().chain(old);
        buckets.all(|bucket| bucket.tags == [0; CELLS + 1] && bucket.overflow == [0; 2])
    }
}

#[cfg(all(test, feature = "alloc"))]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::base::rng::Seed;

    #[test]
    fn lookups_survive_growth_swaps_and_shrinking() {
        let mut rng = Seed::new([3; 32]).fork("numbers");
        let mut numbers = HashIndex::new(5000, &mut rng);
        let mut keys: Vec<[u64; 2]> = Vec::new();
        let check = |numbers: &HashIndex, keys: &[[u64; 2]]| {
            for (hash_key, key) in keys.iter().enumerate() {
                let found = numbers.find(*key, |number| keys[number as usize] == *key);
                assert_eq!(found, Some(hash_key as u32));
            }
            assert_eq!(
                numbers.find([1, 2], |number| keys[number as usize] == [1, 2]),
                None
            );
        };
        for round in 0..4 {
            while keys.len() < 5000 {
                let key = [rng.next_u64(), rng.next_u64()];
                let hash_key = keys.len() as u32;
                keys.push(key);
                numbers.insert(key, hash_key, |number| keys[number as usize]);
                if hash_key % 500 == 7 {
                    check(&numbers, &keys);
                }
            }
            check(&numbers, &keys);
            // Remove an arbitrary entry and move the last one into its slot.
            while keys.len() > round {
                let hash_key = rng.next_u64() as usize % keys.len();
                let last = keys.len() - 1;
                let gone = keys[hash_key];
                if hash_key != last {
                    numbers.swap((gone, hash_key as u32), (keys[last], last as u32));
                    keys.swap(hash_key, last);
                }
                keys.pop();
                numbers.remove(gone, last as u32, |number| keys[number as usize]);
                if keys.len() % 500 == 7 {
                    check(&numbers, &keys);
                }
            }
            check(&numbers, &keys);
            assert!(numbers.memory() < 4096);
        }
    }
}
