//! Counts each publisher's entries in the duplicate table, across all its topics and runs, to
//! enforce a quota.
//!
//! The low 16 bits of a signature key select the counter. Publishers with the same counter share a
//! quota. With 4096 counters that affects one pair in 4096, and the pairs depend on the seed.
//!
//! `Dedup` consults the counts once it is more than half full, so that one publisher cannot fill
//! it.

use crate::collections::growth::Growth;

/// The number of bits of a signature key that select the counter.
pub(super) const SHARE_BITS: u32 = 16;

/// The default number of quota counters (16 KiB).
pub const SHARES: usize = 4096;

/// The counters. Their number is zero or a power of two.
#[derive(Debug)]
pub(super) struct PublisherQuota<C> {
    counts: C,
    growth: Growth<C>,
}

#[cfg(feature = "alloc")]
impl PublisherQuota<alloc::vec::Vec<u32>> {
    pub(super) fn heap(wanted: usize) -> Self {
        Self {
            counts: alloc::vec::Vec::new(),
            growth: Growth::heap(counter_count(wanted)),
        }
    }
}

impl<C: AsRef<[u32]> + AsMut<[u32]>> PublisherQuota<C> {
    pub(super) fn new(counts: C) -> Self {
        let growth = Growth::fixed(counter_count(counts.as_ref().len()));
        Self { counts, growth }
    }

    /// The index of the publisher's counter, or `None` if quotas are disabled.
    #[inline]
    pub(super) fn of(&self, signature: [u64; 2]) -> Option<usize> {
        let last = self.growth.max.checked_sub(1)?;
        Some(share_of(signature) & last)
    }

    /// The value of the publisher's counter, or `None` if quotas are disabled.
    pub(super) fn held(&self, signature: [u64; 2]) -> Option<u32> {
        let index = self.of(signature)?;
        Some(self.counts.as_ref().get(index).map_or(0, |held| *held))
    }

    pub(super) fn count(&mut self, signature: [u64; 2], change: i32) {
        let Some(index) = self.of(signature) else {
            return;
        };
        if self.counts.as_ref().len() < self.growth.max {
            self.growth.resize(&mut self.counts, self.growth.max);
        }
        if let Some(held) = self.counts.as_mut().get_mut(index) {
            *held = held.saturating_add_signed(change);
        }
    }

    /// Frees the storage. Every counter must be 0.
    pub(super) fn shrink(&mut self) {
        self.growth.resize(&mut self.counts, 0);
    }

    pub(super) fn memory(&self) -> usize {
        size_of_val(self.counts.as_ref())
    }

    #[cfg(test)]
    pub(super) fn capacity(&self) -> usize {
        self.growth.max
    }
}

/// The publisher's bits of a signature key.
#[inline]
pub(super) fn share_of(signature: [u64; 2]) -> usize {
    (signature[1] & ((1 << SHARE_BITS) - 1)) as usize
}

/// Rounds a number of counters down to a power of two that the bits can address.
fn counter_count(wanted: usize) -> usize {
    wanted
        .min(1 << SHARE_BITS)
        .checked_ilog2()
        .map_or(0, |bits| 1 << bits)
}
