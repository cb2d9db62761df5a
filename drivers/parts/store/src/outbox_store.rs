//! Keeps a node's outbox in an SQLite database, which several processes share.
//!
//! An outbox holds a publisher's facts on disk, in one queue for each topic, until a station
//! accepts them. `OutboxStore` is one connection to it. Any process can append, and one of them
//! sends. Each write takes the write lock, and first recovers the facts that another writer has
//! left uncommitted in the journal. A call that cannot get the lock in time fails with
//! `Cause::InUse`. A full outbox refuses new facts, while a spare file keeps enough room to send
//! the waiting ones.
//!
//! # Format version 2
//!
//! A fact changes eight pages on its way through the outbox, so a page has only 1,024 bytes.
//! Version 1 differs only in its pages of 4,096 bytes, and a file of that version keeps them.
//!
//! | File in the folder | Purpose |
//! |---|---|
//! | `outbox.sqlite` | The database, with a write-ahead log and the `application_id` `tdgo`. |
//! | `outbox.journal` | The facts of a burst that may not be committed. See `journal`. |
//! | `outbox.spare` | Reserves disk space for draining, and holds no data. |
//! | `outbox.synced` | The last count of stored facts that was synced, and its CRC-32. |
//! | `open.lock` | Each process that has the outbox open holds a shared lock on it. |
//! | `active.lock` | So does each node until it begins to close. The last closes the tallies. |
//! | `send.lock` | The sending process holds the exclusive lock on it. |
//!
//! Tables, checksums, integers and texts are as in a log, which `log_store` describes.
//!
//! - `queues` (tag 1) has the totals under key 0, and the queue of each topic under the keys from 1
//!   on. They are [`Totals`] and `QueueRow`, in the order of their fields.
//! - `busy` (tag 2) has one row, under key 0. It has a bit for each queue with waiting facts,
//!   lowest bit first.
//! - `names` (tag 3) has the id of a topic's queue (4 bytes). The key is the first 63 bits of the
//!   SHA-256 of the realm and the topic.
//! - `facts` (tag 4) is keyed by a queue's id times 2^40, plus the fact's index in that queue.
//! - `signed` (tag 5) has a fact's signatures, under the same key.
//! - `aside` (tag 6) has what was set aside, under the count of the facts that were so before.
//!   The expired facts that a full outbox has deleted share one row, with the count 0 and no value.
//! - `books` (tag 7) has a realm and its [`Book`](tidings::tally::Book), under the keys from 0 on.
//!   Tallies wait like facts, in the queue of their topic.
//!
//! ```text
//! fact      = epoch ‖ seq ‖ stored time ‖ ttl (4, or FFFFFFFF) ‖ group's length (2) ‖ payload
//! signature = published time ‖ expiry ‖ length (4) ‖ signed publication
//! aside     = count ‖ note ‖ the fact's value as it was found
//! journal   = { run ‖ count of stored facts ‖ payload's length (4) ‖ new epoch or 0 ‖ stored time
//!             ‖ realm ‖ topic ‖ ttl (4) ‖ group's length (2) ‖ payload ‖ CRC-32 of all that }
//! ```
//!
//! # Damage
//!
//! `queues`, `busy` and `books` are the header. They say which facts must exist, so a missing one
//! counts as damaged. SQLite discards a damaged write-ahead log without an error, which
//! `outbox.synced` reveals. A lost signature only lets readers take the next one for a conflict.

mod append;
mod books;
mod expire;
mod folder;
mod header;
mod inspect;
mod journal;
mod layout;
mod listing;
mod number;
mod read_only;
mod reserve;
mod serve;
mod sync;
mod tallies;
#[cfg(test)]
mod tests;
mod turns;

use std::fs::File;
use std::time::{Duration, Instant};

use rusqlite::hooks::Wal;
use rusqlite::wal::CheckpointMode;
use rusqlite::{Connection, OpenFlags};

pub use self::folder::{Folder, Locks, Opened, OutboxError};
pub use self::inspect::{Status, TopicStatus};
pub use self::journal::Entry;
use self::journal::Journal;
pub use self::layout::Totals;
pub use self::listing::Listing;
pub use self::listing::{Listed, StoredFact};
pub use self::number::Appended;
pub use self::read_only::Recovered;
pub use super::sqlite::failure::Cause;
use super::sqlite::failure::diagnose;
use super::sqlite::locks::SharedLock;
pub use super::sqlite::rows::Throttle;
use super::sqlite::rows::{PAGE_BYTES, Rows};

/// A commit does not sync, so that no process waits for another's disk. See [`sync`]. Secure
/// deletion erases outdated rows within a page, so that a damaged pointer cannot revive them.
const SETTINGS: &str = "
    PRAGMA synchronous = NORMAL;
    PRAGMA fullfsync = ON;
    PRAGMA journal_size_limit = 4194304;
    PRAGMA cache_size = -4096;
    PRAGMA temp_store = MEMORY;
    PRAGMA cell_size_check = ON;
    PRAGMA secure_delete = FAST;";
/// The write-ahead log starts again once it has this many bytes of pages.
const WAL_BYTES: u64 = 4_000_000;
/// With this much room, a disk takes any commit of a default window, and its checkpoint.
const AMPLE_BYTES: u64 = 32 << 20;
/// The pause between two attempts at the write lock. A longer one would miss the gaps between the
/// transactions of a busy process.
const BUSY_PAUSE: Duration = Duration::from_micros(200);

/// One connection to an outbox.
#[derive(Debug)]
pub struct OutboxStore {
    /// The write-ahead log, once it was synced. It closes before SQLite may remove the file.
    wal: Option<File>,
    rows: Rows,
    /// It comes after `rows`, so that its descriptors outlast the connection.
    lock: SharedLock,
    journal: Journal,
    /// How long a call waits for other connections.
    lock_timeout: Duration,
    folder: Folder,
    appended_at: Option<Instant>,
    /// Whether the journal may have facts of this process that are not committed.
    may_be_behind: bool,
    /// The bytes that may be appended before the free room is measured again.
    headroom: u64,
    /// When the spare file last failed to fit.
    lacked_space_at: Option<Instant>,
    has_sync_failed: bool,
    /// The count in `outbox.synced`, as this connection has written it.
    marked: u64,
}

impl Drop for OutboxStore {
    fn drop(&mut self) {
        self.lock.release();
    }
}

impl OutboxStore {
    /// Connects to a folder whose [`Locks`] this process holds. A call waits `lock_timeout` for
    /// other connections, and then fails with [`Cause::InUse`].
    pub fn connect(folder: &Folder, lock_timeout: Duration) -> Result<Self, Cause> {
        let mut store = Self::connect_with(folder, lock_timeout, "NORMAL")?;
        // SQLite attaches to its shared memory with the first read.
        store.rows.pragma("PRAGMA schema_version")?;
        store.lock = SharedLock::take(store.rows.path())?;
        Ok(store)
    }

    /// Connects to a folder that no other connection can open meanwhile. SQLite then needs no file
    /// for its shared memory, so reading writes nothing.
    fn connect_alone(folder: &Folder) -> Result<Self, Cause> {
        Self::connect_with(folder, Duration::ZERO, "EXCLUSIVE")
    }

    fn connect_with(folder: &Folder, lock_timeout: Duration, locking: &str) -> Result<Self, Cause> {
        let path = folder.database();
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let mut connection = Connection::open_with_flags(&path, flags)?;
        let mut began = Instant::now();
        connection.busy_handler(Some(move |attempts| {
            if attempts == 0 {
                began = Instant::now();
            }
            std::thread::sleep(BUSY_PAUSE);
            began.elapsed() < lock_timeout
        }))?;
        let settings = format!("PRAGMA locking_mode = {locking}; {SETTINGS}");
        diagnose(|| connection.execute_batch(&settings))?;
        let page_bytes: u32 = connection.query_row("PRAGMA page_size", [], |row| row.get(0))?;
        // SQLite's own checkpoints let the log grow without end while several processes append.
        connection.wal_hook(Some(move |wal: &mut Wal, pages: i32| {
            if u64::from(pages.unsigned_abs()) * u64::from(page_bytes) >= WAL_BYTES {
                // The commit has succeeded, and the next one tries again.
                wal.checkpoint_v2(CheckpointMode::RESTART).ok();
            }
            Ok(())
        }))?;
        let journal = Folder::open_file(&folder.journal())?;
        Ok(Self::new(connection, journal, folder, lock_timeout))
    }

    fn new(connection: Connection, journal: File, folder: &Folder, lock_timeout: Duration) -> Self {
        Self {
            wal: None,
            rows: Rows::new(connection, &folder.database()),
            journal: Journal(journal),
            lock: SharedLock::default(),
            lock_timeout,
            folder: folder.clone(),
            appended_at: None,
            may_be_behind: true,
            headroom: 0,
            lacked_space_at: None,
            has_sync_failed: false,
            marked: 0,
        }
    }

    pub fn totals(&self) -> Result<Totals, Cause> {
        header::totals(&self.rows)
    }

    /// Runs `read` on one state of the database.
    fn read<T>(&self, read: impl FnOnce(&Rows) -> Result<T, Cause>) -> Result<T, Cause> {
        self.rows.transact("BEGIN", read)
    }

    /// Runs `write` under the write lock. A failure changes nothing.
    fn write<T>(&self, write: impl FnOnce(&Rows) -> Result<T, Cause>) -> Result<T, Cause> {
        self.in_turn(|| {
            self.rows.transact("BEGIN IMMEDIATE", |rows| {
                self.replay().and_then(|_| write(rows))
            })
        })
    }

    /// Appends the facts of a burst that was not committed. Returns whether there were any.
    fn replay(&self) -> Result<bool, Cause> {
        let before = self.totals()?;
        let content = self.journal.read(&before)?.unwrap_or_default();
        let mut is_any = false;
        for entry in journal::entries(&content, before) {
            is_any |= number::append(&self.rows, self.totals()?, &entry)? == Appended::Stored;
        }
        Ok(is_any)
    }

    /// Whether the journal has facts that the database lacks. Their process may have died.
    pub fn is_behind(&self) -> Result<bool, Cause> {
        let totals = self.totals()?;
        let content = self.journal.read(&totals)?.unwrap_or_default();
        Ok(journal::entries(&content, totals).next().is_some())
    }

    /// Commits those facts, or waits until their process has.
    pub fn catch_up(&self) -> Result<(), Cause> {
        match self.is_behind()? {
            true => self.write_with_spare(|_| Ok(())),
            false => Ok(()),
        }
    }

    /// Like [`write`](Self::write), for a change that must also work on a full disk.
    fn write_with_spare<T>(&self, write: impl Fn(&Rows) -> Result<T, Cause>) -> Result<T, Cause> {
        let reserve = self.folder.reserve();
        reserve.spend(|| {
            if reserve.is_whole() && reserve.room().is_none_or(|room| room >= AMPLE_BYTES) {
                return self.write(&write);
            }
            // The log gives its room back only after a checkpoint.
            self.truncate_log()?;
            self.write(|rows| write(rows).and_then(|value| self.check_room().map(|()| value)))
        })
    }

    /// Fails if the disk could take this transaction, but not its checkpoint. The log could then
    /// never start again, and no later commit would fit.
    fn check_room(&self) -> Result<(), Cause> {
        self.rows.connection().cache_flush()?;
        let bytes = self.rows.total_bytes()?;
        let growth = bytes.saturating_sub(self.rows.path().metadata()?.len());
        // The commit itself writes a few more pages.
        match self.folder.reserve().room() {
            Some(room) if growth > 0 && room < growth + 8 * PAGE_BYTES => Err(Cause::Io(
                "the disk is nearly full".into(),
                Some(std::io::ErrorKind::StorageFull),
            )),
            _ => Ok(()),
        }
    }
}
