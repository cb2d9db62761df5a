//! Keeps a database locked while the application opens and closes its files.
//!
//! SQLite takes POSIX locks, and a process loses those when it closes *any* descriptor of the file,
//! as it does after copying it. The next process then believes that it is alone, and deletes the
//! write-ahead log under the first one.
//!
//! The locks here cover the same bytes, so every SQLite respects them. But they belong to one open
//! file description, which nobody else closes. Linux and Apple's systems have such locks, and redb
//! offers them without unsafe code. Windows needs none, and elsewhere SQLite's own must suffice.

use std::fs::File;
use std::io;
use std::ops::Bound::{Excluded, Included};
use std::ops::Range;
use std::path::Path;

use redb::StorageBackend;
use redb::backends::FileBackend;

#[cfg(feature = "outbox")]
pub(crate) use self::shared::SharedLock;
use super::failure::Cause;

#[cfg(feature = "outbox")]
mod shared;

const IS_SUPPORTED: bool = cfg!(any(target_os = "linux", target_vendor = "apple"));
/// The bytes of a database that each connection locks, for writing if it excludes all others.
const CONNECTED: Range<u64> = 0x4000_0002..0x4000_0200;

/// Stands in for the lock of a connection in exclusive mode. Drop it after the connection.
#[derive(Debug)]
pub(crate) struct ExclusiveLock {
    _file: Option<LockedFile>,
}

impl ExclusiveLock {
    /// Takes over from a connection that has read the database, and will not lock it again.
    pub(crate) fn take_over(database: &Path) -> Result<Self, Cause> {
        if !IS_SUPPORTED {
            return Ok(Self { _file: None });
        }
        let file = LockedFile::open(database)?;
        let (start, end) = (Included(CONNECTED.start), Excluded(CONNECTED.end));
        // The query fails on a kernel or a file system without such locks.
        if file.0.query_lock_range(start, end).is_ok() {
            // SQLite's lock would conflict with this one, and closing any descriptor releases it.
            drop(File::open(database)?);
            if !matches!(file.0.try_lock_range(start, end), Ok(true)) {
                return Err(Cause::InUse);
            }
        }
        Ok(Self { _file: Some(file) })
    }
}

#[derive(Debug)]
struct LockedFile(FileBackend);

impl LockedFile {
    fn open(path: &Path) -> io::Result<Self> {
        let file = File::options().read(true).write(true).open(path)?;
        Ok(Self(FileBackend::new(file)))
    }

    /// Releases the locks, and leaves the file open.
    fn unlock(&self) {
        self.0.close().ok();
    }
}

impl Drop for LockedFile {
    fn drop(&mut self) {
        // A child that is being spawned shares the description, so closing would not be enough.
        self.unlock();
    }
}
