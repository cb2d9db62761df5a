//! The heap-allocated form of `Dedup`, the table that recognises copies of publications. Clients
//! and stations use it because it grows on demand. It also adds early eviction and prefetching.
//!
//! When the table is full, `commit_evicting` looks for *covered* entries, whose copies the caller
//! would recognise without the table. The search is bounded, and fails with `DedupFull`.

use super::quota::PublisherQuota;
use super::{BY_ID, DedupFull, EntryRef, HeapDedup, NewEntry, SignatureKey};
use crate::base::id::PublicationHash;
use crate::base::rng::Rng;
use crate::base::time::{Now, WallMs};
use crate::collections::TableKey;
use crate::collections::growth::Growth;
use crate::collections::hash_index::{MAX_SLOTS, RawIndex};
use crate::wire::MAX_BATCH;

impl HeapDedup {
    /// Creates a table for at most `capacity` entries, up to 2^24.
    ///
    /// `shares` is the number of 4-byte quota counters, usually [`SHARES`](super::SHARES). It is
    /// rounded down to a power of two, up to 65,536. Zero disables quotas.
    ///
    /// The first entry allocates the counters, and a sweep of the empty table frees them. Slots
    /// grow by a sixteenth, at most 4 MiB at a time. The index doubles or quadruples: the new one
    /// is zeroed at once (11 MiB for a million entries) and filled incrementally. Both shrink as
    /// entries expire.
    pub fn with_capacity(capacity: usize, shares: usize, rng: &mut Rng) -> Self {
        let capacity = capacity.min(MAX_SLOTS);
        Self::build(
            alloc::vec::Vec::new(),
            Growth::heap(capacity),
            RawIndex::heap(capacity),
            PublisherQuota::heap(shares),
            rng,
        )
    }

    /// Records a publication that is known to be absent, and makes room as in `make_room`.
    ///
    /// A long run of slots may hold nothing to evict, for example the entries of another publisher.
    /// Each commit earns credit for searching past such a run, which bounds the average cost.
    pub(crate) fn commit_evicting(
        &mut self,
        now: Now,
        new: NewEntry<'_>,
        mut covered: impl FnMut(u32, u64) -> bool,
    ) -> Result<EntryRef, DedupFull> {
        self.commit_evicting_dated(now, new, |tag, seq, _| covered(tag, seq))
    }

    /// Like `commit_evicting`, but `covered` also gets the entry's expiry.
    pub(crate) fn commit_evicting_dated(
        &mut self,
        now: Now,
        new: NewEntry<'_>,
        mut covered: impl FnMut(u32, u64, WallMs) -> bool,
    ) -> Result<EntryRef, DedupFull> {
        const SLOTS_PER_SEARCH: usize = 4096;
        /// A publisher at its quota holds a quarter of the slots, so it earns twice what it needs.
        const CREDIT_PER_COMMIT: usize = 8;

        let mut searched = false;
        loop {
            let result = self.commit_new(now, new);
            let Err(full) = result else {
                self.search_credit = (self.search_credit + CREDIT_PER_COMMIT).min(self.used);
                return result;
            };
            if core::mem::replace(&mut searched, true) {
                self.search_credit = self
                    .search_credit
                    .checked_sub(SLOTS_PER_SEARCH)
                    .ok_or(full)?;
            }
            self.make_room_dated(now, full, new.signature, SLOTS_PER_SEARCH, &mut covered);
        }
    }

    /// Evicts one entry if `covered(tag, seq, expiry)` permits it.
    pub(crate) fn evict_if(
        &mut self,
        entry: EntryRef,
        covered: impl FnOnce(u32, u64, WallMs) -> bool,
    ) {
        if self
            .slot(entry)
            .is_some_and(|slot| covered(slot.tag, slot.seq, slot.until))
        {
            self.remove(entry.index);
        }
    }

    /// The expiry of the entry with this signature.
    pub(crate) fn expiry_by_signature(&self, signature: SignatureKey) -> Option<WallMs> {
        Some(self.slot(self.check_signature(signature)?)?.until)
    }

    /// The expiry of the entry with this hash.
    pub(crate) fn expiry_by_id(&self, id: &PublicationHash) -> Option<WallMs> {
        Some(self.slot(self.check(id)?)?.until)
    }

    /// Speeds up the lookups of the next publications, by overlapping their cache misses.
    pub(crate) fn prefetch(&self, next: impl Iterator<Item = (PublicationHash, SignatureKey)>) {
        let keys = |(id, signature): (PublicationHash, SignatureKey)| {
            self.hashes.both([id.prefix(), signature.0])
        };
        // The processor overlaps more loads if no other work lies between them.
        let hashes: heapless::Vec<_, MAX_BATCH> = next.take(MAX_BATCH).map(keys).collect();
        for hash in hashes.as_flattened() {
            self.index.prefetch(*hash);
        }
    }

    /// Speeds up a later removal of `entry`.
    pub(crate) fn prefetch_entry(&self, entry: EntryRef) {
        if let Some(slot) = self.slot(entry) {
            for hash in self.hashes.both(slot.keys) {
                self.index.prefetch(hash);
            }
        }
    }

    /// A keyed hash of `id`, for indexing publications that are not committed yet.
    pub(crate) fn keyed_hash(&self, id: &PublicationHash) -> u64 {
        self.hashes.of(BY_ID, id.prefix())
    }
}
