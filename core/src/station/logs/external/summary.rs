//! An index of which topics occur in each part of a *backbone's* log (an external log that stations
//! share), so that a replay can skip the other parts.
//!
//! `Scan` adds every entry. A *block* is a range of consecutive entries, with short hashes of their
//! topics. The blocks follow one another without a break, and the newest one still grows. A reader
//! skips a block only if no hash matches its filter and the block has no loss to report.
//!
//! Above its budget, the summary merges similar neighbours, and then forgets the oldest blocks. It
//! forgets all of them if its last entry turns out to have changed. Readers read every entry
//! outside the blocks, so a forgotten block costs only time.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::entry::ParsedEntry;
use super::fingerprint;
use crate::station::cursor::Selection;
use crate::{RunId, WallMs};

/// A block ends when its parsed entries have this size.
const BLOCK_BYTES: usize = 128 * 1024;
/// Blocks merge up to this multiple of their first size.
const MAX_GROWTH: usize = 64;

/// The first entry of a block.
#[derive(Clone, Copy, Debug)]
pub(super) struct Start {
    pub(super) sequence: u64,
    pub(super) check: RunId,
    pub(super) stored_at: WallMs,
}

#[derive(Debug)]
struct Block {
    start: Start,
    /// The size of its parsed entries.
    bytes: usize,
    /// The fingerprints of its topics. They are sorted once the block has ended.
    fingerprints: Vec<u32>,
    /// Whether a reader finds a marker, damage or a hole, in the block or on its way to the next.
    has_loss: bool,
}

impl Block {
    fn end(&mut self) {
        self.fingerprints.sort_unstable();
        self.fingerprints.dedup();
        self.fingerprints.shrink_to_fit();
    }

    /// Returns one block in place of this one and the next, if that saves a quarter of the memory.
    fn merged_with(&self, next: &Self) -> Option<Self> {
        let mut merged = Self {
            start: self.start,
            bytes: self.bytes + next.bytes,
            fingerprints: [&self.fingerprints[..], &next.fingerprints].concat(),
            has_loss: self.has_loss || next.has_loss,
        };
        merged.end();
        (4 * merged.memory() <= 3 * (self.memory() + next.memory())).then_some(merged)
    }

    fn memory(&self) -> usize {
        2 * size_of::<Self>() + self.fingerprints.capacity() * size_of::<u32>()
    }
}

#[derive(Debug)]
pub(super) struct Summary {
    ended: VecDeque<Block>,
    newest: Option<Block>,
    /// The number and the hash of the last entry.
    last: Option<(u64, RunId)>,
    block_bytes: usize,
    /// The memory of the blocks that have ended, and its limit.
    memory: usize,
    budget: usize,
}

impl Summary {
    pub(super) fn new(budget: usize) -> Self {
        Self {
            ended: VecDeque::new(),
            newest: None,
            last: None,
            // A block is read whole, so it should fit the cache, which has the same budget.
            block_bytes: BLOCK_BYTES.min(budget / 4),
            memory: 0,
            budget,
        }
    }

    /// Returns where a reader continues that stands at the start of an entry, if it can skip.
    ///
    /// Only the first entry of a block allows that, because its hash shows that the reader is in
    /// the log which the summary describes.
    pub(super) fn skip(&self, sequence: u64, check: RunId, wanted: &Selection) -> Option<Start> {
        let first_number = |block: &Block| block.start.sequence;
        let index = self.ended.binary_search_by_key(&sequence, first_number);
        let index = index
            .ok()
            .filter(|index| self.ended[*index].start.check == check)?;
        let wanted = Vec::from_iter(wanted.filters().map(fingerprint::of_filter));
        let must_read = |block: &&Block| {
            let is_in_block = |wanted| block.fingerprints.binary_search(wanted).is_ok();
            block.has_loss || wanted.iter().any(is_in_block)
        };
        let next = self.ended.range(index..).find(must_read);
        let start = next.or(self.newest.as_ref())?.start;
        (start.sequence > sequence).then_some(start)
    }

    /// Adds an entry that lies after all earlier ones.
    pub(super) fn add(&mut self, entry: &ParsedEntry) {
        let previous = self.last.replace((entry.sequence, entry.check));
        let has_loss = entry.damaged
            || entry.lost_until.is_some()
            || previous.is_some_and(|(sequence, _)| sequence + 1 != entry.sequence);
        // A reader notices a loss when it comes from the previous entry.
        if has_loss {
            self.mark_loss();
        }
        if let Some(mut full) = self.newest.take_if(|block| block.bytes >= self.block_bytes) {
            full.end();
            self.push(full);
            if self.memory > self.budget {
                self.make_room();
            }
        }
        let block = self.newest.get_or_insert(Block {
            start: Start {
                sequence: entry.sequence,
                check: entry.check,
                stored_at: entry.stored_at,
            },
            bytes: 0,
            fingerprints: Vec::new(),
            has_loss,
        });
        block.bytes += entry.memory;
        for chunk in entry.items.chunk_by(|a, b| a.topic == b.topic) {
            let fingerprints = fingerprint::of_topic(&chunk[0].topic);
            block.fingerprints.extend(fingerprints);
        }
    }

    /// Takes an entry that was read again. If it has changed, no reader may skip to its successors.
    pub(super) fn compare(&mut self, entry: &ParsedEntry) {
        if let Some((sequence, check)) = self.last
            && sequence == entry.sequence
            && check != entry.check
        {
            *self = Self::new(self.budget);
        }
    }

    /// Forgets the blocks whose entries were all stored before `oldest`.
    pub(super) fn remove_before(&mut self, oldest: WallMs) {
        let is_old = |next: &Block| next.start.stored_at < oldest;
        while self.ended.get(1).is_some_and(is_old) {
            self.remove_oldest();
        }
    }

    fn mark_loss(&mut self) {
        if let Some(block) = &mut self.newest {
            block.has_loss = true;
        }
    }

    /// Frees a quarter of the budget. Neighbours with similar topics merge, and if that is not
    /// enough, the oldest blocks go.
    fn make_room(&mut self) {
        let mut rest = core::mem::take(&mut self.ended);
        self.memory = 0;
        while let Some(mut block) = rest.pop_front() {
            if let Some(next) = rest.front()
                && block.bytes + next.bytes <= MAX_GROWTH * self.block_bytes
                && let Some(merged) = block.merged_with(next)
            {
                block = merged;
                rest.pop_front();
            }
            self.push(block);
        }
        while self.memory > self.budget / 4 * 3 {
            self.remove_oldest();
        }
    }

    fn push(&mut self, block: Block) {
        self.memory += block.memory();
        self.ended.push_back(block);
    }

    fn remove_oldest(&mut self) {
        self.memory -= self.ended.pop_front().map_or(0, |block| block.memory());
    }

    pub(super) fn memory(&self) -> usize {
        self.memory + self.newest.as_ref().map_or(0, Block::memory)
    }
}
