//! Keeps the locks of a database that several processes have open, such as an outbox.
//!
//! A process loses SQLite's own locks when it closes any descriptor of the file (see `locks.rs`).
//! `SharedLock` locks the same bytes in a way that survives this. It counts this process's
//! connections to each database, and unlocks when the last one is released. On a system without
//! such locks it does nothing.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::ops::Bound::{Excluded, Included};
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use redb::StorageBackend;

use super::{CONNECTED, IS_SUPPORTED, LockedFile};
use crate::sqlite::file::companion_path;

/// The byte of the `-shm` file that each connection locks. SQLite resets the file if nobody does.
const ATTACHED: Range<u64> = 128..129;

/// The device and the inode of a database.
type FileId = (u64, u64);

/// The connections of this process share their descriptors, because closing one would release the
/// locks of another connection's transaction.
static HELD: Mutex<BTreeMap<FileId, Held>> = Mutex::new(BTreeMap::new());

struct Held {
    connections: usize,
    files: Arc<[LockedFile]>,
}

/// Shows other processes that a connection is open.
///
/// [Release](Self::release) it before the connection closes, so that the last one can remove the
/// write-ahead log. Drop it afterwards.
#[derive(Debug, Default)]
pub(crate) struct SharedLock {
    /// `None` once the lock is released.
    id: Option<FileId>,
    files: Arc<[LockedFile]>,
}

impl SharedLock {
    /// Doubles the locks of a connection that has read the database.
    pub(crate) fn take(database: &Path) -> io::Result<Self> {
        let Some(id) = file_id(database)?.filter(|_| IS_SUPPORTED) else {
            return Ok(Self::default());
        };
        let mut all = HELD.lock().unwrap_or_else(PoisonError::into_inner);
        let held = match all.entry(id) {
            Entry::Occupied(held) => held.into_mut(),
            Entry::Vacant(place) => place.insert(Held {
                connections: 0,
                files: Arc::new([
                    lock(database, CONNECTED)?,
                    lock(&companion_path(database, "-shm"), ATTACHED)?,
                ]),
            }),
        };
        held.connections += 1;
        Ok(Self {
            id: Some(id),
            files: Arc::clone(&held.files),
        })
    }

    pub(crate) fn release(&mut self) {
        let Some(id) = self.id.take() else { return };
        let mut all = HELD.lock().unwrap_or_else(PoisonError::into_inner);
        if let Entry::Occupied(mut held) = all.entry(id) {
            held.get_mut().connections -= 1;
            if held.get().connections == 0 {
                held.remove();
                self.files.iter().for_each(LockedFile::unlock);
            }
        }
    }
}

impl Drop for SharedLock {
    fn drop(&mut self) {
        self.release();
    }
}

fn lock(path: &Path, bytes: Range<u64>) -> io::Result<LockedFile> {
    let file = LockedFile::open(path)?;
    // SQLite holds these bytes already, so this fails only where such locks do not exist.
    file.0
        .try_lock_shared_range(Included(bytes.start), Excluded(bytes.end))
        .ok();
    Ok(file)
}

#[cfg(unix)]
fn file_id(path: &Path) -> io::Result<Option<FileId>> {
    use std::os::unix::fs::MetadataExt;
    path.metadata().map(|file| Some((file.dev(), file.ino())))
}

#[cfg(not(unix))]
fn file_id(path: &Path) -> io::Result<Option<FileId>> {
    path.metadata().map(|_| None)
}
