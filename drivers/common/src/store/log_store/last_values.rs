//! The marks that say which entries are last values.

use std::collections::btree_map::{
    BTreeMap,
    Entry::{Occupied, Vacant},
};

use bytes::BufMut;
use rusqlite::Result;
use tidings::store::{Commit, Entry, Rank};

use super::buckets::{Buckets, Record};
use super::entries;
use super::meta::Meta;
use super::tables;
use crate::store::sqlite::rows::{Rows, Write};

/// The number of entries that share a row of marks.
pub(super) const BLOCK: u64 = 4096;

/// The marks of one block.
#[derive(Debug)]
pub(super) struct Marks {
    /// Whether damage has erased marks.
    pub(super) is_damaged: bool,
    bits: [u8; BLOCK as usize / 8],
}

impl Marks {
    fn empty(is_damaged: bool) -> Self {
        Self {
            is_damaged,
            bits: [0; _],
        }
    }

    pub(super) fn load(rows: &Rows, block: u64) -> Result<Self> {
        let stored = rows.get(tables::MARKS, block, |body| {
            let (flag, bits) = body.split_first()?;
            Some(Self {
                is_damaged: *flag != 0,
                bits: bits.try_into().ok()?,
            })
        })?;
        Ok(stored.unwrap_or_else(|| Self::empty(true)))
    }

    /// Returns the marked numbers in order.
    pub(super) fn numbers(&self, block: u64) -> impl Iterator<Item = u64> {
        let bytes = (0..).zip(self.bits).filter(|(_, byte)| *byte != 0);
        bytes.flat_map(move |(index, byte)| {
            let bits = (0..8).filter(move |bit| byte & (1 << bit) != 0);
            bits.map(move |bit| block * BLOCK + index * 8 + bit)
        })
    }

    fn set(&mut self, number: u64, is_marked: bool) {
        let byte = &mut self.bits[(number % BLOCK / 8) as usize];
        *byte = *byte & !(1 << (number % 8)) | u8::from(is_marked) << (number % 8);
    }
}

/// Returns the marks that a commit changes. `meta.last` does not include the commit yet.
pub(super) fn append(
    rows: &Rows,
    meta: &Meta,
    buckets: &mut Buckets<'_>,
    commit: &Commit,
) -> Result<Vec<Write>> {
    let mut blocks = BTreeMap::new();
    let mut mark = |number: u64, is_marked| -> Result<()> {
        let block = number / BLOCK;
        let marks = match blocks.entry(block) {
            Occupied(loaded) => loaded.into_mut(),
            Vacant(place) if meta.is_empty() || block > meta.last / BLOCK => {
                place.insert(Marks::empty(false))
            }
            Vacant(place) => place.insert(Marks::load(rows, block)?),
        };
        marks.set(number, is_marked);
        Ok(())
    };
    for (entry, rank) in &commit.entries {
        let (topic, number) = (&*entry.topic, entry.number);
        let is_last = match rank {
            _ if topic.is_empty() => false,
            Some(rank) => raise(rows, buckets, commit, (entry, *rank))?,
            None => true,
        };
        mark(number, is_last)?;
        if is_last {
            let old = buckets.update(topic, None, |record| record.number = number)?;
            if old.number != 0 {
                mark(old.number, false)?;
            }
        }
    }
    let row = |(block, marks): (u64, Marks)| {
        Write::put(tables::MARKS, block, |body| {
            body.put_u8(marks.is_damaged.into());
            body.put_slice(&marks.bits);
        })
    };
    Ok(blocks.into_iter().map(row).collect())
}

/// Returns whether an entry becomes the last value, and records it if it does. See [`Rank`].
fn raise(
    rows: &Rows,
    buckets: &mut Buckets<'_>,
    commit: &Commit,
    (entry, rank): (&Entry, Rank),
) -> Result<bool> {
    let (new, publisher) = ((rank.epoch, rank.seq), Some(rank.publisher));
    let outranks = |old: &Record| old.number == 0 || old.rank < new;
    let old = buckets.update(&entry.topic, publisher, |record| {
        if outranks(record) {
            (record.number, record.rank) = (entry.number, new);
        }
    })?;
    if outranks(&old) || old.rank.0 == rank.epoch {
        return Ok(outranks(&old));
    }
    let follows = match commit
        .entries
        .binary_search_by_key(&old.number, |(entry, _)| entry.number)
    {
        Ok(index) => entry.follows(&commit.entries[index].0),
        // A damaged entry stays the last value, so that its readers get a notice.
        Err(_) => entries::get(rows, old.number)?.is_some_and(|latest| entry.follows(&latest)),
    };
    if follows {
        buckets.update(&entry.topic, publisher, |record| {
            record.number = entry.number
        })?;
    }
    Ok(follows)
}
