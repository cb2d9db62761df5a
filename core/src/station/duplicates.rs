//! Recognises publications that the station has already accepted, or *admitted*, so that it does
//! not deliver them twice.
//!
//! Copies are normal, because publishers resend, and because they send to several stations of a
//! mesh (cluster). The table has an entry for each admitted publication, found by its signature or
//! its hash. `Station::verify` lists the exceptions, such as the publications for a log that
//! stations share. The entry also holds the number of subscribers, so that the station can answer a
//! copy as it answered the original. Only a verified publication changes the table.
//!
//! An entry normally stays until its publication expires. It is evicted early only if the range of
//! admitted numbers of its sequence (one publisher's run on one topic) still keeps copies out:
//!
//! - Above a quarter of its capacity, the table evicts entries that lie far behind in their
//!   sequence. Fast streams therefore never fill it.
//! - A full table also evicts entries in a contiguous range of numbers.
//!
//! If no entry can be evicted, or if a publication's own entry may have been, the station refuses
//! the publication as `dedup_full`. It makes an exception for the entries of another station's
//! persistent log, and for the messages of calls that a peer forwards.

use alloc::string::String;
use core::num::NonZeroU64;

use super::types::{SequenceKey, sequence_key};
use crate::api::limits::MemoryReport;
use crate::api::limits::fleet::{SEQUENCES, room_for};
use crate::base::rng::Rng;
use crate::base::time::Now;
use crate::collections::interner::{self, Interner};
use crate::inbound::dedup::{DedupFull, EntryRef, HeapDedup, NewEntry, SHARES, SignatureKey};
use crate::wire::{Identity, NUMBER_LIMIT, Publication, Via};
use crate::{NodeId, PublicationHash, RealmId};

/// The most sequences whose range is tracked.
const MAX_SEQUENCES: usize = room_for(SEQUENCES);
/// The entries examined in one step of eviction.
const EVICTION_SCAN: usize = 4096;
/// The insertions between two steps that evict entries which lie far behind.
const TRIM_INTERVAL: u64 = EVICTION_SCAN as u64 / 2;
/// The distance from the highest number at which a publication lies far behind. A client with
/// default limits has fewer publications in flight.
const FAR_BEHIND: u64 = 8192;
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
    /// The start of the earliest former range of which entries were evicted.
    evicted_from: Option<NonZeroU64>,
}

impl AdmittedRange {
    fn contains(&self, seq: u64) -> bool {
        (self.first..=self.last).contains(&seq)
    }

    fn is_far_behind(&self, seq: u64) -> bool {
        self.last.saturating_sub(seq) >= FAR_BEHIND
    }

    /// Whether this number is refused once its entry may have been evicted.
    fn covers(&self, seq: u64) -> bool {
        self.contains(seq) || self.is_far_behind(seq)
    }

    /// Whether an evicted entry can have had this number.
    fn has_covered(&self, seq: u64) -> bool {
        self.covers(seq) || self.evicted_from.is_some_and(|from| from.get() <= seq)
    }

    fn add(&mut self, seq: u64, evicted_up_to: u64) {
        if self.last != 0 && seq == self.last + 1 {
            self.last = seq;
        } else if seq + 1 == self.first {
            self.first = seq;
        } else if seq > self.last {
            let has_evicted = self.first <= evicted_up_to;
            let evicted_from = NonZeroU64::new(self.first).filter(|_| has_evicted);
            self.evicted_from = self.evicted_from.or(evicted_from);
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
    /// The entry for this sequence number may have been evicted. The station cannot tell a copy
    /// from a new publication, so it can only refuse it.
    Evicted,
}

/// The keys under which a new publication will be remembered.
#[derive(Debug)]
pub(super) struct Fingerprint {
    pub(super) hash: PublicationHash,
    signature: SignatureKey,
    sequence: u32,
}

/// Caches the key of the latest sequence, because consecutive publications often share it.
#[derive(Debug, Default)]
struct LastSequence {
    fields: Option<(NodeId, RealmId, Option<u64>, bool)>,
    topic: String,
    key: SequenceKey,
}

impl LastSequence {
    #[inline]
    fn key_of(&mut self, next: &Publication<'_>) -> SequenceKey {
        let fields = Some((next.publisher, next.realm, next.epoch, next.one));
        if self.fields != fields || self.topic != next.topic {
            (self.fields, self.key) = (fields, sequence_key(next));
            self.topic.clear();
            self.topic.push_str(next.topic);
        }
        self.key
    }
}

#[derive(Debug)]
pub(super) struct Duplicates {
    entries: HeapDedup,
    ranges: Interner<SequenceKey, AdmittedRange>,
    last_sequence: LastSequence,
    inserted: u64,
}

impl Duplicates {
    pub(super) fn new(capacity: usize, rng: &mut Rng) -> Self {
        Self {
            entries: HeapDedup::with_capacity(capacity, SHARES, rng),
            ranges: Interner::new(MAX_SEQUENCES, rng),
            last_sequence: LastSequence::default(),
            inserted: 0,
        }
    }

    /// Loads the table's entries for publications that are about to be checked.
    pub(super) fn prefetch<'a>(
        &self,
        publisher: &[u8; 32],
        next: impl Iterator<Item = Identity<'a>>,
    ) {
        let keys = |(hash, id): Identity<'_>| (*hash, self.entries.signature_key(publisher, &id));
        self.entries.prefetch(next.map(keys));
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
            let key = self.last_sequence.key_of(publication);
            self.ranges.tag(now, key, publication.expires_at())
        });
        if self.ranges.may_be_copy(sequence, publication.seq)
            && let Some(range) = self.ranges.value_mut(sequence)
            && range.has_covered(publication.seq)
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
        self.inserted += 1;
        if self.inserted.is_multiple_of(TRIM_INTERVAL)
            && self.entries.len() > self.entries.capacity() / 4
        {
            let evict = evictor(&mut self.ranges, AdmittedRange::is_far_behind);
            self.entries
                .make_room(now, DedupFull::Table, entry.signature, EVICTION_SCAN, evict);
        }
        let evict = evictor(&mut self.ranges, AdmittedRange::covers);
        self.entries.commit_evicting(now, entry, evict)?;
        let evicted_up_to = self.ranges.evicted_up_to(entry.tag);
        if let Some(range) = self.ranges.value_mut(entry.tag) {
            range.add(publication.seq, evicted_up_to);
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

    /// Forgets a publication that was not stored, so that a copy counts as new.
    pub(super) fn forget(&mut self, publication: &Publication<'_>) {
        self.entries.forget(&publication.hash());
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
        let Self {
            entries, ranges, ..
        } = self;
        report.add("dedup", entries.len(), entries.capacity(), entries.memory());
        report.add(
            "numberings",
            ranges.len(),
            ranges.capacity(),
            ranges.memory(),
        );
    }
}

/// Returns a function that decides on the eviction of an entry by `rule`, and records it.
fn evictor(
    ranges: &mut Interner<SequenceKey, AdmittedRange>,
    rule: impl Fn(&AdmittedRange, u64) -> bool,
) -> impl FnMut(u32, u64) -> bool {
    move |tag, mark| {
        let seq = mark % NUMBER_LIMIT;
        ranges.try_evict(tag, seq, |_, range| rule(range, seq))
    }
}

/// Packs the sequence number and the subscriber count into the one number that an entry holds.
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
            range.add(seq, 0);
            assert!((1..70).filter(|seq| range.contains(*seq)).eq(expected));
        }
    }

    #[test]
    fn evicted_numbers_stay_covered_after_a_gap() {
        for (evicted_up_to, is_covered) in [(0, false), (12, true)] {
            let mut range = AdmittedRange::default();
            (10..=20).for_each(|seq| range.add(seq, 0));
            range.add(25, evicted_up_to);
            range.add(30, evicted_up_to);
            assert_eq!(range.has_covered(12), is_covered);
            assert!(!range.has_covered(9));
        }
    }
}
