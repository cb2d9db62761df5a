//! Plans a commit, and writes it in one transaction.
//!
//! Planning does all the reading. SQLite would refuse further writes in a transaction that has read
//! a damaged page.

use bytes::Bytes;
use tidings::store::Commit;

use super::buckets::Buckets;
use super::meta::{self, Meta};
use super::{entries, file, last_values, packing, retention, spans};
use crate::store::sqlite::failure::is_damage;
use crate::store::sqlite::rows::{PAGE_BYTES, Rows, Write};

/// A commit that appends leaves this many free pages for the next one.
const KEPT_FREE_PAGES: u32 = 128;
/// A commit vacuums up to this many pages beyond those that it frees.
const EXTRA_VACUUM_PAGES: u64 = 256;
/// After damage has stopped this many optional writes, the commit omits them all.
const MAX_OMISSIONS: u32 = 8;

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

/// What a commit does when damage stops a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Need {
    /// It fails.
    Required,
    /// It omits all such writes, and records that the last values are in doubt.
    LastValues,
    /// It omits the write, which costs only space or speed.
    Optional,
}

#[derive(Debug)]
pub(super) struct Plan {
    writes: Vec<(Need, Write)>,
    /// The metadata after the commit.
    meta: Meta,
    /// The number of buckets before the commit.
    old_buckets: u64,
}

impl Plan {
    /// Returns `None` if there is nothing to write. `state` is the state, if it has changed.
    ///
    /// Fails if the disk fails a read, because the plan would then rest on a guess.
    pub(super) fn new(
        rows: &Rows,
        old: Meta,
        used: u64,
        commit: &Commit,
        state: Option<&Bytes>,
    ) -> rusqlite::Result<Option<Self>> {
        let mut meta = old;
        let (packed, appended) = packing::pack(&commit.entries);
        let freed = retention::advance(rows, &mut meta, commit, used, appended)?;
        let removed = meta.removed - old.removed;
        let is_appending = !commit.entries.is_empty();
        if !is_appending && state.is_none() && meta == old {
            return Ok(None);
        }

        let spans = spans::append(rows, &mut meta, commit)?;
        let mut buckets = Buckets::new(rows, old);
        let mut last_values = last_values::append(rows, &old, &mut buckets, commit)?;
        // A mark of an entry that this commit removes must not bring its row back.
        let first_block = (meta.removed + 1) / last_values::BLOCK;
        last_values.retain(|write| !matches!(write, Write::Put(_, key, _) if *key < first_block));
        if let (Some((first, _)), Some((last, _))) = (commit.entries.first(), commit.entries.last())
        {
            if meta.is_empty() {
                meta.oldest_at = first.stored_at;
            }
            (meta.last, meta.last_at) = (last.number, last.stored_at);
        }
        buckets.shrink(
            meta.removed,
            if meta.is_empty() { u64::MAX } else { removed },
        )?;
        last_values.extend(buckets.finish(&mut meta));
        if is_appending && meta.lost > old.removed {
            meta.doubtful = meta.last;
        }

        let mut required = entries::clear(rows, old.last + 1..=meta.last)?;
        required.extend(is_appending.then_some(Write::Format(file::LAYOUT.format)));
        required.extend(packed);
        required.extend(state.map(|state| meta::state_row(state)));
        let vacuum = (removed > 0).then_some(Write::Vacuum {
            keep: if is_appending { KEPT_FREE_PAGES } else { 0 },
            limit: 4 * freed / PAGE_BYTES + removed + EXTRA_VACUUM_PAGES,
        });
        // Deletions come first, so that the new rows reuse their pages.
        let deletions = retention::deletions(old.removed, meta.removed);
        let mut writes = Vec::new();
        writes.extend(deletions.into_iter().map(|write| (Need::Optional, write)));
        writes.extend(required.into_iter().map(|write| (Need::Required, write)));
        writes.extend(
            last_values
                .into_iter()
                .map(|write| (Need::LastValues, write)),
        );
        writes.extend(
            spans
                .into_iter()
                .chain(vacuum)
                .map(|write| (Need::Optional, write)),
        );
        Ok(Some(Self {
            writes,
            meta,
            old_buckets: old.buckets,
        }))
    }

    /// Returns the new metadata and the size of the pages in use.
    pub(super) fn write(mut self, rows: &Rows) -> rusqlite::Result<(Meta, u64)> {
        let mut omissions = 0;
        loop {
            let mut position = 0;
            let error = match self.attempt(rows, &mut position) {
                Ok(used) => return Ok((self.meta, used)),
                Err(error) if is_damage(&error) => error,
                Err(error) => return Err(error),
            };
            match self.writes.get(position).map(|(need, _)| *need) {
                None | Some(Need::Required) => return Err(error),
                Some(Need::LastValues) => {
                    self.writes.retain(|(need, _)| *need != Need::LastValues);
                    self.meta.buckets = self.old_buckets;
                    self.meta.lost = self.meta.last;
                    self.meta.doubtful = self.meta.last;
                }
                Some(Need::Optional) if omissions < MAX_OMISSIONS => {
                    self.writes.remove(position);
                    omissions += 1;
                }
                Some(Need::Optional) => self.writes.retain(|(need, _)| *need != Need::Optional),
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
            rows.apply(&self.meta.row())?;
            rows.used_bytes()
        })
    }
}
