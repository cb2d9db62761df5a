//! Caches the keys with which sealed payloads are encrypted and decrypted.
//!
//! Each publisher has its own *subkey*, which is derived from the group's key for a period. The
//! cache saves deriving it again for every publication.

use core::fmt;

use zeroize::Zeroize;

use super::seal::{PeriodKey, Subkey};
use crate::NodeId;
use crate::base::rng::Rng;
use crate::collections::TableKey;
use crate::collections::cache::{Cache, CacheSlot, Links};
use crate::collections::growth::Growth;

/// The key id and the first half of the publisher's id. An id is a hash, so half of it is enough.
#[derive(PartialEq, Eq)]
pub(crate) struct Key([u64; 3]);

impl TableKey for Key {
    fn prefix(&self) -> [u64; 2] {
        let [key_id, first, second] = self.0;
        [first ^ key_id, second]
    }
}

/// One 64-byte slot of a [`SubkeyCache`].
pub struct SubkeySlot {
    key: [u64; 3],
    subkey: Subkey,
    links: Links<2>,
    /// The owner's index of the key period.
    period: u16,
    occupied: bool,
}

impl SubkeySlot {
    /// An empty slot.
    pub const EMPTY: Self = Self {
        key: [0; 3],
        subkey: Subkey::EMPTY,
        links: Links::EMPTY,
        period: 0,
        occupied: false,
    };
}

impl CacheSlot<2> for SubkeySlot {
    type Key = Key;

    fn key(&self) -> Option<Key> {
        self.occupied.then_some(Key(self.key))
    }

    fn vacate(&mut self) {
        self.subkey.wipe();
        self.key.zeroize();
        self.occupied = false;
    }

    fn links(&self) -> &Links<2> {
        &self.links
    }

    fn links_mut(&mut self) -> &mut Links<2> {
        &mut self.links
    }
}

impl Default for SubkeySlot {
    fn default() -> Self {
        Self::EMPTY
    }
}

impl fmt::Debug for SubkeySlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SubkeySlot")
    }
}

/// The subkeys of one group, by key period and publisher.
///
/// A full cache evicts a subkey that was not used recently. Subkeys are derived and wiped in place,
/// so no copies remain in memory. Two groups may use the same key id, so each group needs its own
/// cache.
///
/// ```
/// use tidings::crypto::{PeriodKey, SubkeyCache, SubkeySlot};
/// use tidings::{NodeId, Seed};
///
/// let slots = [const { SubkeySlot::EMPTY }; 4];
/// let mut cache = SubkeyCache::new(slots, &mut Seed::new([7; 32]).fork("subkeys"));
/// let period = PeriodKey::new(*b"period 1", [3; 32]);
/// let publisher = NodeId::new([1; 32]);
/// for _ in 0..10 {
///     cache.subkey(&period, &publisher);
/// }
/// assert_eq!(cache.derivations(), 1);
/// assert_eq!(cache.forget(period.id()), 1);
/// ```
pub struct SubkeyCache<S: AsRef<[SubkeySlot]> + AsMut<[SubkeySlot]>> {
    slots: Cache<SubkeySlot, S, 2>,
    /// Holds the result if the cache has no slots.
    spare: Subkey,
    derivations: u64,
    evictions: u64,
}

impl<S: AsRef<[SubkeySlot]> + AsMut<[SubkeySlot]>> SubkeyCache<S> {
    /// Creates a cache with one subkey per slot, up to 65,535, and wipes the slots.
    pub fn new(slots: S, rng: &mut Rng) -> Self {
        let growth = Growth::fixed(slots.as_ref().len());
        Self {
            slots: Cache::new(slots, growth, rng),
            spare: Subkey::EMPTY,
            derivations: 0,
            evictions: 0,
        }
    }

    /// The subkey of `publisher` in this period. It is derived unless it is cached.
    pub fn subkey(&mut self, period: &PeriodKey, publisher: &NodeId) -> &Subkey {
        self.subkey_in(period, 0, publisher)
    }

    /// Like `subkey`, and stores the owner's index of the period with a new entry.
    pub(crate) fn subkey_in(
        &mut self,
        period: &PeriodKey,
        number: u16,
        publisher: &NodeId,
    ) -> &Subkey {
        if let Some(at) = self.find(period.id(), publisher) {
            return self.used(at).0;
        }
        self.derivations += 1;
        self.evictions += u64::from(self.slots.evict_if_full(|_| true));
        let Key(key) = key_of(period.id(), publisher);
        let claim = |slot: &mut SubkeySlot| (slot.key, slot.occupied) = (key, true);
        let Some(at) = self.slots.insert(claim) else {
            self.spare.set(period, publisher);
            return &self.spare;
        };
        let slot = &mut self.slots[at];
        slot.period = number;
        slot.subkey.set(period, publisher);
        &slot.subkey
    }

    /// The slot of a cached subkey. The result is valid until the cache changes.
    #[inline]
    pub(crate) fn find(&self, key_id: &[u8; 8], publisher: &NodeId) -> Option<u16> {
        Some(self.slots.find(&key_of(key_id, publisher))? as u16)
    }

    /// Marks a slot as used and returns its subkey and period index.
    #[inline]
    pub(crate) fn used(&mut self, at: u16) -> (&Subkey, u16) {
        let slot = self.slots.mark_used(at.into());
        (&slot.subkey, slot.period)
    }

    /// Wipes every subkey of a key period and returns their number. Takes linear time.
    pub fn forget(&mut self, key_id: &[u8; 8]) -> usize {
        let before = self.slots.len();
        let id = u64::from_le_bytes(*key_id);
        self.slots.retain(|slot| slot.key[0] != id);
        self.spare.wipe();
        before - self.slots.len()
    }

    /// Wipes every subkey.
    pub fn clear(&mut self) {
        self.slots.clear();
        self.spare.wipe();
    }

    /// The number of cached subkeys.
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    /// Whether the cache is empty.
    pub fn is_empty(&self) -> bool {
        self.slots.len() == 0
    }

    /// The maximum number of subkeys.
    pub fn capacity(&self) -> usize {
        self.slots.capacity()
    }

    /// The number of derivations so far.
    pub fn derivations(&self) -> u64 {
        self.derivations
    }

    /// The number of evictions so far.
    pub fn evictions(&self) -> u64 {
        self.evictions
    }

    /// Bytes of its slots.
    pub fn memory(&self) -> usize {
        self.slots.memory()
    }
}

#[inline]
fn key_of(key_id: &[u8; 8], publisher: &NodeId) -> Key {
    let [first, second] = publisher.prefix();
    Key([u64::from_le_bytes(*key_id), first, second])
}

impl<S: AsRef<[SubkeySlot]> + AsMut<[SubkeySlot]>> Drop for SubkeyCache<S> {
    fn drop(&mut self) {
        // Borrowed storage outlives the cache and must be wiped here.
        self.slots.clear();
    }
}

impl<S: AsRef<[SubkeySlot]> + AsMut<[SubkeySlot]>> fmt::Debug for SubkeyCache<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SubkeyCache")
            .field("len", &self.slots.len())
            .field("capacity", &self.slots.capacity())
            .field("derivations", &self.derivations)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
