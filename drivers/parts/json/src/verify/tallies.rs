//! Sorts the *tallies* of an exported file, the publishers' signed lists of what they have sent, by
//! publisher and id. The verifier's result thus does not depend on the order of the lines.
//!
//! A file can have more tallies than facts. They therefore go to a temporary file in sorted
//! batches, and memory holds one tally of each batch while those are merged.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::Range;

use tempfile::SpooledTempFile;
use tidings::tally::{Id, Signed, Tally};
use tidings::{NodeId, WallMs};

/// The memory that a batch takes before it is written.
const BATCH_BYTES: usize = 1 << 20;

/// The order of the fields puts the copies of a tally side by side, with the earliest one first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    publisher: NodeId,
    id: Id,
    payload: Vec<u8>,
    date: WallMs,
}

pub(super) struct Tallies {
    batch: Vec<Entry>,
    batch_bytes: usize,
    file: SpooledTempFile,
    /// The place of each batch in the file.
    written: Vec<Range<u64>>,
}

impl Tallies {
    pub(super) fn new() -> Self {
        Self {
            batch: Vec::new(),
            batch_bytes: 0,
            file: SpooledTempFile::new(BATCH_BYTES),
            written: Vec::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batch.is_empty() && self.written.is_empty()
    }

    pub(super) fn add(&mut self, signed: &Signed) -> io::Result<()> {
        if self.batch_bytes >= BATCH_BYTES {
            self.write_batch()?;
        }
        let payload = signed.tally.encode();
        self.batch_bytes += size_of::<Entry>() + payload.len();
        self.batch.push(Entry {
            publisher: signed.publisher,
            id: signed.id,
            payload,
            date: signed.date,
        });
        Ok(())
    }

    /// Starts to read the tallies in order. One that was signed twice has its earlier date.
    pub(super) fn sorted(&mut self) -> io::Result<Sorted<'_>> {
        self.write_batch()?;
        let mut sorted = Sorted {
            file: &mut self.file,
            unread: self.written.clone(),
            heads: BinaryHeap::new(),
            last: None,
        };
        (0..sorted.unread.len()).try_for_each(|batch| sorted.advance(batch))?;
        Ok(sorted)
    }

    fn write_batch(&mut self) -> io::Result<()> {
        if self.batch.is_empty() {
            return Ok(());
        }
        self.batch.sort_unstable();
        let mut bytes = Vec::with_capacity(std::mem::take(&mut self.batch_bytes));
        self.batch
            .drain(..)
            .for_each(|entry| entry.write(&mut bytes));
        let start = self.file.seek(SeekFrom::End(0))?;
        self.written.push(start..start + bytes.len() as u64);
        self.file.write_all(&bytes)
    }
}

pub(super) struct Sorted<'a> {
    file: &'a mut SpooledTempFile,
    unread: Vec<Range<u64>>,
    /// The lowest entry of each batch, with the index of that batch.
    heads: BinaryHeap<Reverse<(Entry, usize)>>,
    last: Option<Entry>,
}

impl Sorted<'_> {
    pub(super) fn read(&mut self) -> io::Result<Option<Signed>> {
        while let Some(Reverse((entry, batch))) = self.heads.pop() {
            self.advance(batch)?;
            if self
                .last
                .as_ref()
                .is_some_and(|last| entry.is_copy_of(last))
            {
                continue;
            }
            let entry = self.last.insert(entry);
            return Ok(Some(Signed {
                publisher: entry.publisher,
                id: entry.id,
                date: entry.date,
                tally: Tally::decode(&entry.payload).ok_or(io::ErrorKind::InvalidData)?,
            }));
        }
        Ok(None)
    }

    fn advance(&mut self, batch: usize) -> io::Result<()> {
        let unread = &mut self.unread[batch];
        if !unread.is_empty() {
            self.file.seek(SeekFrom::Start(unread.start))?;
            self.heads.push(Reverse((Entry::read(self.file)?, batch)));
            unread.start = self.file.stream_position()?;
        }
        Ok(())
    }
}

impl Entry {
    fn is_copy_of(&self, other: &Self) -> bool {
        (self.publisher, self.id, &self.payload) == (other.publisher, other.id, &other.payload)
    }

    fn write(&self, out: &mut Vec<u8>) {
        let (epoch, seq) = self.id;
        let numbers = [epoch, seq, self.date.as_millis(), self.payload.len() as u64];
        out.extend(self.publisher.as_bytes());
        out.extend(numbers.map(u64::to_be_bytes).as_flattened());
        out.extend(&self.payload);
    }

    fn read(from: &mut impl Read) -> io::Result<Self> {
        let (mut publisher, mut numbers) = ([0; 32], [[0; size_of::<u64>()]; 4]);
        from.read_exact(&mut publisher)?;
        from.read_exact(numbers.as_flattened_mut())?;
        let [epoch, seq, date, length] = numbers.map(u64::from_be_bytes);
        let mut payload = vec![0; length as usize];
        from.read_exact(&mut payload)?;
        Ok(Self {
            publisher: NodeId::new(publisher),
            id: (epoch, seq),
            payload,
            date: WallMs::new(date),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_on_the_disk_merge_in_order_and_without_copies() {
        const COUNT: u64 = 10_007;
        let signed = |seq: u64, date| Signed {
            publisher: NodeId::new([1; 32]),
            id: (9, seq),
            date: WallMs::new(date),
            tally: Tally {
                prev: None,
                every: 1 + seq,
                until: WallMs::new(0),
                is_closed: false,
                is_early: false,
                ranges: Vec::new(),
            },
        };
        let mut tallies = Tallies::new();
        for date in [6, 5, 7] {
            for n in 0..COUNT {
                tallies.add(&signed(n * 7919 % COUNT, date)).unwrap();
                assert!(tallies.batch.len() <= BATCH_BYTES / size_of::<Entry>());
            }
        }
        assert!(tallies.file.is_rolled());
        let mut sorted = tallies.sorted().unwrap();
        let read = std::iter::from_fn(|| sorted.read().unwrap());
        assert!(read.eq((0..COUNT).map(|seq| signed(seq, 5))));
    }
}
