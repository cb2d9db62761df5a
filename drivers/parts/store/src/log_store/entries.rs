//! Walks over the entries of a station's message log without omitting a number, so that readers
//! notice damage.
//!
//! Entries are numbered consecutively, but a damaged page can hide rows from an SQLite scan without
//! an error. `walk` therefore visits every number in its range, and passes `None` for an entry that
//! it cannot find. Its callers add up the *work* of each step, to limit the time of one request.

use std::ops::{ControlFlow, RangeInclusive};

use tidings::store::Entry;

use super::packing::{Stored, unpack};
use super::tables;
use crate::sqlite::rows::{Rows, Write};

/// Visiting an entry takes about as long as reading this many bytes.
const ENTRY_WORK: u64 = 512;
/// The same for a search from the root of the table.
pub(super) const SEEK_WORK: u64 = 4096;

/// Returns the cost of one step of a [`walk`], in bytes read.
pub(super) fn work(entry: Option<Stored<'_>>) -> u64 {
    entry.map_or(SEEK_WORK, |entry| entry.size() + ENTRY_WORK)
}

/// Returns an entry that must exist, or `None` if it is damaged.
pub(super) fn get(rows: &Rows, number: u64) -> rusqlite::Result<Option<Entry>> {
    let mut found = None;
    walk(rows, number..=number, |_, entry| {
        found = entry.map(|entry| entry.to_entry(number));
        ControlFlow::Break(())
    })?;
    Ok(found)
}

/// Returns the deletions of the rows that claim any of the `new` numbers, which follow the log.
///
/// Only a torn copy has such rows. A new row need not have the same key, so it may not replace one.
pub(super) fn clear(rows: &Rows, new: RangeInclusive<u64>) -> rusqlite::Result<Vec<Write>> {
    let mut deletions = Vec::new();
    if !new.is_empty() {
        rows.scan(tables::ENTRIES, *new.start(), |key, _| {
            deletions.push(Write::Delete(tables::ENTRIES, key..=key));
            break_if(key >= *new.end())
        })?;
    }
    Ok(deletions)
}

/// Visits every number in order, until `visit` breaks. A damaged entry is `None`.
///
/// If the disk fails, the walk ends before the entry that it could not read.
pub(super) fn walk(
    rows: &Rows,
    numbers: RangeInclusive<u64>,
    mut visit: impl FnMut(u64, Option<Stored<'_>>) -> ControlFlow<()>,
) -> rusqlite::Result<()> {
    let (mut next, last) = numbers.into_inner();
    let mut is_done = next > last;
    while !is_done {
        let start = next;
        rows.scan(tables::ENTRIES, start, |key, body| {
            unpack(key, body, next, |entry| {
                is_done = visit(next, Some(entry)).is_break() || next == last;
                next += 1;
                break_if(is_done)
            });
            break_if(is_done || key.checked_add(1) != Some(next))
        })?;
        // A search from the root may find an entry that the scan could not step to.
        if next == start {
            rows.warn(&format_args!("entry {next} is unreadable"));
            is_done = visit(next, None).is_break() || next == last;
            next = next.saturating_add(1);
        }
    }
    Ok(())
}

pub(super) fn break_if(condition: bool) -> ControlFlow<()> {
    if condition {
        ControlFlow::Break(())
    } else {
        ControlFlow::Continue(())
    }
}
