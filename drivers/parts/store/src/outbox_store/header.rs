//! The rows of an outbox that say which facts it must contain: the totals, the queues, and which
//! queues are not empty.
//!
//! An outbox holds a publisher's facts (messages) on disk until a station accepts them. It has one
//! queue for each topic, which is *busy* while facts wait in it. These rows must agree with each
//! other, so a transaction that removes facts collects its updates in `Changes`, and writes them
//! together. The store relies on them to notice a missing fact. If one of them is unreadable
//! itself, the call fails as damaged.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use tidings::outbox::QueueId;
use tidings::{WallMs, topic};

use super::books::Books;
use super::layout::{BUSY, FACTS, QUEUES, QueueRow, SIGNED, Totals, damaged, key, required};
use crate::sqlite::failure::Cause;
use crate::sqlite::rows::{Rows, Write};

/// The queues that have waiting facts.
#[derive(Debug, Default)]
pub(super) struct Busy(Vec<u8>);

impl Busy {
    pub(super) fn read(rows: &Rows) -> Result<Self, Cause> {
        required(rows, BUSY, 0, |body| Some(Self(body.to_vec())))
    }

    pub(super) fn contains(&self, id: QueueId) -> bool {
        let byte = self.0.get(id as usize / 8);
        byte.is_some_and(|byte| byte & 1 << (id % 8) != 0)
    }

    pub(super) fn starting_at(&self, first: QueueId) -> impl Iterator<Item = QueueId> {
        (first..8 * self.0.len() as QueueId).filter(|id| self.contains(*id))
    }

    pub(super) fn set(&mut self, id: QueueId, is_busy: bool) {
        let at = id as usize / 8;
        self.0.resize(self.0.len().max(at + 1), 0);
        self.0[at] = self.0[at] & !(1 << (id % 8)) | u8::from(is_busy) << (id % 8);
    }

    pub(super) fn row(&self) -> Write {
        Write::put(BUSY, 0, |body| body.extend(&self.0))
    }
}

pub(super) fn totals(rows: &Rows) -> Result<Totals, Cause> {
    required(rows, QUEUES, 0, Totals::decode)
}

pub(super) fn queue(rows: &Rows, id: QueueId) -> Result<QueueRow, Cause> {
    required(rows, QUEUES, id.into(), QueueRow::decode)
}

/// Checks that the header is whole, and that its parts agree. It reads no fact.
pub(super) fn check(rows: &Rows) -> Result<Totals, Cause> {
    let (totals, busy, mut waiting) = (totals(rows)?, Busy::read(rows)?, 0_u64);
    for id in 1..=totals.queues {
        let count = queue(rows, id)?.waiting();
        if busy.contains(id) != (count > 0) {
            return Err(damaged());
        }
        waiting = waiting.saturating_add(count);
    }
    Books::read(rows, &totals)?;
    (waiting == totals.waiting())
        .then_some(totals)
        .ok_or_else(damaged)
}

/// The changes of one transaction that removes facts.
#[derive(Debug)]
pub(super) struct Changes<'a> {
    rows: &'a Rows,
    pub(super) totals: Totals,
    pub(super) books: Books<'a>,
    queues: BTreeMap<QueueId, QueueRow>,
}

impl<'a> Changes<'a> {
    pub(super) fn begin(rows: &'a Rows) -> Result<Self, Cause> {
        let totals = totals(rows)?;
        Ok(Self {
            rows,
            totals,
            books: Books::read(rows, &totals)?,
            queues: BTreeMap::new(),
        })
    }

    pub(super) fn queue(&mut self, id: QueueId) -> Result<&mut QueueRow, Cause> {
        Ok(match self.queues.entry(id) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(entry) => entry.insert(queue(self.rows, id)?),
        })
    }

    /// Takes the facts before the index `end` out of a queue. With `deletes`, their rows go too.
    pub(super) fn remove(&mut self, id: QueueId, end: u64, deletes: bool) -> Result<(), Cause> {
        let queue = self.queue(id)?;
        let (start, end) = (queue.rows.start, end.min(queue.rows.end));
        if end <= start {
            return Ok(());
        }
        queue.rows.start = end;
        (queue.silent_until, queue.cause, queue.cuts) = (WallMs::new(0), String::new(), 0);
        self.totals.removed += end - start;
        if let Some(queue) = self.queues.get(&id)
            && self.totals.tally_every > 0
            && !topic::is_tally(&queue.topic)
        {
            self.books.add(id, queue, start..end)?;
        }
        for table in [FACTS, SIGNED].into_iter().filter(|_| deletes) {
            let keys = key(id, start)..=key(id, end - 1);
            self.rows.apply(&Write::Delete(table, keys))?;
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<(), Cause> {
        self.books.finish(&mut self.totals)?;
        let mut busy = None;
        for (id, queue) in &self.queues {
            self.rows.apply(&queue.row(*id))?;
            if queue.rows.is_empty() {
                let mut changed = busy.take().map_or_else(|| Busy::read(self.rows), Ok)?;
                changed.set(*id, false);
                busy = Some(changed);
            }
        }
        let mut writes = busy.iter().map(Busy::row).chain([self.totals.row()]);
        Ok(writes.try_for_each(|write| self.rows.apply(&write))?)
    }
}
