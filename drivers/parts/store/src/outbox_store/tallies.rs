//! Turns tallies on for an outbox, a publisher's send queue on disk, and stores those that are due.
//!
//! A *tally* is a publisher's signed list of what it has sent, from which readers can prove that
//! they lack nothing. The core's `Book` of each realm decides when one is due, and what it says.
//! This file shows the book what still waits in the outbox, and queues its tallies like facts, in
//! the same transaction as the changed book.

use tidings::outbox::{Fact, Queue};
use tidings::tally::{self, Occasion};
use tidings::{RealmId, WallMs, topic};

use super::books::Books;
use super::header::{self, Busy};
use super::journal::Entry;
use super::layout::{BOOKS, FACTS, SIGNED, Totals, decode_fact, key};
use super::number::{self, Appended};
use super::{Cause, OutboxStore};
use crate::sqlite::failure::diagnose;
use crate::sqlite::rows::Rows;

impl OutboxStore {
    /// Sets the interval in ms. From now on, every process of this outbox makes tallies.
    pub fn set_tally(&self, every: u64) -> Result<(), Cause> {
        if self.totals()?.tally_every == every {
            return Ok(());
        }
        self.write_with_spare(|rows| {
            let mut totals = header::totals(rows)?;
            if std::mem::replace(&mut totals.tally_every, every) == 0 {
                diagnose(|| rows.connection().execute_batch(BOOKS.schema))?;
            }
            let mut books = Books::read(rows, &totals)?;
            for id in Busy::read(rows)?.starting_at(0) {
                books.of(header::queue(rows, id)?.realm);
            }
            books.finish(&mut totals)?;
            Ok(rows.apply(&totals.row())?)
        })
    }

    /// Stores the tallies that are due, and returns the queues in which tallies wait.
    pub fn tally(&self, now: WallMs, is_closing: bool) -> Result<Vec<Queue>, Cause> {
        self.write_with_spare(|rows| {
            let totals = header::totals(rows)?;
            let (mut books, name) = (Books::read(rows, &totals)?, tally::topic(totals.node));
            let mut waiting = Vec::new();
            for realm in books.realms() {
                let (book, totals) = (books.of(realm), header::totals(rows)?);
                let next = match number::find(rows, (realm, &name), &totals)? {
                    Some((_, queue)) if queue.run == totals.run => (queue.epoch, queue.seq + 1),
                    Some((_, queue)) => (book.new_epoch(now).max(queue.epoch + 1), 1),
                    None => (book.new_epoch(now), 1),
                };
                let occasion = survey(rows, &totals, realm, now, is_closing)?;
                for payload in book.cut(&occasion, next) {
                    append(rows, (realm, &name), &payload, now, next.0)?;
                }
                let found = number::find(rows, (realm, &name), &header::totals(rows)?)?;
                let found = found.filter(|(_, queue)| queue.waiting() > 0);
                waiting.extend(found.map(|(id, queue)| queue.into_queue(id)));
            }
            let mut totals = header::totals(rows)?;
            books.finish(&mut totals)?;
            rows.apply(&totals.row())?;
            Ok(waiting)
        })
    }
}

/// Looks at the oldest row of each waiting topic of a realm.
fn survey(
    rows: &Rows,
    totals: &Totals,
    realm: RealmId,
    now: WallMs,
    is_closing: bool,
) -> Result<Occasion, Cause> {
    let mut found = Occasion {
        now,
        every: totals.tally_every,
        oldest: None,
        has_signed: false,
        is_held: false,
        is_closing,
    };
    for id in Busy::read(rows)?.starting_at(0) {
        let queue = header::queue(rows, id)?;
        let (first, end) = (key(id, queue.rows.start), key(id, queue.rows.end));
        if queue.realm == realm && topic::is_tally(&queue.topic) {
            found.is_held = true;
        } else if queue.realm == realm {
            let row = rows.first(FACTS, first, |at, it| {
                decode_fact(it).filter(|_| at == first)
            })?;
            found.add_waiting(row.map(|row| row.stored_at));
            found.has_signed |= rows.first(SIGNED, first, |at, _| Some(at < end))? == Some(true);
        }
    }
    Ok(found)
}

fn append(
    rows: &Rows,
    (realm, topic): (RealmId, &str),
    payload: &[u8],
    stored_at: WallMs,
    epoch: u64,
) -> Result<(), Cause> {
    let entry = Entry {
        fact: Fact {
            realm,
            topic,
            group_len: 0,
            ttl_ms: None,
            payload,
        },
        stored_at,
        epoch: Some(epoch),
    };
    match number::append(rows, header::totals(rows)?, &entry)? {
        Appended::Stored => Ok(()),
        _ => Err(Cause::Io(
            "too many topics wait to store a tally".into(),
            None,
        )),
    }
}
