//! Makes room in a full outbox by deleting the facts whose time to live has passed.
//!
//! The sender sets such facts aside, but only while it has a link, and they keep their room there.
//! So without this, expired facts would keep fresh ones out. The deleted facts still count as set
//! aside, and share one note.
//!
//! Facts leave a queue only from its front. One that has not expired therefore keeps those behind
//! it on its topic.

use std::ops::ControlFlow;

use tidings::outbox::{QueueId, Row, Unsendable};

use super::header::{self, Busy, Changes};
use super::layout::{ASIDE, FACTS, decode_fact, decode_note, key, note_row};
use super::{Cause, OutboxStore};
use crate::sqlite::rows::{Rows, Write};

/// One call reads about this many bytes of each kind of fact, so that its caller waits briefly.
const MAX_BYTES: usize = 1 << 20;
/// The note that replaces the deleted facts.
const NOTE: &str = "facts whose ttl had passed, which the full outbox has deleted";

/// What one call deletes.
#[derive(Debug, Default)]
struct Expired {
    /// For each queue, the index behind its expired facts.
    waiting: Vec<(QueueId, u64)>,
    /// The keys of those that were set aside.
    aside: Vec<u64>,
    /// The key of the note from an earlier call.
    note: Option<u64>,
}

impl OutboxStore {
    /// Deletes some of the waiting facts that `has_expired`, and of those that were set aside as
    /// expired. Returns whether there were any.
    pub fn delete_expired(&mut self, has_expired: impl Fn(&Row) -> bool) -> Result<bool, Cause> {
        // On a full disk, this would free nothing, and take the room that draining needs.
        if !self.folder.reserve().is_whole() {
            return Ok(false);
        }
        self.end_burst()?;
        // Only a call that finds something takes the write lock.
        let find = |rows: &Rows| Expired::find(rows, &has_expired);
        if self.read(find)?.is_empty() {
            return Ok(false);
        }
        self.write(|rows| find(rows)?.delete(rows))?;
        Ok(true)
    }
}

impl Expired {
    fn find(rows: &Rows, has_expired: &impl Fn(&Row) -> bool) -> Result<Self, Cause> {
        let mut found = Self::default();
        found.find_waiting(rows, has_expired)?;
        found.find_set_aside(rows)?;
        Ok(found)
    }

    fn find_waiting(
        &mut self,
        rows: &Rows,
        has_expired: &impl Fn(&Row) -> bool,
    ) -> Result<(), Cause> {
        let mut bytes = 0;
        for id in Busy::read(rows)?.starting_at(0) {
            let indices = header::queue(rows, id)?.rows;
            let mut end = indices.start;
            rows.scan(FACTS, key(id, end), |at, body| {
                let is_next = end < indices.end && at == key(id, end);
                if !is_next
                    || bytes >= MAX_BYTES
                    || !decode_fact(body).is_some_and(|it| has_expired(&it))
                {
                    return ControlFlow::Break(());
                }
                (end, bytes) = (end + 1, bytes + body.len());
                ControlFlow::Continue(())
            })?;
            self.waiting
                .extend((end > indices.start).then_some((id, end)));
        }
        Ok(())
    }

    fn find_set_aside(&mut self, rows: &Rows) -> Result<(), Cause> {
        let (reason, mut bytes) = (Unsendable::Expired.to_string(), 0);
        rows.scan(ASIDE, header::totals(rows)?.dropped, |at, body| {
            match decode_note(body) {
                Some(note) if note == NOTE => self.note = Some(at),
                Some(note) if note.ends_with(&reason) => {
                    self.aside.push(at);
                    bytes += body.len();
                }
                _ => {}
            }
            match bytes < MAX_BYTES {
                true => ControlFlow::Continue(()),
                false => ControlFlow::Break(()),
            }
        })?;
        Ok(())
    }

    fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.aside.is_empty()
    }

    fn delete(self, rows: &Rows) -> Result<(), Cause> {
        let mut changes = Changes::begin(rows)?;
        let first_new = changes.totals.set_aside;
        for (id, end) in &self.waiting {
            let count = end - changes.queue(*id)?.rows.start;
            changes.totals.set_aside += count;
            changes.remove(*id, *end, true)?;
        }
        for at in &self.aside {
            rows.apply(&Write::Delete(ASIDE, *at..=*at))?;
        }
        if self.note.is_none() && !self.is_empty() {
            let at = self.aside.first().copied().unwrap_or(first_new);
            rows.apply(&note_row(at, 0, NOTE, &[]))?;
        }
        changes.finish()
    }
}
