//! Saves and loads the station's latest snapshot of what each publisher has stored today in a log,
//! so that the publishers' quotas survive a restart.
//!
//! The snapshot has its own table and its own transaction, so that neither damage to it nor a
//! failure to write it can cost an entry. Without it, a station counts the entries again.

use tidings::store::KeptValues;

use super::tables::USAGE;
use super::{CHECK_DISK, Log, LogStore};
use crate::sqlite::rows::{Rows, Write};

const KEY: u64 = 1;

impl LogStore {
    /// Adds the publishers' counts to what a starting station learns. Logs a read that fails.
    pub(super) fn add_usage(&mut self, values: KeptValues) -> KeptValues {
        let snapshot = load(&self.rows).unwrap_or_else(|error| {
            self.log.read_failed(&self.rows, &error);
            None
        });
        let (contents, snapshot) = (self.contents(), snapshot.unwrap_or_default());
        let values = values.with_usage(&contents, &snapshot, &mut |read| self.handle(read));
        // The reads have filled SQLite's cache, which an idle station does not need.
        self.rows.execute("PRAGMA shrink_memory").ok();
        values
    }
}

/// Returns the snapshot, which is empty if the log has never had one. `None` means damage.
pub(super) fn load(rows: &Rows) -> rusqlite::Result<Option<Vec<u8>>> {
    match has_table(rows)? {
        true => rows.get(USAGE, KEY, |body| Some(body.to_vec())),
        false => Ok(Some(Vec::new())),
    }
}

impl Log {
    /// Replaces the snapshot. After a failure, the previous one remains valid.
    pub(super) fn save_usage(&mut self, rows: &Rows, snapshot: &[u8]) {
        let saved = rows.transact("BEGIN", |rows| {
            if !has_table(rows)? {
                rows.apply(&Write::Create(USAGE))?;
            }
            rows.apply(&Write::put(USAGE, KEY, |body| body.extend(snapshot)))?;
            rows.used_bytes()
        });
        match saved {
            Ok(bytes) => self.disk.bytes = bytes,
            Err(error) if self.failed_snapshots.allows() => tracing::warn!(
                target: "tidings",
                "cannot save the counts for quotas in {}: {error}. {CHECK_DISK}",
                rows.path().display(),
            ),
            Err(_) => {}
        }
    }
}

fn has_table(rows: &Rows) -> rusqlite::Result<bool> {
    Ok(rows.pragma("SELECT count(*) FROM sqlite_schema WHERE name = 'usage'")? > 0)
}
