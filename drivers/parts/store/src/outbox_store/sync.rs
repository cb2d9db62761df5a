//! Syncs an outbox to disk without taking its write lock, so that the stored facts survive a power
//! cut.
//!
//! A commit is in the write-ahead log, or else a checkpoint has synced it into the database. So a
//! sync of that log covers the commits of all processes.

use std::fs::File;

use super::folder::mark_synced;
use super::{Cause, OutboxStore};
use crate::sqlite::file::{sync_folder, wal_path};

impl OutboxStore {
    pub fn sync(&mut self) -> Result<(), Cause> {
        let stored = self.totals()?.stored;
        let result = match self.has_sync_failed {
            // The system may have dropped the pages whose write failed, and then reports success.
            // A checkpoint writes them again.
            true => match self.truncate_log()? {
                true => self.sync_log(),
                false => Err(Cause::InUse),
            },
            false => self.sync_log(),
        };
        self.has_sync_failed = result.is_err();
        if result.is_ok() && std::mem::replace(&mut self.marked, stored) != stored {
            mark_synced(&self.folder, stored);
        }
        result
    }

    fn sync_log(&mut self) -> Result<(), Cause> {
        let wal = match &mut self.wal {
            Some(wal) => wal,
            // SQLite locks other files than this one, so closing it is harmless.
            none => {
                let wal = File::options()
                    .write(true)
                    .open(wal_path(self.rows.path()))?;
                sync_folder(self.rows.path())?;
                none.insert(wal)
            }
        };
        Ok(wal.sync_data()?)
    }
}
