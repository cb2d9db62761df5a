//! Makes the commits so far survive a power cut, without the write lock.
//!
//! A commit is in the write-ahead log, or else a checkpoint has synced it into the database. So a
//! sync of that log covers the commits of all processes.

use std::fs::{self, File};
use std::io::Write;

use super::{Cause, Folder, OutboxStore};
use crate::store::sqlite::file::{sync_folder, wal_path};

impl OutboxStore {
    pub(crate) fn sync(&mut self) -> Result<(), Cause> {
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

/// The file is never synced, and a failure is ignored. An outdated count only proves less.
pub(super) fn mark_synced(folder: &Folder, stored: u64) {
    let count = stored.to_be_bytes();
    let content = [&count[..], &crc32fast::hash(&count).to_be_bytes()].concat();
    let file = Folder::open_file(&folder.synced());
    file.and_then(|mut file| file.write_all(&content)).ok();
}

/// How many facts are known to have been stored and synced.
pub(super) fn synced_count(folder: &Folder) -> u64 {
    let content = fs::read(folder.synced()).unwrap_or_default();
    match content.split_first_chunk() {
        Some((count, checksum)) if checksum == crc32fast::hash(count).to_be_bytes() => {
            u64::from_be_bytes(*count)
        }
        _ => 0,
    }
}
