//! Recognises publications that the station has already admitted.
//!
//! Each publication has an entry until it expires. A full table evicts entries early if they lie
//! in a contiguous range of sequence numbers, because the range then keeps their copies out.

use super::types::{SequenceKey, sequence_key};
use crate::PublicationHash;
use crate::collections::interner::{self, Interner};
use crate::inbound::dedup::{DedupFull, EntryRef, HeapDedup, NewEntry, SHARES, SignatureKey};
use crate::limits::MemoryReport;
use crate::rng::Rng;
use crate::time::Now;
use crate::wire::{NUMBER_LIMIT, Publication, Via};

/// The most sequences whose range is tracked.
const MAX_SEQUENCES: usize = 1 << 16;
/// The most entries examined to find one that can be evicted.
const EVICTION_SCAN: usize = 4096;
/// The most entries examined in one sweep.
const SWEEP_SCAN: usize = 1 << 16;
/// An entry's mark holds the sequence number below `NUMBER_LIMIT` and the subscriber count above.
/// The count saturates at this value.
const MAX_SUBSCRIBERS: u64 = FROM_PEER - 1;
/// The two highest counts mark a publication that only a peer has sent. They stand for no
/// subscriber and for at least one.
const FROM_PEER: u64 = u64::MAX / NUMBER_LIMIT - 1;

/// The latest contiguous range of admitted sequence numbers. A gap starts a new range.
#[derive(Clone, Copy, Debug, Default)]
struct AdmittedRange {
    first: u64,
    last: u64,
}

impl AdmittedRange {
    fn contains(&self, seq: u64) -> bool {
        (self.first..=self.last).contains(&seq)
    }

    fn add(&mut self, seq: u64) {
        if self.last != 0 && seq == self.last + 1 {
            self.last = seq;
        } else if seq + 1 == self.first {
            self.first = seq;
        } else if seq > self.last {
            (self.first, self.last) = (seq, seq);
        }
    }
}

#[derive(Debug)]
pub(super) enum Lookup {
    New(Fingerprint),
    /// A copy, with a lower bound on the subscribers that the original reached. The bound is zero
    /// only if it reached none.
    Copy(u64),
    /// Like `Copy`, but the original came from a peer and was therefore not forwarded.
    Unforwarded(EntryRef, u64),
    /// The sequence number was admitted, but its entry is evicted. This is either a copy or a
    /// different publication from a cloned publisher, so the station can only refuse it.
    Evicted,
}

/// The keys under which a new publication will be remembered.
#[derive(Debug)]
pub(super) struct Fingerprint {
    hash: PublicationHash,
    signature: SignatureKey,
    sequence: u32,
}

#[derive(Debug)]
pub(super) struct Duplicates {
    entries: HeapDedup,
    ranges: Interner<SequenceKey, AdmittedRange>,
}

impl Duplicates {
    pub(super) fn new(capacity: usize, rng: &mut Rng) -> Self {
        Self {
            entries: HeapDedup::with_capacity(capacity, SHARES, rng),
            ranges: Interner::new(MAX_SEQUENCES, rng),
        }
    }

    /// Looks up a publication.
    ///
    /// A copy that has an entry is not verified again. For any other publication, `verify` runs
    /// before any state changes.
    pub(super) fn check<E>(
        &mut self,
        now: Now,
        publication: &Publication<'_>,
        verify: impl FnOnce(&PublicationHash) -> Result<(), E>,
    ) -> Result<Lookup, E> {
        let publisher = publication.publisher.as_bytes();
        let signature = self
            .entries
            .signature_key(publisher, &publication.signature_id());
        let copy = |entry| {
            let found = self.entries.entry(entry);
            found.map_or(Lookup::Evicted, |(_, mark)| match mark / NUMBER_LIMIT {
                count @ FROM_PEER.. => Lookup::Unforwarded(entry, count - FROM_PEER),
                count => Lookup::Copy(count),
            })
        };
        if let Some(entry) = self.entries.check_signature(signature) {
            return Ok(copy(entry));
        }
        let hash = publication.hash();
        if let Some(entry) = self.entries.check(&hash) {
            return Ok(copy(entry));
        }
        verify(&hash)?;
        // Without an epoch, a restart would look like a copy. Such sequences get no range.
        let sequence = publication.epoch.map_or(interner::NONE, |_| {
            let key = sequence_key(publication);
            self.ranges.tag(now, key, publication.expires_at())
        });
        if self.ranges.may_be_copy(sequence, publication.seq)
            && let Some(range) = self.ranges.value_mut(sequence)
            && range.contains(publication.seq)
        {
            return Ok(Lookup::Evicted);
        }
        Ok(Lookup::New(Fingerprint {
            hash,
            signature,
            sequence,
        }))
    }

    /// Remembers a new publication and the number of subscribers that it reaches.
    pub(super) fn insert(
        &mut self,
        now: Now,
        publication: &Publication<'_>,
        fingerprint: &Fingerprint,
        via: Via,
        subscribers: u64,
    ) -> Result<(), DedupFull> {
        let entry = NewEntry {
            id: &fingerprint.hash,
            signature: fingerprint.signature,
            until: publication.expires_at(),
            tag: fingerprint.sequence,
            seq: mark(publication, via, subscribers),
        };
        if let Err(full) = self.entries.commit(now, entry) {
            let evict = |tag, mark| {
                let seq = mark % NUMBER_LIMIT;
                self.ranges
                    .try_evict(tag, seq, |_, range| range.contains(seq))
            };
            self.entries
                .make_room(now, full, entry.signature, EVICTION_SCAN, evict);
            self.entries.commit(now, entry)?;
        }
        if let Some(range) = self.ranges.value_mut(entry.tag) {
            range.add(publication.seq);
        }
        Ok(())
    }

    /// Records that a node has submitted a publication that first came from a peer.
    pub(super) fn set_forwarded(
        &mut self,
        entry: EntryRef,
        publication: &Publication<'_>,
        subscribers: u64,
    ) {
        self.entries
            .set_seq(entry, mark(publication, Via::Direct, subscribers));
    }

    /// Drops expired entries and ranges.
    pub(super) fn sweep(&mut self, now: Now) {
        self.entries.sweep(now, SWEEP_SCAN);
        self.ranges.sweep(now);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.ranges.is_empty()
    }

    pub(super) fn report_memory(&self, report: &mut MemoryReport) {
        let Self { entries, ranges } = self;
        report.add("dedup", entries.len(), entries.capacity(), entries.memory());
        report.add(
            "numberings",
            ranges.len(),
            ranges.capacity(),
            ranges.memory(),
        );
    }
}

fn mark(publication: &Publication<'_>, via: Via, subscribers: u64) -> u64 {
    let count = match via {
        Via::Mesh if !publication.one => FROM_PEER + subscribers.min(1),
        _ => subscribers.min(MAX_SUBSCRIBERS),
    };
    publication.seq + count * NUMBER_LIMIT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_grows_at_both_ends_and_restarts_after_a_gap() {
        let mut range = AdmittedRange::default();
        for (seq, expected) in [
            (50, 50..=50),
            (51, 50..=51),
            (49, 49..=51),
            (60, 60..=60),
            (55, 60..=60),
        ] {
            range.add(seq);
            assert!((1..70).filter(|seq| range.contains(*seq)).eq(expected));
        }
    }
}
