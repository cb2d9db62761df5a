//! Plans a commit to a station's message log, and writes it in one SQLite transaction.
//!
//! Planning does all the reading. SQLite would refuse further writes in a transaction that has read
//! a damaged page.
//!
//! A `Plan` lists the writes for a log's new entries, its removals and its indexes, each with a
//! `Need`. If damage stops a write that is not required, the transaction is repeated without it, so
//! a damaged index does not stop publishers. Any other failure rolls everything back, and fails the
//! commit.

use bytes::Bytes;
use tidings::store::Commit;

use super::kept::{Changes, Kept};
use super::last_values::LastValues;
use super::meta::{self, Meta};
use super::tables::Need;
use super::{entries, file, journal, packing, retention, spans};
use crate::store::sqlite::failure::is_damage;
use crate::store::sqlite::rows::{PAGE_BYTES, Rows, Write};

/// A commit that appends leaves this many free pages for the next one.
const KEPT_FREE_PAGES: u32 = 128;
/// A commit vacuums up to this many pages beyond those that it frees.
const EXTRA_VACUUM_PAGES: u64 = 256;
/// After damage has stopped this many writes, the commit omits all others of their kind.
const MAX_OMISSIONS: u32 = 8;
/// A log that closes writes this many buckets at a time, which keeps its write-ahead log small.
const CLOSING_STEP: usize = 2048;

/// Whether the entries continue a log that ends at `last`, and fit the format.
pub(super) fn is_valid(commit: &Commit, last: u64) -> bool {
    (last + 1..)
        .zip(&commit.entries)
        .all(|(number, (entry, _))| {
            entry.number == number && u16::try_from(entry.topic.len()).is_ok()
        })
}

/// Returns the size of the entries before they are packed.
pub(super) fn size(commit: &Commit) -> u64 {
    let entries = commit.entries.iter();
    entries.map(|(entry, _)| packing::size(entry)).sum()
}

/// What the store knows of its file between two commits.
#[derive(Clone, Copy, Debug)]
pub(super) struct OnDisk {
    pub(super) meta: Meta,
    /// The size of the pages in use.
    pub(super) bytes: u64,
    pub(super) format: u32,
    /// Whether rows of entries may lie beyond the end of the log, as in a torn copy.
    pub(super) may_have_strays: bool,
}

#[derive(Debug)]
pub(super) struct Plan {
    writes: Vec<(Need, Write)>,
    /// The file after the commit, apart from its size.
    new: OnDisk,
}

impl Plan {
    /// Returns `None` if there is nothing to write. `state` is the state, if it has changed. The
    /// caller applies the `changes` to the kept values once the plan is written.
    ///
    /// Fails if the disk fails a read, because the plan would then rest on a guess.
    pub(super) fn new(
        rows: &Rows,
        before: OnDisk,
        last_values: &mut LastValues,
        (kept, changes): (&Kept, &mut Changes),
        commit: &Commit,
        state: Option<&Bytes>,
    ) -> rusqlite::Result<Option<Self>> {
        let (old, mut meta) = (before.meta, before.meta);
        let mut index = last_values.append(rows, &mut meta, commit, kept, |entry, is_last| {
            if is_last {
                changes.delete(kept, &entry.topic);
            } else {
                changes.add_late(kept, entry);
            }
        })?;
        let (packed, appended) = packing::pack(&commit.entries);
        let freed = retention::advance(rows, &mut meta, commit, before.bytes, appended)?;
        // The records of the entries that go must not be void yet.
        let through = std::mem::replace(&mut meta.removed, old.removed);
        changes.rescue((rows, &mut meta), kept, last_values, through)?;
        meta.removed = through;
        let removed = meta.removed - old.removed;
        let is_appending = !commit.entries.is_empty();
        if !is_appending && state.is_none() && meta == old {
            return Ok(None);
        }

        let spans = spans::append(rows, &mut meta, commit)?;
        let is_emptied = meta.is_empty() && !is_appending;
        let merges = if is_emptied { u64::MAX } else { removed };
        last_values.buckets.shrink(rows, &mut meta, merges)?;
        if let (Some((first, _)), Some((last, _))) = (commit.entries.first(), commit.entries.last())
        {
            if meta.is_empty() {
                meta.oldest_at = first.stored_at;
            }
            (meta.last, meta.last_at) = (last.number, last.stored_at);
        }
        last_values.save(&mut meta, removed, &mut index);
        if is_appending && meta.lost > old.removed {
            meta.doubtful = meta.last;
        }

        let mut plan = Self::starting(before, meta);
        if is_appending {
            plan.set_format(before.format.max(file::PLAIN_FORMAT));
        }
        if is_appending && before.may_have_strays {
            let strays = entries::clear(rows, old.last + 1..=meta.last)?;
            plan.new.may_have_strays = !strays.is_empty();
            plan.add(Need::Required, strays);
        }
        let vacuum = (removed > 0).then_some(Write::Vacuum {
            keep: if is_appending { KEPT_FREE_PAGES } else { 0 },
            limit: match is_emptied {
                // The journal and the buckets have gone too, and no further commit may come.
                true => before.bytes / PAGE_BYTES + removed + EXTRA_VACUUM_PAGES,
                false => 4 * freed / PAGE_BYTES + removed + EXTRA_VACUUM_PAGES,
            },
        });
        plan.add_changes(kept, changes);
        plan.add(Need::Required, packed);
        plan.add(Need::Required, state.map(|state| meta::state_row(state)));
        plan.add(Need::LastValues, index);
        plan.add(Need::Optional, spans.into_iter().chain(vacuum));
        Ok(Some(plan))
    }

    /// Plans one step towards a file without a journal.
    pub(super) fn closing(before: OnDisk, last_values: &mut LastValues) -> Self {
        let (mut meta, mut index) = (before.meta, Vec::new());
        last_values.sweep(&mut meta, CLOSING_STEP, &mut index);
        let mut plan = Self::starting(before, meta);
        plan.add(Need::LastValues, index);
        plan
    }

    /// Starts with the deletions that `meta` implies, so that the new rows reuse their pages.
    pub(super) fn starting(before: OnDisk, meta: Meta) -> Self {
        let mut plan = Self {
            writes: Vec::new(),
            new: OnDisk { meta, ..before },
        };
        let old = before.meta;
        plan.add(
            Need::Optional,
            retention::deletions(old.removed, meta.removed),
        );
        plan.add(Need::Optional, journal::deletions(&old, &meta));
        plan
    }

    pub(super) fn add(&mut self, need: Need, writes: impl IntoIterator<Item = Write>) {
        let writes = writes.into_iter().map(|write| (need, write));
        self.writes.extend(writes);
    }

    pub(super) fn add_changes(&mut self, kept: &Kept, changes: &Changes) {
        self.writes.extend(changes.writes(kept));
    }

    pub(super) fn set_format(&mut self, format: u32) {
        if std::mem::replace(&mut self.new.format, format) != format {
            self.add(Need::Required, [Write::Format(format)]);
        }
    }

    pub(super) fn write(mut self, rows: &Rows) -> rusqlite::Result<OnDisk> {
        let mut omissions = 0;
        loop {
            let mut position = 0;
            let error = match self.attempt(rows, &mut position) {
                Ok(bytes) => return Ok(OnDisk { bytes, ..self.new }),
                Err(error) if is_damage(&error) => error,
                Err(error) => return Err(error),
            };
            let failed = match self.writes.get(position) {
                None | Some((Need::Required, _)) => return Err(error),
                Some((need, _)) => *need,
            };
            if failed == Need::LastValues {
                self.new.meta.doubt_last_values();
            }
            if omissions < MAX_OMISSIONS {
                self.writes.remove(position);
                omissions += 1;
            } else {
                self.writes.retain(|(need, _)| *need != failed);
            }
            rows.warn(&error);
        }
    }

    /// Counts the writes that succeed in `position`. A failure rolls them back.
    fn attempt(&self, rows: &Rows, position: &mut usize) -> rusqlite::Result<u64> {
        rows.transact("BEGIN", |rows| {
            for (_, write) in &self.writes {
                rows.apply(write)?;
                *position += 1;
            }
            rows.apply(&self.new.meta.row())?;
            rows.used_bytes()
        })
    }
}
