//! A linear hash table on disk, from topics and publishers to their newest entries in a station's
//! message log. With it, a commit finds the *last value* (newest message) that a new entry
//! replaces, without a scan.
//!
//! An SQLite index cannot tell an absent key from one that damage hides. Here each key has exactly
//! one bucket, which must exist.
//!
//! A changed bucket waits in memory until a *sweep* reaches it. The sweep goes through the keys in
//! order, so that neighbours share the write of their page.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, BufMut};
use rusqlite::Result;
use sha2::{Digest, Sha256};
use tidings::NodeId;

use super::meta::Meta;
use super::tables;
use crate::sqlite::rows::{Rows, Write, put_topic};

/// The table grows by one bucket when a new record makes any bucket longer than this.
const SPLIT_ABOVE: usize = 32;
/// It shrinks when the last bucket and its origin together are shorter than this.
const MERGE_BELOW: usize = 12;
const RECORD_BYTES: usize = 40;
/// The buckets that stay in memory between commits. They take about 24 MiB, and hold about 200,000
/// topics with one publisher each.
pub(super) const MAX_CACHED: usize = 24 * 1024;

pub(super) type Hash = [u8; 16];

#[derive(Clone, Copy, Debug)]
pub(super) struct Record {
    pub(super) hash: Hash,
    pub(super) number: u64,
    /// The epoch and the sequence number.
    pub(super) rank: (u64, u64),
}

/// The buckets in memory. The methods that take `meta` keep its `buckets` and `lost` current.
#[derive(Debug, Default)]
pub(super) struct Buckets {
    /// Those that equal their rows, apart from void records.
    clean: BTreeMap<u64, Vec<Record>>,
    changed: BTreeMap<u64, Vec<Record>>,
    /// The keys that have split or merged. Their rows must change together with `meta.buckets`.
    reshaped: BTreeSet<u64>,
    /// The key at which the sweep continues.
    swept: u64,
}

impl Buckets {
    /// Returns the record with this hash, unless it is void.
    pub(super) fn get(
        &mut self,
        rows: &Rows,
        meta: &mut Meta,
        hash: Hash,
    ) -> Result<Option<Record>> {
        let bucket = self.load(rows, meta, bucket_of(hash, meta.buckets))?;
        let found = bucket.iter().find(|record| record.hash == hash);
        Ok(found.copied().filter(|record| record.number > meta.removed))
    }

    /// Adds or replaces a record, and lets the table grow.
    pub(super) fn put(&mut self, rows: &Rows, meta: &mut Meta, record: Record) -> Result<()> {
        let bucket = self.change(rows, meta, bucket_of(record.hash, meta.buckets))?;
        if insert(bucket, record, meta.removed) && bucket.len() > SPLIT_ABOVE {
            self.split(rows, meta)?;
        }
        Ok(())
    }

    /// Takes records from the journal, except where the table has later ones. It goes bucket by
    /// bucket, because in the journal's order each record would miss the processor's cache.
    pub(super) fn restore(
        &mut self,
        rows: &Rows,
        meta: &mut Meta,
        records: &mut [Record],
        max_cached: usize,
    ) -> Result<()> {
        let count = meta.buckets;
        let key_of = |record: &Record| bucket_of(record.hash, count);
        let is_later = |new: &Record, bucket: &[Record]| {
            let old = bucket.iter().find(|old| old.hash == new.hash);
            old.is_none_or(|old| old.number < new.number)
        };
        records.sort_unstable_by_key(key_of);
        for group in records.chunk_by(|a, b| key_of(a) == key_of(b)) {
            let key = key_of(&group[0]);
            let stored = self.load(rows, meta, key)?;
            if group.iter().any(|record| is_later(record, stored)) {
                let bucket = self.change(rows, meta, key)?;
                for record in group {
                    if is_later(record, bucket) {
                        insert(bucket, *record, meta.removed);
                    }
                }
            }
            self.evict(max_cached);
        }
        Ok(())
    }

    /// Merges up to `limit` buckets that are nearly empty.
    pub(super) fn shrink(&mut self, rows: &Rows, meta: &mut Meta, limit: u64) -> Result<()> {
        let least = meta.buckets.saturating_sub(limit).max(1);
        while meta.buckets > least {
            let last = meta.buckets - 1;
            let mut length = 0;
            for key in [last, origin_of(last)] {
                let bucket = self.load(rows, meta, key)?;
                bucket.retain(|record| record.number > meta.removed);
                bucket.shrink_to_fit();
                length += bucket.len();
            }
            if length >= MERGE_BELOW {
                break;
            }
            let changed = self.changed.remove(&last);
            let records = changed.or_else(|| self.clean.remove(&last));
            let origin = self.change(rows, meta, origin_of(last))?;
            origin.extend(records.unwrap_or_default());
            self.reshaped.extend([last, origin_of(last)]);
            meta.buckets = last;
        }
        Ok(())
    }

    /// Adds the writes for the splits and merges since the previous call.
    pub(super) fn write_reshaped(&mut self, meta: &Meta, writes: &mut Vec<Write>) {
        let keys = std::mem::take(&mut self.reshaped);
        if let Some(&last) = keys.last().filter(|last| **last >= meta.buckets) {
            writes.push(Write::Delete(tables::BUCKETS, meta.buckets..=last));
        }
        writes.extend(keys.into_iter().filter_map(|key| self.write(meta, key)));
    }

    /// Adds the writes of up to `count` changed buckets. Returns whether the sweep has passed the
    /// end of the table, after which it starts again.
    pub(super) fn sweep(&mut self, meta: &Meta, count: usize, writes: &mut Vec<Write>) -> bool {
        let (start, mut has_wrapped) = (self.swept, false);
        let in_turn = self
            .changed
            .range(start..)
            .chain(self.changed.range(..start));
        for key in Vec::from_iter(in_turn.take(count).map(|(key, _)| *key)) {
            writes.extend(self.write(meta, key));
            has_wrapped |= key < start;
            self.swept = key + 1;
        }
        has_wrapped
    }

    /// The number of buckets whose rows are outdated.
    pub(super) fn changed(&self) -> usize {
        self.changed.len()
    }

    /// The number of buckets in memory.
    pub(super) fn cached(&self) -> usize {
        self.clean.len() + self.changed.len()
    }

    /// Forgets unchanged buckets while more than `limit` buckets are in memory.
    pub(super) fn evict(&mut self, limit: usize) {
        while self.cached() > limit && self.clean.pop_first().is_some() {}
    }

    fn write(&mut self, meta: &Meta, key: u64) -> Option<Write> {
        let mut records = self.changed.remove(&key)?;
        records.retain(|record| record.number > meta.removed);
        let row = Write::put(tables::BUCKETS, key, |body| {
            body.reserve(RECORD_BYTES * records.len());
            for record in &records {
                body.put_slice(&record.hash);
                body.put_u64(record.number);
                body.put_u64(record.rank.0);
                body.put_u64(record.rank.1);
            }
        });
        records.shrink_to_fit();
        self.clean.insert(key, records);
        Some(row)
    }

    fn split(&mut self, rows: &Rows, meta: &mut Meta) -> Result<()> {
        let new = meta.buckets;
        let moved = self
            .change(rows, meta, origin_of(new))?
            .extract_if(.., |record| bucket_of(record.hash, new + 1) == new)
            .collect();
        self.changed.insert(new, moved);
        self.reshaped.extend([new, origin_of(new)]);
        meta.buckets += 1;
        Ok(())
    }

    /// Returns a bucket whose row the caller makes outdated.
    fn change(&mut self, rows: &Rows, meta: &mut Meta, key: u64) -> Result<&mut Vec<Record>> {
        Ok(match self.changed.entry(key) {
            Entry::Occupied(changed) => changed.into_mut(),
            Entry::Vacant(place) => place.insert(match self.clean.remove(&key) {
                Some(records) => records,
                None => read(rows, meta, key)?.unwrap_or_default(),
            }),
        })
    }

    fn load(&mut self, rows: &Rows, meta: &mut Meta, key: u64) -> Result<&mut Vec<Record>> {
        Ok(match self.changed.entry(key) {
            Entry::Occupied(changed) => changed.into_mut(),
            Entry::Vacant(as_changed) => match self.clean.entry(key) {
                Entry::Occupied(clean) => clean.into_mut(),
                Entry::Vacant(as_clean) => match read(rows, meta, key)? {
                    Some(records) => as_clean.insert(records),
                    // A damaged bucket starts again empty, and the sweep replaces its row.
                    None => as_changed.insert(Vec::new()),
                },
            },
        })
    }
}

/// Computes the hashes of records.
#[derive(Debug, Default)]
pub(super) struct Hasher {
    /// The buffer for the input of a hash.
    input: Vec<u8>,
    /// The latest input and its hash, without and with a publisher. A stream repeats them.
    hashed: [(Vec<u8>, Hash); 2],
}

impl Hasher {
    pub(super) fn hash(&mut self, meta: &Meta, topic: &str, publisher: Option<NodeId>) -> Hash {
        let input = &mut self.input;
        input.clear();
        input.put_slice(&meta.salt);
        put_topic(input, topic);
        if let Some(publisher) = publisher {
            input.put_slice(publisher.as_bytes());
        }
        let (latest, hash) = &mut self.hashed[usize::from(publisher.is_some())];
        if latest != input {
            Sha256::digest(&input).as_slice().copy_to_slice(hash);
            std::mem::swap(latest, input);
        }
        *hash
    }
}

/// Returns whether the record is new. The records up to the number `removed` then make room.
fn insert(bucket: &mut Vec<Record>, record: Record, removed: u64) -> bool {
    if let Some(old) = bucket.iter_mut().find(|old| old.hash == record.hash) {
        *old = record;
        return false;
    }
    bucket.retain(|old| old.number > removed);
    // Doubling the capacity would waste a third of the cache.
    bucket.reserve_exact(1);
    bucket.push(record);
    true
}

/// Returns `None` if the row is damaged, and records that in `meta`.
fn read(rows: &Rows, meta: &mut Meta, key: u64) -> Result<Option<Vec<Record>>> {
    let records = rows.get(tables::BUCKETS, key, decode)?;
    if records.is_none() {
        meta.lost = meta.last;
    }
    Ok(records)
}

fn decode(mut body: &[u8]) -> Option<Vec<Record>> {
    let mut records = Vec::with_capacity(body.len() / RECORD_BYTES);
    while !body.is_empty() {
        records.push(Record {
            hash: body.try_get_u128().ok()?.to_be_bytes(),
            number: body.try_get_u64().ok()?,
            rank: (body.try_get_u64().ok()?, body.try_get_u64().ok()?),
        });
    }
    Some(records)
}

/// Takes as many low bits of the hash's first half as `count` buckets need.
fn bucket_of(hash: Hash, count: u64) -> u64 {
    let key = hash.as_slice().get_u64() % count.next_power_of_two();
    if key < count { key } else { origin_of(key) }
}

/// Returns the bucket from which `key` is split, by clearing its highest bit.
fn origin_of(key: u64) -> u64 {
    key - (1 << key.ilog2())
}
