//! A file that reserves disk space, because SQLite cannot delete rows on a full disk.
//!
//! When a commit fails for another reason than damage, a log's store deletes this file, so that its
//! retention can still remove entries. It then stores no new entries until `restore` succeeds. That
//! needs much more room than the file itself, so a nearly full disk does not make the log alternate
//! between failing and recovering.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::PathBuf;

pub(crate) const BYTES: u64 = 8 << 20;
const CHUNK_BYTES: u64 = 1 << 20;

#[derive(Debug)]
pub(crate) struct Spare {
    path: PathBuf,
    bytes: u64,
    is_present: bool,
    /// The size of the commit that failed last.
    failed_bytes: u64,
}

impl Spare {
    pub(crate) fn find(path: PathBuf, bytes: u64) -> Self {
        Self {
            is_present: fs::metadata(&path).is_ok_and(|file| file.is_file() && file.len() == bytes),
            path,
            bytes,
            failed_bytes: 0,
        }
    }

    pub(crate) fn is_present(&self) -> bool {
        self.is_present
    }

    /// Deletes the file after a commit of this size has failed.
    pub(crate) fn release(&mut self, failed_bytes: u64) {
        self.is_present = false;
        self.failed_bytes = failed_bytes;
        fs::remove_file(&self.path).ok();
    }

    /// Creates the file, if that leaves room for as much again and for the failed commit.
    ///
    /// Emptying the write-ahead log frees some space. The margin keeps that from passing for a
    /// recovery.
    pub(crate) fn restore(&mut self) -> io::Result<()> {
        let written = self.write(2 * (self.bytes + self.failed_bytes));
        self.is_present = written.is_ok();
        if !self.is_present {
            fs::remove_file(&self.path).ok();
        }
        written
    }

    fn write(&self, room: u64) -> io::Result<()> {
        let mut file = File::create(&self.path)?;
        // A file system could compress zeros.
        let mut chunk = vec![0; room.min(CHUNK_BYTES) as usize];
        getrandom::fill(&mut chunk).map_err(|error| io::Error::other(error.to_string()))?;
        for _ in 0..room.div_ceil(CHUNK_BYTES) {
            file.write_all(&chunk)?;
        }
        // Some file systems report a lack of space only now.
        file.sync_all()?;
        file.set_len(self.bytes)
    }
}
