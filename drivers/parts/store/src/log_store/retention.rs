//! Keeps a station's message log within its age and size limits, by choosing the entries that each
//! commit removes.
//!
//! A log removes its oldest entries while they are older than the commit's `remove_before`, or
//! while it would exceed `max_bytes`. Publishers wait for the commit, so it limits this work and
//! leaves the rest to later commits. That limit applies only once it has freed twice as much as it
//! appends, so the removals keep up.

use std::ops::ControlFlow;

use tidings::store::Commit;

use super::entries;
use super::marks::BLOCK;
use super::meta::Meta;
use super::tables;
use crate::sqlite::rows::{Rows, Write};

/// The work of one commit, in bytes read, beyond what it needs to keep up with its appends.
const MAX_WORK: u64 = 1 << 20;
/// A store at its size limit frees up to this much more, so that few commits have to remove.
const MAX_SLACK: u64 = 256 << 10;
/// One statement deletes this many entries. If damage stops it, their space stays in use.
const DELETE_STEP: u64 = 64;

/// Advances `meta.removed`, and returns the size of the removed entries. `meta.last` does not
/// include the commit yet. The store has `used` bytes, and the commit adds `appended`.
///
/// A damaged entry has no known time. It goes by age only when a later time is too old as well.
pub(super) fn advance(
    rows: &Rows,
    meta: &mut Meta,
    commit: &Commit,
    used: u64,
    appended: u64,
) -> rusqlite::Result<u64> {
    let excess = excess(used, appended, commit.max_bytes);
    if excess == 0 && meta.oldest_at >= commit.remove_before {
        return Ok(0);
    }
    let (mut freed, mut work) = (0, 0);
    entries::walk(rows, meta.removed + 1..=meta.last, |number, entry| {
        let at = entry.map(|entry| entry.at);
        let at = at.or_else(|| (number == meta.last).then_some(meta.last_at));
        if let Some(at) = at {
            (meta.oldest_at, meta.removed_at) = (at, meta.removed_at.min(at));
        }
        let is_due = freed < excess || meta.oldest_at < commit.remove_before;
        if !is_due || (work >= MAX_WORK && freed >= 2 * appended) {
            return ControlFlow::Break(());
        }
        if at.is_some() || freed < excess {
            meta.removed = number;
            // Too late a time can only cause a needless gap. Too early a time would hide a loss.
            meta.removed_at = at.unwrap_or(meta.last_at);
            freed += entry.map_or_else(|| entries::work(None), |entry| entry.disk_bytes);
            work += entries::work(entry);
        }
        ControlFlow::Continue(())
    })?;
    Ok(freed)
}

/// Returns the size of the entries that must go.
fn excess(used: u64, appended: u64, max_bytes: u64) -> u64 {
    if used + appended <= max_bytes {
        return 0;
    }
    let target = max_bytes - MAX_SLACK.min(max_bytes / 64);
    match used.checked_sub(target) {
        // An entry can use twice its size on disk. Later commits remove the rest.
        Some(over) => appended + over.div_ceil(2),
        None => used + appended - target,
    }
}

/// Returns the deletions that follow when `removed` has advanced from `old` to `new`. A row goes
/// with its last entry, whose number is its key.
pub(super) fn deletions(old: u64, new: u64) -> Vec<Write> {
    if old == new {
        return Vec::new();
    }
    let mut writes: Vec<_> = (old + 1..=new)
        .step_by(DELETE_STEP as usize)
        .map(|first| Write::Delete(tables::ENTRIES, first..=new.min(first + DELETE_STEP - 1)))
        .collect();
    writes.push(Write::Delete(tables::SPANS, old + 1..=new));
    let (old_block, new_block) = ((old + 1) / BLOCK, (new + 1) / BLOCK);
    if old_block < new_block {
        writes.push(Write::Delete(tables::MARKS, old_block..=new_block - 1));
    }
    writes
}
