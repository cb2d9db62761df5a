//! Lets the writers of an outbox take turns, even after SQLite has lost its write lock.
//!
//! An application that copies the folder during a transaction releases that lock. A writer
//! therefore also locks `outbox.journal`, with a lock that only its own descriptor releases.
//! Windows needs no such lock, which would also keep other processes from reading the journal.

use std::time::Instant;

use super::folder::try_lock;
use super::{BUSY_PAUSE, Cause, OutboxStore};

impl OutboxStore {
    /// Runs `write` while no other connection writes. A burst that it begins keeps the turn.
    pub(super) fn in_turn<T>(&self, write: impl FnOnce() -> Result<T, Cause>) -> Result<T, Cause> {
        let began = Instant::now();
        while cfg!(unix) && !try_lock(&self.journal.0)? {
            if began.elapsed() >= self.lock_timeout {
                return Err(Cause::InUse);
            }
            std::thread::sleep(BUSY_PAUSE);
        }
        let result = write();
        self.end_turn();
        result
    }

    /// Lets other connections write, unless a burst goes on.
    pub(super) fn end_turn(&self) {
        if cfg!(unix) && !self.is_bursting() {
            self.journal.0.unlock().ok();
        }
    }

    /// Moves the write-ahead log into the database. Returns false if a reader has prevented that.
    pub(super) fn truncate_log(&self) -> Result<bool, Cause> {
        self.in_turn(|| Ok(self.rows.pragma("PRAGMA wal_checkpoint(TRUNCATE)")? == 0))
    }
}
