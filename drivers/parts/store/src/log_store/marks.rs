//! One bit for each entry of a station's message log, which says whether it is the last value
//! (newest message) of its topic.
//!
//! These *marks* let a read of last values skip all other entries. A row holds the marks of `BLOCK`
//! entries. A changed block stays in memory until `write`, and the journal protects its changes
//! meanwhile. If a row is missing or invalid, its block starts empty and stays flagged as damaged,
//! so that a read reports damage instead of silently omitting values.

use std::collections::btree_map::{BTreeMap, Entry};

use bytes::BufMut;
use rusqlite::Result;

use super::meta::Meta;
use super::tables;
use crate::sqlite::rows::{Rows, Write};

/// The number of entries that share a row of marks.
pub(super) const BLOCK: u64 = 4096;

/// The marks of one block.
#[derive(Clone, Debug)]
pub(super) struct Block {
    /// Whether damage has erased marks.
    pub(super) is_damaged: bool,
    bits: [u8; BLOCK as usize / 8],
}

impl Block {
    fn empty(is_damaged: bool) -> Self {
        Self {
            is_damaged,
            bits: [0; _],
        }
    }

    fn load(rows: &Rows, key: u64) -> Result<Self> {
        let stored = rows.get(tables::MARKS, key, |body| {
            let (flag, bits) = body.split_first()?;
            Some(Self {
                is_damaged: *flag != 0,
                bits: bits.try_into().ok()?,
            })
        })?;
        Ok(stored.unwrap_or_else(|| Self::empty(true)))
    }

    pub(super) fn is_marked(&self, number: u64) -> bool {
        self.bits[(number % BLOCK / 8) as usize] & (1 << (number % 8)) != 0
    }

    /// Returns the marked numbers in order.
    pub(super) fn numbers(&self, key: u64) -> impl Iterator<Item = u64> {
        let bytes = (0..).zip(self.bits).filter(|(_, byte)| *byte != 0);
        bytes.flat_map(move |(index, byte)| {
            let bits = (0..8).filter(move |bit| byte & (1 << bit) != 0);
            bits.map(move |bit| key * BLOCK + index * 8 + bit)
        })
    }

    fn row(&self, key: u64) -> Write {
        Write::put(tables::MARKS, key, |body| {
            body.put_u8(self.is_damaged.into());
            body.put_slice(&self.bits);
        })
    }
}

/// The marks of a log. It keeps the blocks in memory whose rows are outdated.
#[derive(Debug, Default)]
pub(super) struct Marks {
    changed: BTreeMap<u64, Block>,
}

impl Marks {
    pub(super) fn get(&self, rows: &Rows, key: u64) -> Result<Block> {
        let changed = self.changed.get(&key).cloned();
        changed.map_or_else(|| Block::load(rows, key), Ok)
    }

    /// Starts the block of an entry, and returns its empty row. That cannot wait, because a missing
    /// row counts as damaged.
    pub(super) fn begin(&mut self, number: u64) -> Write {
        let key = number / BLOCK;
        self.changed.insert(key, Block::empty(false));
        self.changed[&key].row(key)
    }

    pub(super) fn set(&mut self, rows: &Rows, number: u64, is_marked: bool) -> Result<()> {
        let block = match self.changed.entry(number / BLOCK) {
            Entry::Occupied(changed) => changed.into_mut(),
            Entry::Vacant(place) => place.insert(Block::load(rows, number / BLOCK)?),
        };
        let byte = &mut block.bits[(number % BLOCK / 8) as usize];
        *byte = *byte & !(1 << (number % 8)) | u8::from(is_marked) << (number % 8);
        Ok(())
    }

    /// The number of blocks whose rows are outdated.
    pub(super) fn changed(&self) -> usize {
        self.changed.len()
    }

    /// Adds the writes of all those blocks.
    pub(super) fn write(&mut self, meta: &Meta, writes: &mut Vec<Write>) {
        // The mark of a removed entry must not bring its row back.
        let kept = self.changed.range((meta.removed + 1) / BLOCK..);
        writes.extend(kept.map(|(key, block)| block.row(*key)));
        self.changed.clear();
    }
}
