//! Stores the publications of one realm (a namespace of topics) as a log in an SQLite database, so
//! that a station can replay them, even after a restart.
//!
//! `LogStore` carries out a station's requests for a kept (persistent) realm: it commits entries,
//! locates the start of a replay, and reads pages. It also tracks each topic's newest entry, its
//! *last value*. A commit is one transaction. If it fails, the store logs the cause, answers that
//! nothing was stored, and still tries to apply the retention, which may free the disk. After
//! damage, further commits fail until the store is reopened. After any other failure of the
//! database, they fail until it can recreate its *spare file*, which reserves disk space. Reads
//! continue meanwhile.
//!
//! # Format version 3
//!
//! The file is `REALM.sqlite`, where `REALM` is the realm's id in hex. It has pages of 4096 bytes,
//! a write-ahead log and incremental vacuum. Its `application_id` is `tdgs` in ASCII, and its
//! `user_version` is the format version. `REALM.spare` reserves disk space and holds no data,
//! and `REALM.running` [reveals a copy](running) of an open log.
//!
//! Every table has the columns `key INTEGER PRIMARY KEY` and `value BLOB`. A value is a CRC-32
//! (IEEE) and a body. The CRC covers the table's tag (1 byte), the key and the body. Integers are
//! big-endian and have 8 bytes, unless a size is given. Times are Unix milliseconds. A topic is its
//! length (2 bytes) and its UTF-8 text.
//!
//! - `meta` (tag 1) has up to three rows. Key 1 has the realm (32 bytes), the store's id (8 bytes)
//!   and a salt (16 bytes). The integers of [`meta::Meta`] follow in the order of its fields,
//!   without the last two if the journal is empty. Key 2 has the station's state, and key 3 the
//!   journal's recent row.
//! - `entries` (tag 2) is keyed by the number of a row's last entry. A body is one entry or a pack.
//! - `spans` (tag 3) is keyed by a span's last number. A body starts with the first number. Each
//!   topic follows, with a count (2 bytes) and that many offsets from that number (2 bytes each).
//! - `marks` (tag 4) is keyed by a number divided by 4096. A body starts with one byte, which is 1
//!   if marks were lost. Then 4096 bits mark the last values, lowest bit first. The journal's
//!   sealed rows follow, each keyed by 2^62 plus its last number.
//! - `buckets` (tag 5) has consecutive keys from 0. A body is a list of records. A record is a hash
//!   (16 bytes), an entry's number, an epoch and a sequence number.
//!
//! ```text
//! entry  = stored time ‖ topic ‖ contents
//! pack   = first stored time ‖ FFFF ‖ count (1) ‖ { member }
//! member = mask (3) ‖ [ stored time ] ‖ [ topic ] ‖ { part }
//! part   = length (2) ‖ bytes | FFFF
//! ```
//!
//! A *pack* has consecutive entries of one commit, and is shorter than 65,535 bytes. The contents
//! of a member are its 22 parts in order, and the part `FFFF` is the text of its topic. Bit 0 of
//! the mask says that the member carries its time, bit 1 its topic, and bits 2 to 23 each part. Any
//! other field is that of the previous member. Before the first member, the topic and the parts are
//! empty. The writer may cut the contents anywhere. It cuts them so that a pack has a batch's key,
//! its signature and each hash of its paths once. A row stays until its last entry is removed.
//!
//! A *span* is a run of at most 4096 entries. Its row only speeds up filters, and may be missing.
//!
//! The buckets form a linear hash table. A hash is the start of the SHA-256 of the salt, the topic
//! and an optional publisher. The low bits of its first 8 bytes select the bucket. A record without
//! a publisher has the number of the topic's last value. A record with one has that publisher's
//! newest entry that became the last value, and its greatest rank on the topic. A record or a mark
//! is void once its entry is gone.
//!
//! The *journal* has the changes that the buckets and the marks may lack. A reader applies them in
//! order, but never replaces a record by one with a lower number. Its rows cover the entries after
//! `indexed` without a break.
//!
//! ```text
//! row    = number before the first ‖ last number ‖ { change }
//! change = number ‖ replaced number or 0 ‖ hash (16) ‖ hash with publisher (16) ‖ epoch ‖ seq
//! ```
//!
//! A *change* moves the mark from the replaced entry to the new one, and sets both records. Its
//! last three fields are zero if the entry has no rank.
//!
//! # Format version 4
//!
//! A log has this version only while it keeps last values beyond its entries, and then also when it
//! is closed. It adds the summary under key 4 of `meta`, and two tables that are keyed by the
//! number that a value had in the log: `listings` (tag 6), and `kept` (tag 7) with the values.
//!
//! ```text
//! summary = count of listings ‖ sum of their numbers, modulo 2^64 ‖ lost (1) ‖ { filter }
//! listing = topic ‖ size for the quota (4) ‖ hash with publisher (16) ‖ epoch ‖ seq
//! value   = listing ‖ stored time ‖ contents
//! ```
//!
//! A filter is written like a topic. `lost` is 1 if damage has cost values of unknown topics. The
//! last three fields of a listing are as in a change. A listing without a value marks damage.
//!
//! # Counts for quotas
//!
//! A log of any version may have the table `usage` (tag 8). Its only row has key 1, and the body is
//! the station's snapshot of its publishers' daily counts. Releases up to 0.1.5 ignore the table.
//!
//! # Earlier versions
//!
//! Version 2 has no journal, and version 1 has no packs either. The first commit that appends to
//! such a file also raises its version, in the same transaction. No existing row is rewritten.
//!
//! # Damage
//!
//! SQLite notices neither a changed value nor a row that a damaged page hides. So the store never
//! concludes anything from a missing row. The metadata says which entries, marks, buckets and
//! changes must exist, and a missing one counts as damaged.
//!
//! A read that the disk fails is no damage. The request fails, and the station repeats it.

mod buckets;
#[cfg(feature = "data")]
pub(super) mod check;
mod commit;
#[cfg(feature = "data")]
pub(crate) mod copies;
mod entries;
mod error;
mod file;
mod journal;
mod kept;
mod last_values;
mod locate;
mod lost;
mod marks;
mod meta;
mod packing;
mod panics;
mod read;
mod retention;
pub(super) mod running;
mod serve;
mod spans;
mod tables;
#[cfg(test)]
mod tests;
mod unkept;
mod usage;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use tidings::RealmId;
use tidings::store::{Commit, Contents, Event, Extent, Page, Read, Request};

use self::commit::{OnDisk, Plan};
pub use self::error::LogStoreError;
use self::kept::{Changes, Kept};
use self::last_values::LastValues;
pub use self::lost::has_kept;
use self::running::RunningFile;
use super::sqlite::failure;
use super::sqlite::locks::ExclusiveLock;
use super::sqlite::rows::{Rows, Throttle};
use super::sqlite::spare::{self, Spare};
use crate::StateFileLock;

const CHECK_DISK: &str = "check the disk and its free space";

/// The log of one kept realm, in a station's data folder. Only one process can have it open.
///
/// A driver passes [`contents`](Self::contents) to `StationConfig::keep`. It then passes each
/// request of `Station::poll_store` to [`handle`](Self::handle).
///
/// Beside the log, the store needs about 4 MiB for recent writes and 8 MiB for a spare file. On a
/// full disk it deletes the spare file, so that the retention can still work. Commits then fail
/// until at least 16 MiB are free.
///
/// Dropping the store completes its index of last values, which takes a moment with many topics.
/// Drop it before you copy its folder, or the readers of that copy get a gap. They also get one for
/// a log that was lost, if you call [`detect_loss`](Self::detect_loss).
#[derive(Debug)]
pub struct LogStore {
    rows: Rows,
    log: Log,
    /// The last field, so that the database closes first.
    _lock: (ExclusiveLock, StateFileLock),
}

/// The state that requests change. It stands apart from the rows, which a backup borrows meanwhile.
#[derive(Debug)]
struct Log {
    disk: OnDisk,
    state: Bytes,
    /// The state with the mark of a copy, until a commit has stored that mark or its gap. It waits
    /// in memory, so that readers also get the gap on a full disk.
    marked_state: Option<Bytes>,
    running: RunningFile,
    /// `None` until a request needs them, and again after a commit has failed.
    last_values: Option<LastValues>,
    kept: Kept,
    /// The most buckets to keep in memory.
    max_buckets: usize,
    spare: Spare,
    /// Whether damage has stopped an append, or a request has panicked. Commits then fail until the
    /// store is opened again, and closing writes nothing.
    is_broken: bool,
    failures: Throttle,
    failed_reads: Throttle,
    failed_snapshots: Throttle,
}

impl LogStore {
    /// Opens the store of `realm`. Creates the folder and the file if necessary.
    ///
    /// The time depends on the number of [kept values](Self::keep_last), but not on the size of the
    /// log. An existing store opens on a full disk.
    ///
    /// # Errors
    /// [`LogStoreError`]. A file that cannot be opened is never changed or replaced.
    pub fn open(folder: &Path, realm: RealmId) -> Result<Self, LogStoreError> {
        Self::open_with_spare(folder, realm, spare::BYTES)
    }

    fn open_with_spare(folder: &Path, realm: RealmId, spare: u64) -> Result<Self, LogStoreError> {
        let path = log_file(folder, realm);
        let opened = file::open(&path, realm).map_err(|cause| LogStoreError::new(&path, cause))?;
        let mut spare = Spare::find(opened.rows.path().with_extension("spare"), spare);
        if opened.is_new {
            // If this fails, the first commit tries again and reports the cause.
            spare.restore().ok();
        }
        let running = RunningFile::open(opened.rows.path());
        let mut store = Self {
            rows: opened.rows,
            log: Log {
                disk: OnDisk {
                    meta: opened.meta,
                    bytes: opened.bytes,
                    format: opened.format,
                    may_have_strays: true,
                },
                state: opened.state,
                marked_state: None,
                running,
                last_values: None,
                kept: opened.kept,
                max_buckets: buckets::MAX_CACHED,
                spare,
                is_broken: false,
                failures: Throttle::default(),
                failed_reads: Throttle::default(),
                failed_snapshots: Throttle::default(),
            },
            _lock: opened.lock,
        };
        if store.log.running.is_copied() {
            store.mark_as_copy("was copied or replaced before its station had stopped");
        }
        Ok(store)
    }

    /// Makes a station that starts on this log give its readers a gap, and logs the `cause`.
    fn mark_as_copy(&mut self, cause: &str) {
        self.log.marked_state = self.contents().mark_copy().and_then(|mark| mark.state);
        tracing::warn!(
            target: "tidings",
            "{} {cause}, so it may lack publications. a station on it gives readers a gap",
            self.rows.path().display(),
        );
    }

    /// Returns the realm.
    pub fn realm(&self) -> RealmId {
        self.log.disk.meta.realm
    }

    /// Returns what the store contains now.
    pub fn contents(&self) -> Contents {
        Contents {
            id: self.log.disk.meta.id,
            extent: self.log.extent(),
            state: (self.log.marked_state.as_ref().unwrap_or(&self.log.state)).clone(),
        }
    }

    /// Carries out a request, and blocks until it is done. Logs the cause of a failure or of
    /// damage, each at most once a minute.
    pub fn handle(&mut self, request: Request) -> Event {
        self.log.handle(&self.rows, request)
    }
}

impl Drop for LogStore {
    fn drop(&mut self) {
        // A failure loses nothing, because the journal then stays for the next start.
        if !std::thread::panicking()
            && let Err(error) = self.log.close(&self.rows)
        {
            self.log.warn(&self.rows, &format!("{error}. {CHECK_DISK}"));
        }
    }
}

/// Returns the path of a realm's log in a data folder.
pub fn log_file(folder: &Path, realm: RealmId) -> PathBuf {
    folder.join(format!("{realm}.sqlite"))
}

/// Returns the realms that have a log in a folder.
pub fn realms_in(folder: &Path) -> BTreeSet<RealmId> {
    let files = std::fs::read_dir(folder).into_iter().flatten().flatten();
    files
        .filter_map(|file| realm_of(file.file_name().to_str()?.strip_suffix(".sqlite")?))
        .collect()
}

/// Returns the realm whose files have this name before their extension.
pub(super) fn realm_of(stem: &str) -> Option<RealmId> {
    stem.parse()
        .ok()
        .filter(|realm: &RealmId| realm.to_string() == stem)
}

impl Log {
    fn handle(&mut self, rows: &Rows, request: Request) -> Event {
        match request {
            Request::Read(read) => self
                .read(rows, &read)
                .map_or_else(|error| self.read_failed(rows, &error), Event::Read),
            Request::Locate(locate) => locate::start(rows, &self.disk.meta, &locate)
                .map_or_else(|error| self.read_failed(rows, &error), Event::Located),
            Request::Commit(commit) => {
                let changes = self.commit(rows, &commit);
                if let (Some(_), Some(usage)) = (&changes, &commit.usage) {
                    self.save_usage(rows, usage);
                }
                self.committed(changes)
            }
            _ => self.committed(None),
        }
    }

    /// The answer to a commit, which has `changes` if it is stored.
    fn committed(&self, changes: Option<Changes>) -> Event {
        Event::Committed {
            is_stored: changes.is_some(),
            extent: self.extent(),
            late: changes.map(|changes| changes.late).unwrap_or_default(),
        }
    }

    fn read(&mut self, rows: &Rows, read: &Read) -> rusqlite::Result<Page> {
        if read.last_values && read.after < self.disk.meta.removed {
            return self.kept.page(rows, &self.disk.meta, read);
        }
        let mut marks = None;
        if read.last_values {
            let last_values = self.take_last_values(rows)?;
            marks = Some(&self.last_values.insert(last_values).marks);
        }
        read::page(rows, &self.disk.meta, marks, read)
    }

    /// The caller puts the last values back if they still agree with the file.
    fn take_last_values(&mut self, rows: &Rows) -> rusqlite::Result<LastValues> {
        match self.last_values.take() {
            Some(last_values) => Ok(last_values),
            None => LastValues::load(rows, &mut self.disk.meta, self.max_buckets),
        }
    }

    fn read_failed(&self, rows: &Rows, error: &rusqlite::Error) -> Event {
        if self.failed_reads.allows() {
            let path = rows.path().display();
            tracing::warn!(target: "tidings", "cannot read {path}: {error}. check the disk");
        }
        Event::ReadFailed
    }

    fn extent(&self) -> Extent {
        self.disk.meta.extent(self.disk.bytes)
    }

    /// Returns `None` if the commit is not stored.
    fn commit(&mut self, rows: &Rows, commit: &Commit) -> Option<Changes> {
        if !commit::is_valid(commit, self.disk.meta.last) {
            self.warn(
                rows,
                "its entries do not continue the log. report this as a bug",
            );
            return None;
        }
        if self.is_broken || !self.spare.is_present() {
            self.make_room(rows, commit);
            if self.is_broken {
                self.warn(rows, error::DAMAGE_REMEDY);
                return None;
            }
            if let Err(error) = self.spare.restore() {
                let why = crate::open_files::describe(&error, "free some space, or keep less");
                self.warn(rows, &why);
                return None;
            }
        }
        let error = match self.apply(rows, commit) {
            Ok(changes) => {
                if commit.state.is_some() && self.marked_state.take().is_some() {
                    self.running.renew();
                }
                return Some(changes);
            }
            Err(error) => error,
        };
        self.disk.may_have_strays = true;
        if failure::is_damage(&error) {
            self.is_broken = true;
            self.warn(rows, &format!("{error}. {}", error::DAMAGE_REMEDY));
        } else {
            self.spare.release(commit::size(commit));
            self.warn(rows, &format!("{error}. {CHECK_DISK}"));
        }
        self.make_room(rows, commit);
        None
    }

    /// Applies only the retention of a commit that cannot be stored.
    fn make_room(&mut self, rows: &Rows, commit: &Commit) {
        let retention = Commit {
            entries: Vec::new(),
            state: None,
            usage: None,
            ..*commit
        };
        // This also discards what a failed commit has left in the write-ahead log.
        rows.checkpoint();
        // The caller reports the first failure, which says more than this one.
        self.apply(rows, &retention).ok();
    }

    fn apply(&mut self, rows: &Rows, commit: &Commit) -> rusqlite::Result<Changes> {
        let state = commit.state.as_ref().filter(|state| **state != self.state);
        let mut last_values = self.take_last_values(rows)?;
        let mut changes = Changes::default();
        let kept = (&self.kept, &mut changes);
        let Some(plan) = Plan::new(rows, self.disk, &mut last_values, kept, commit, state)? else {
            self.last_values = Some(last_values);
            return Ok(changes);
        };
        self.disk = plan.write(rows)?;
        changes.apply(&mut self.kept);
        self.last_values = Some(last_values);
        if let Some(state) = state {
            self.state = state.clone();
        } else if commit.entries.is_empty() {
            // The file shrinks only at a checkpoint, and an idle realm would never reach one.
            rows.checkpoint();
        }
        Ok(changes)
    }

    /// Empties the journal, so that the next start has nothing to apply.
    fn close(&mut self, rows: &Rows) -> rusqlite::Result<()> {
        if self.is_broken {
            return Ok(());
        }
        let mut last_values = self.take_last_values(rows)?;
        // Each step leaves fewer changed buckets in memory, even if damage stops their writes.
        while self.disk.meta.has_journal() {
            self.disk = Plan::closing(self.disk, &mut last_values).write(rows)?;
        }
        Ok(())
    }

    fn warn(&self, rows: &Rows, cause: &str) {
        if self.failures.allows() {
            let path = rows.path().display();
            tracing::warn!(target: "tidings", "cannot commit to {path}: {cause}");
        }
    }
}
