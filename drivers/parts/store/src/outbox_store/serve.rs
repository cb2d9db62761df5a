//! Carries out the requests of the core's `Sender` on an outbox, the database in which a
//! publisher's facts (messages) wait until a station accepts them.
//!
//! The `Sender` drains the outbox without doing I/O. It asks the store to `find` a queue with
//! waiting facts, to `load` them, and to `commit` its progress: new signatures, and the facts to
//! remove or set aside. One damaged row must not strand the others. So a damaged fact loads as
//! `None`, and a commit that meets damage is repeated in ways that avoid the damaged pages.

use std::ops::ControlFlow;

use tidings::outbox::{Commit, Load, Queue, QueueId, Row};
use tidings::{WallMs, tally};

use super::header::{self, Busy, Changes};
use super::layout::{ASIDE, FACTS, SIGNED, aside_row, decode_fact, decode_signatures};
use super::layout::{fact_note, key, signatures_row};
use super::{Cause, OutboxStore, number};
use crate::sqlite::failure::diagnose;
use crate::sqlite::rows::{Rows, Table};

/// The file is rebuilt only if that frees this many bytes, and copies at most the second number.
const SHRINK_BYTES: [u64; 2] = [256 << 10, 16 << 20];

impl OutboxStore {
    /// Finds the first queue from this id on that has waiting facts.
    pub fn find(&self, from: QueueId) -> Result<Option<Queue>, Cause> {
        self.read(|rows| {
            let Some(id) = Busy::read(rows)?.starting_at(from).next() else {
                return Ok(None);
            };
            Ok(Some(header::queue(rows, id)?.into_queue(id)))
        })
    }

    pub fn load(&self, load: &Load) -> Result<Vec<Option<Row>>, Cause> {
        self.read(|rows| {
            if header::queue(rows, load.queue)?.rows.start > load.rows.start {
                return Ok(Vec::new());
            }
            let (first, mut loaded) = (key(load.queue, load.rows.start), load_facts(rows, load)?);
            rows.scan(SIGNED, first, |key, body| {
                let at = usize::try_from(key - first).unwrap_or(usize::MAX);
                match loaded.get_mut(at) {
                    Some(Some(row)) => row.signatures = decode_signatures(body),
                    Some(None) => {}
                    None => return ControlFlow::Break(()),
                }
                ControlFlow::Continue(())
            })?;
            let mut signed = loaded
                .iter_mut()
                .flatten()
                .filter(|it| !it.signatures.is_empty());
            if let Some(row) = signed.next() {
                let date = last_signed_at(rows, load)?;
                signed.chain([row]).for_each(|it| it.queue_signed_at = date);
            }
            Ok(loaded)
        })
    }

    /// Applies a commit, but does not sync it.
    pub fn commit(&self, commit: &Commit) -> Result<(), Cause> {
        // SQLite refuses to write in a transaction that has read a damaged page.
        let value = |queue, index| self.value_of(key(queue, index));
        let values = Vec::from_iter(commit.set_aside.iter().map(|it| value(it.queue, it.index)));
        let mut result = self.write_with_spare(|rows| write(rows, commit, &values, true));
        // Rows on a damaged page stay in the file, but no queue has them any more. A table that
        // takes no rows is replaced, because it would strand every fact.
        for replaced in [&[][..], &[SIGNED], &[ASIDE]] {
            if matches!(result, Err(Cause::Damaged(_))) {
                result = self.write_with_spare(|rows| {
                    replaced.iter().try_for_each(|table| replace(rows, table))?;
                    write(rows, commit, &values, false)
                });
            }
        }
        result
    }

    /// The value of a fact's row, even if its checksum is wrong.
    fn value_of(&self, key: u64) -> Vec<u8> {
        let (connection, sql) = (
            self.rows.connection(),
            "SELECT value FROM facts WHERE key = ?",
        );
        let value = connection.query_row(sql, [key.cast_signed()], |row| row.get(0));
        value.unwrap_or_default()
    }

    /// Returns unused room to the file system, if few facts are left. A failure loses nothing.
    pub fn shrink(&self) -> Result<(), Cause> {
        let free =
            u64::from(self.rows.pragma("PRAGMA freelist_count")?) * self.rows.page_bytes()?;
        let [least_freed, most_copied] = SHRINK_BYTES;
        if free >= least_freed && self.rows.used_bytes()? <= free.min(most_copied) {
            self.in_turn(|| {
                self.rows.connection().execute_batch("VACUUM")?;
                self.rows.checkpoint();
                Ok(())
            })?;
        }
        Ok(())
    }
}

/// Damage can hide rows from a scan, so a row counts as damaged only if a seek misses it too.
fn load_facts(rows: &Rows, load: &Load) -> Result<Vec<Option<Row>>, Cause> {
    let (mut loaded, mut bytes) = (Vec::new(), 0);
    let next_key = |loaded: &Vec<_>, bytes| {
        let index = load.rows.start + loaded.len() as u64;
        (index < load.rows.end && bytes < load.bytes).then(|| key(load.queue, index))
    };
    while let Some(first) = next_key(&loaded, bytes) {
        let before = loaded.len();
        rows.scan(FACTS, first, |key, body| {
            let is_next = next_key(&loaded, bytes) == Some(key);
            let Some(row) = is_next.then(|| decode_fact(body)).flatten() else {
                return ControlFlow::Break(());
            };
            bytes += row.payload.len();
            loaded.push(Some(row));
            ControlFlow::Continue(())
        })?;
        if loaded.len() == before {
            loaded.push(None);
        }
    }
    Ok(loaded)
}

/// The date of the newest signature of the queue's last signed row. At most a window is signed.
fn last_signed_at(rows: &Rows, load: &Load) -> Result<WallMs, Cause> {
    let (mut date, end) = (WallMs::new(0), key(load.queue + 1, 0));
    rows.scan(SIGNED, key(load.queue, load.rows.start), |key, body| {
        if key >= end {
            return ControlFlow::Break(());
        }
        date = decode_signatures(body)
            .last()
            .map_or(date, |it| it.published_at);
        ControlFlow::Continue(())
    })?;
    Ok(date)
}

/// Creates an empty table. SQLite cannot drop the damaged one, so it stays under another name.
fn replace(rows: &Rows, table: &Table) -> Result<(), Cause> {
    let (name, version) = (table.name, rows.pragma("PRAGMA schema_version")?);
    let sql = format!(
        "ALTER TABLE {name} RENAME TO {name}_{version}; {}",
        table.schema
    );
    Ok(diagnose(|| rows.connection().execute_batch(&sql))?)
}

/// `values` has the value of each fact that is set aside.
fn write(rows: &Rows, commit: &Commit, values: &[Vec<u8>], deletes: bool) -> Result<(), Cause> {
    for (&(queue, index), signatures) in &commit.signatures {
        rows.apply(&signatures_row(key(queue, index), signatures))?;
    }
    let mut changes = Changes::begin(rows)?;
    for (fact, value) in commit.set_aside.iter().zip(values) {
        if changes.queue(fact.queue)?.rows.contains(&fact.index) {
            let note = fact_note(&fact.topic, fact.reason);
            rows.apply(&aside_row(&mut changes.totals, 1, &note, value))?;
        }
    }
    for (queue, end) in &commit.removed {
        changes.remove(*queue, *end, deletes)?;
    }
    for held in &commit.held {
        let queue = changes.queue(held.queue)?;
        if queue.topic == held.topic && !queue.rows.is_empty() {
            (queue.silent_until, queue.cause) = (held.silent_until, held.cause.to_string());
            queue.cuts = held.cuts;
        }
    }
    if changes.totals.books > 0 {
        note_overtaking(rows, commit, &mut changes)?;
    }
    changes.finish()
}

/// Tells the books of facts that are about to be sent while a tally still waits.
fn note_overtaking(rows: &Rows, commit: &Commit, changes: &mut Changes<'_>) -> Result<(), Cause> {
    let name = tally::topic(changes.totals.node);
    for realm in changes.books.realms() {
        let Some((id, queue)) = number::find(rows, (realm, &name), &changes.totals)? else {
            continue;
        };
        let start = commit.removed.get(&id).unwrap_or(&queue.rows.start);
        if *start < queue.rows.end && commit.signatures.keys().any(|(of, _)| *of != id) {
            changes.books.of(realm).handle_overtaken();
        }
    }
    Ok(())
}
