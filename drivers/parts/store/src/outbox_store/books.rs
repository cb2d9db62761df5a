//! Keeps the [`Book`] of each realm in step with the facts that leave the outbox, a publisher's
//! send queue on disk.
//!
//! A book collects the sequence numbers for the next *tally*, the publisher's signed list of what
//! it has sent. `Books` loads the books within a transaction, and `finish` writes the changed ones,
//! so a fact's removal and its entry in the book are committed together. If damage hides a fact's
//! number, the book records an unknown fact on that topic.

use std::ops::Range as Indices;

use tidings::RealmId;
use tidings::outbox::QueueId;
use tidings::tally::{Book, Range};

use super::Cause;
use super::layout::{BOOKS, FACTS, QueueRow, Totals, decode_fact, key, required, take_id};
use crate::sqlite::rows::{Rows, Write};

/// The most realms of an outbox that makes tallies.
pub(super) const MAX_BOOKS: usize = 256;

/// The books during one transaction. There are none unless the outbox makes tallies.
#[derive(Debug)]
pub(super) struct Books<'a> {
    rows: &'a Rows,
    /// Each with its realm, and whether it may have changed.
    all: Vec<(RealmId, Book, bool)>,
}

impl<'a> Books<'a> {
    pub(super) fn read(rows: &'a Rows, totals: &Totals) -> Result<Self, Cause> {
        let decode = |mut body: &[u8]| {
            Some((
                RealmId::new(take_id(&mut body)?),
                Book::decode(body)?,
                false,
            ))
        };
        let all = (0..totals.books).map(|at| required(rows, BOOKS, at.into(), decode));
        let all = all.collect::<Result<_, _>>()?;
        Ok(Self { rows, all })
    }

    pub(super) fn has_room_for(&self, realm: RealmId) -> bool {
        self.all.len() < MAX_BOOKS || self.all.iter().any(|(of, ..)| *of == realm)
    }

    /// Finds or adds the book of a realm.
    pub(super) fn of(&mut self, realm: RealmId) -> &mut Book {
        let at = self.all.iter().position(|(of, ..)| *of == realm);
        let at = at.unwrap_or_else(|| {
            self.all.push((realm, Book::default(), true));
            self.all.len() - 1
        });
        let (_, book, has_changed) = &mut self.all[at];
        *has_changed = true;
        book
    }

    /// Makes sure that a realm has a book, and that its next tally shows the outbox as open.
    pub(super) fn handle_opened(&mut self, realm: RealmId) {
        let mut all = self.all.iter();
        if !all.any(|(of, book, _)| *of == realm && !book.is_closed()) {
            self.of(realm).handle_opened();
        }
    }

    pub(super) fn realms(&self) -> Vec<RealmId> {
        self.all.iter().map(|(realm, ..)| *realm).collect()
    }

    /// Records the numbers of facts that are about to leave a queue.
    ///
    /// The numbers of an epoch start at 1 and have no gaps, so the last row tells them all.
    pub(super) fn add(
        &mut self,
        id: QueueId,
        queue: &QueueRow,
        Indices { start, mut end }: Indices<u64>,
    ) -> Result<(), Cause> {
        let rows = self.rows;
        let book = self.of(queue.realm);
        while end > start {
            let (behind, at) = (queue.rows.end - end, key(id, end - 1));
            let number = match behind < queue.seq {
                true => Some((queue.epoch, queue.seq - behind)),
                false => rows.first(FACTS, at, |found, body| {
                    let row = decode_fact(body).filter(|row| found == at && row.seq > 0)?;
                    Some((row.epoch, row.seq))
                })?,
            };
            let Some((epoch, last)) = number else {
                book.add_unknown(&queue.topic);
                end -= 1;
                continue;
            };
            let count = last.min(end - start);
            book.add(Range {
                topic: queue.topic.clone(),
                epoch,
                first: last - count + 1,
                last,
            });
            end -= count;
        }
        Ok(())
    }

    /// Writes the books. The caller then writes `totals`.
    pub(super) fn finish(self, totals: &mut Totals) -> Result<(), Cause> {
        let due = self.all.iter().map(|it| it.1.due_at(totals.tally_every));
        totals.tally_due = due.min().unwrap_or_default();
        totals.books = self.all.len() as u32;
        for (at, (realm, book, _)) in (0..).zip(&self.all).filter(|(_, it)| it.2) {
            let write = Write::put(BOOKS, at, |body| {
                body.extend(realm.as_bytes());
                book.encode(body);
            });
            self.rows.apply(&write)?;
        }
        Ok(())
    }
}
