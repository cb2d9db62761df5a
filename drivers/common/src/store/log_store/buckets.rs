//! A linear hash table on disk, from topics and publishers to their newest entries.
//!
//! An SQLite index cannot tell an absent key from one that damage hides. Here each key has exactly
//! one bucket, which must exist.

use std::collections::btree_map::{BTreeMap, Entry};

use bytes::{Buf, BufMut};
use rusqlite::Result;
use sha2::{Digest, Sha256};
use tidings::NodeId;

use super::meta::Meta;
use super::tables;
use crate::store::sqlite::rows::{Rows, Write, put_topic};

/// The table grows by one bucket when a new record makes any bucket longer than this.
const SPLIT_ABOVE: usize = 32;
/// It shrinks when the last bucket and its origin together are shorter than this.
const MERGE_BELOW: usize = 12;

#[derive(Clone, Copy, Debug)]
pub(super) struct Record {
    hash: u128,
    /// 0 in a new record.
    pub(super) number: u64,
    /// The epoch and the sequence number.
    pub(super) rank: (u64, u64),
}

/// The buckets that one commit changes. Loading a bucket drops its void records.
#[derive(Debug)]
pub(super) struct Buckets<'a> {
    rows: &'a Rows,
    /// The metadata before the commit.
    meta: Meta,
    count: u64,
    loaded: BTreeMap<u64, Vec<Record>>,
    is_damaged: bool,
    /// The buffer for the input of a hash.
    input: Vec<u8>,
    /// The latest input and its hash, without and with a publisher. A stream repeats them.
    hashed: [(Vec<u8>, u128); 2],
}

impl<'a> Buckets<'a> {
    pub(super) fn new(rows: &'a Rows, meta: Meta) -> Self {
        Self {
            rows,
            meta,
            count: meta.buckets,
            loaded: BTreeMap::new(),
            is_damaged: false,
            input: Vec::new(),
            hashed: Default::default(),
        }
    }

    /// Replaces the record of a key by what `change` makes of it, and returns the old one.
    pub(super) fn update(
        &mut self,
        topic: &str,
        publisher: Option<NodeId>,
        change: impl FnOnce(&mut Record),
    ) -> Result<Record> {
        let hash = self.hash(topic, publisher);
        let bucket = self.load(bucket_of(hash, self.count))?;
        if let Some(record) = bucket.iter_mut().find(|record| record.hash == hash) {
            let old = *record;
            change(record);
            return Ok(old);
        }
        let old = Record {
            hash,
            number: 0,
            rank: (0, 0),
        };
        let mut record = old;
        change(&mut record);
        bucket.push(record);
        if bucket.len() > SPLIT_ABOVE {
            self.split()?;
        }
        Ok(old)
    }

    /// Merges up to `limit` buckets that are nearly empty without the entries up to `removed`.
    pub(super) fn shrink(&mut self, removed: u64, limit: u64) -> Result<()> {
        let least = self.count.saturating_sub(limit).max(1);
        while self.count > least {
            let last = self.count - 1;
            let mut length = 0;
            for key in [last, origin_of(last)] {
                let bucket = self.load(key)?;
                bucket.retain(|record| record.number > removed);
                length += bucket.len();
            }
            if length >= MERGE_BELOW {
                break;
            }
            let records = self.loaded.remove(&last).unwrap_or_default();
            self.load(origin_of(last))?.extend(records);
            self.count = last;
        }
        Ok(())
    }

    /// Returns the changes, and records them in `meta`.
    pub(super) fn finish(self, meta: &mut Meta) -> Vec<Write> {
        meta.buckets = self.count;
        if self.is_damaged {
            meta.lost = self.meta.last;
        }
        let rows = self.loaded.iter().map(|(key, records)| {
            Write::put(tables::BUCKETS, *key, |body| {
                for record in records {
                    body.put_u128(record.hash);
                    body.put_u64(record.number);
                    body.put_u64(record.rank.0);
                    body.put_u64(record.rank.1);
                }
            })
        });
        let merged = (self.count < self.meta.buckets)
            .then(|| Write::Delete(tables::BUCKETS, self.count..=self.meta.buckets - 1));
        merged.into_iter().chain(rows).collect()
    }

    fn split(&mut self) -> Result<()> {
        let new = self.count;
        let moved = self
            .load(origin_of(new))?
            .extract_if(.., |record| bucket_of(record.hash, new + 1) == new)
            .collect();
        self.loaded.insert(new, moved);
        self.count += 1;
        Ok(())
    }

    /// A damaged bucket starts again empty.
    fn load(&mut self, key: u64) -> Result<&mut Vec<Record>> {
        Ok(match self.loaded.entry(key) {
            Entry::Occupied(loaded) => loaded.into_mut(),
            Entry::Vacant(place) => {
                let stored = self.rows.get(tables::BUCKETS, key, decode)?;
                self.is_damaged |= stored.is_none();
                let mut records = stored.unwrap_or_default();
                records.retain(|record| record.number > self.meta.removed);
                place.insert(records)
            }
        })
    }

    fn hash(&mut self, topic: &str, publisher: Option<NodeId>) -> u128 {
        let input = &mut self.input;
        input.clear();
        input.put_slice(&self.meta.salt);
        put_topic(input, topic);
        if let Some(publisher) = publisher {
            input.put_slice(publisher.as_bytes());
        }
        let (latest, hash) = &mut self.hashed[usize::from(publisher.is_some())];
        if latest != input {
            *hash = Sha256::digest(&input).as_slice().get_u128();
            std::mem::swap(latest, input);
        }
        *hash
    }
}

fn decode(mut body: &[u8]) -> Option<Vec<Record>> {
    let mut records = Vec::new();
    while !body.is_empty() {
        records.push(Record {
            hash: body.try_get_u128().ok()?,
            number: body.try_get_u64().ok()?,
            rank: (body.try_get_u64().ok()?, body.try_get_u64().ok()?),
        });
    }
    Some(records)
}

/// Takes as many low bits of the hash's first half as `count` buckets need.
fn bucket_of(hash: u128, count: u64) -> u64 {
    let key = (hash >> 64) as u64 % count.next_power_of_two();
    if key < count { key } else { origin_of(key) }
}

/// Returns the bucket from which `key` is split, by clearing its highest bit.
fn origin_of(key: u64) -> u64 {
    key - (1 << key.ilog2())
}
