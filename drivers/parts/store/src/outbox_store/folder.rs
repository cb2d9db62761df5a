//! The files of an outbox, their locks, and the steps of opening them.
//!
//! An outbox holds a publisher's facts until a station accepts them, and several processes may
//! share it. Their locks show whether any has it open, which one sends, and which node is the last
//! to leave. A process that finds itself alone begins a new *run*, in which each topic takes a new
//! epoch. It also compares the database with the count in `outbox.synced`, and reports missing
//! facts as a loss. Opening fails if the database has a damaged header or belongs to another node.

use std::fmt;
use std::fs::{DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::config::DbConfig;
use tidings::NodeId;
use tidings_text::grouped;

use super::books::Books;
use super::header::{self, Busy};
use super::layout::{LAYOUT, Totals, aside_row};
use super::reserve::Reserve;
use super::{Cause, OutboxStore};
use crate::StateFile;
use crate::sqlite::file::wal_bytes;

/// How long opening waits for other processes.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug)]
pub struct Folder(PathBuf);

/// The lock files of an open outbox. Drop it after its connections.
#[derive(Debug)]
pub struct Locks {
    _open: File,
    active: File,
    send: File,
}

#[derive(Debug)]
pub struct Opened {
    /// It waits long for other connections.
    pub store: OutboxStore,
    pub locks: Locks,
    /// The totals before this call.
    pub totals: Totals,
    /// Says how many synced facts this call has found missing.
    pub loss: Option<String>,
}

/// Why an outbox cannot be used.
#[derive(Debug)]
pub struct OutboxError {
    /// Names the file, the cause and the next step.
    pub message: String,
    pub io_kind: Option<io::ErrorKind>,
}

impl fmt::Display for OutboxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Folder {
    pub fn new(path: &Path) -> Self {
        // SQLite would take a relative path that starts with `file:` for a URI.
        Self(std::path::absolute(path).unwrap_or_else(|_| path.to_owned()))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Opens the outbox of `node`, and creates it if necessary. With `None`, it opens an existing
    /// one of any node. The time depends on the number of topics, but not on that of facts.
    pub fn open(&self, node: Option<NodeId>) -> Result<Opened, OutboxError> {
        if node.is_none() && !self.database().exists() {
            let path = self.0.display();
            let message =
                format!("{path} has no outbox. name the folder that --outbox has created");
            return Err(OutboxError {
                message,
                io_kind: None,
            });
        }
        // SQLite needs a little room to open a database.
        let opened = self.reserve().spend(|| self.try_open(node));
        opened.map_err(|cause| self.error(&cause))
    }

    pub(super) fn try_open(&self, node: Option<NodeId>) -> Result<Opened, Cause> {
        let (mut builder, path) = (DirBuilder::new(), self.database());
        #[cfg(unix)]
        std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
        builder.recursive(true).create(&self.0)?;
        // One process at a time finds out whether it is alone, and acts on that.
        let _opening = StateFile::new(&path)?.lock(OPEN_TIMEOUT)?;
        let open = Self::open_file(&self.open_lock())?;
        let send = Self::open_file(&self.0.join("send.lock"))?;
        let is_alone = try_lock(&open)?;
        if is_alone {
            let first_rows = || {
                let node = node.ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))?;
                mark_synced(self, 0);
                Ok(vec![Totals::new(node).row(), Busy::default().row()])
            };
            LAYOUT.prepare(&path, first_rows)?;
        }
        let store = OutboxStore::connect(self, OPEN_TIMEOUT)?;
        // Closing must not write to a file that turns out to be unusable.
        let keeps_log = |keeps| {
            let setting = DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE;
            store.rows.connection().set_db_config(setting, keeps)
        };
        keeps_log(true)?;
        let totals = check(&store)?;
        if node.is_some_and(|node| node != totals.node) {
            return Err(Cause::OtherOwner(totals.node.to_string()));
        }
        keeps_log(false)?;
        store.catch_up()?;
        let mut loss = None;
        if is_alone {
            loss = self.begin_run(&store)?;
            open.unlock()?;
        }
        open.lock_shared()?;
        let active = Self::open_file(&self.0.join("active.lock"))?;
        if node.is_some() {
            active.lock_shared()?;
        }
        let locks = Locks {
            _open: open,
            active,
            send,
        };
        Ok(Opened {
            store,
            locks,
            totals,
            loss,
        })
    }

    /// Lets `read` look at an outbox without writing to its disk. Returns `None` if the outbox is
    /// in use, or if [`open`](Self::open) has anything to recover or to report.
    pub fn peek<T>(&self, read: impl FnOnce(&OutboxStore) -> Result<T, Cause>) -> Option<T> {
        let path = Some(self.database()).filter(|path| path.exists())?;
        if self.is_read_only() {
            self.check_unused().ok()?;
            return self.read_if_settled(OutboxStore::connect_read_only, read);
        }
        let _opening = StateFile::new(&path).ok()?.try_lock().ok()?;
        let open = Self::open_file(&self.open_lock()).ok()?;
        if !try_lock(&open).ok()? {
            return None;
        }
        self.read_if_settled(OutboxStore::connect_alone, read)
    }

    /// Reads an outbox that is not in use, unless it has anything to recover or to report.
    fn read_if_settled<T>(
        &self,
        connect: fn(&Self) -> Result<OutboxStore, Cause>,
        read: impl FnOnce(&OutboxStore) -> Result<T, Cause>,
    ) -> Option<T> {
        let path = self.database();
        if wal_bytes(&path).ok()? > 0 {
            return None;
        }
        LAYOUT.check_header(&path).ok()?;
        let store = connect(self).ok()?;
        let totals = check(&store).ok()?;
        if store.is_behind().ok()? || synced_count(self) > totals.stored {
            return None;
        }
        read(&store).ok()
    }

    /// Makes every topic take a new epoch, and records the synced facts that the database lacks.
    fn begin_run(&self, store: &OutboxStore) -> Result<Option<String>, Cause> {
        // A sync of the last run may have failed.
        store.rows.checkpoint();
        let totals = store.totals()?;
        let lost = synced_count(self).saturating_sub(totals.stored);
        let loss = (lost > 0).then(|| {
            let (lost, path) = (grouped(lost), self.database());
            let cause = "is damaged, or was not copied with the folder";
            format!(
                "up to {lost} stored facts are lost: {}-wal {cause}",
                path.display()
            )
        });
        store.write_with_spare(|rows| {
            let mut totals = totals;
            totals.run += 1;
            if let Some(note) = &loss {
                rows.apply(&aside_row(&mut totals, lost, note, &[]))?;
                totals.stored += lost;
                totals.removed += lost;
                let mut books = Books::read(rows, &totals)?;
                (books.realms().into_iter()).for_each(|realm| books.of(realm).handle_loss());
                books.finish(&mut totals)?;
            }
            Ok(rows.apply(&totals.row())?)
        })?;
        Ok(loss)
    }

    /// Names the file, the cause and the next step.
    pub fn error(&self, cause: &Cause) -> OutboxError {
        let path = self.database();
        let path = path.display();
        let remedy = "restore a copy of the folder, or move it away to start an empty outbox";
        let io_kind = match cause {
            Cause::Full(_) => Some(io::ErrorKind::StorageFull),
            Cause::Io(_, kind) => *kind,
            Cause::TooManyOpenFiles => crate::open_files::error_kind(),
            _ => None,
        };
        let message = match cause {
            Cause::Damaged(why) => format!("{path} is damaged ({why}). {remedy}"),
            Cause::Foreign => format!("{path} is not a tidings outbox. {remedy}"),
            Cause::NewerFormat(format) => format!(
                "{path} has format {format}, which this release cannot read. use a newer release"
            ),
            Cause::OtherOwner(node) => format!(
                "{path} is the outbox of node {node}. use that node's key, or another folder"
            ),
            Cause::InUse => {
                format!("another process has kept {path} locked. check whether it is stopped")
            }
            Cause::TooManyOpenFiles => format!(
                "cannot use {path}: {}",
                crate::StateFileError::TooManyOpenFiles
            ),
            Cause::Full(why) | Cause::Io(why, _) => format!(
                "cannot use {path}: {why}. check its permissions, the disk and its free space"
            ),
        };
        OutboxError { message, io_kind }
    }

    pub(super) fn database(&self) -> PathBuf {
        self.0.join("outbox.sqlite")
    }

    pub(super) fn journal(&self) -> PathBuf {
        self.0.join("outbox.journal")
    }

    pub(super) fn open_lock(&self) -> PathBuf {
        self.0.join("open.lock")
    }

    pub(super) fn synced(&self) -> PathBuf {
        self.0.join("outbox.synced")
    }

    pub(super) fn reserve(&self) -> Reserve {
        Reserve::new(&self.0)
    }

    pub(super) fn open_file(path: &Path) -> io::Result<File> {
        let mut options = File::options();
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        options.read(true).write(true).create(true).open(path)
    }
}

impl Locks {
    /// Returns whether this process is now the one that sends.
    pub fn try_lock_sending(&self) -> Result<bool, Cause> {
        Ok(try_lock(&self.send)?)
    }

    /// Stops counting as a node of this outbox. Returns whether no other is left. Of several that
    /// leave at once, at least one gets true.
    pub fn leave(&self) -> Result<bool, Cause> {
        self.active.unlock()?;
        let is_last = try_lock(&self.active)?;
        self.active.unlock()?;
        Ok(is_last)
    }

    pub fn unlock_sending(&self) -> Result<(), Cause> {
        Ok(self.send.unlock()?)
    }
}

fn check(store: &OutboxStore) -> Result<Totals, Cause> {
    store.read(|rows| LAYOUT.check(rows).and_then(|()| header::check(rows)))
}

pub(super) fn try_lock(file: &File) -> io::Result<bool> {
    match file.try_lock() {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Records how many facts have been synced. The file with that count is not synced itself, and a
/// failed write is ignored, because an outdated count can only miss a loss.
pub(super) fn mark_synced(folder: &Folder, stored: u64) {
    let count = stored.to_be_bytes();
    let content = [&count[..], &crc32fast::hash(&count).to_be_bytes()].concat();
    let file = Folder::open_file(&folder.synced());
    file.and_then(|mut file| file.write_all(&content)).ok();
}

/// How many facts are known to have been stored and synced.
fn synced_count(folder: &Folder) -> u64 {
    let content = std::fs::read(folder.synced()).unwrap_or_default();
    match content.split_first_chunk() {
        Some((count, checksum)) if checksum == crc32fast::hash(count).to_be_bytes() => {
            u64::from_be_bytes(*count)
        }
        _ => 0,
    }
}
