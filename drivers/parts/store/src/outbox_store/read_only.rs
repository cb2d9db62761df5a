//! Reads an outbox, a publisher's send queue on disk, in a folder that cannot be written. A failing
//! disk often ends up mounted like that, and its facts must still be rescued.
//!
//! An outbox that was closed cleanly is read in place. After a crash, its newest facts are in the
//! write-ahead log and in the journal, whose recovery writes. That happens in a temporary copy.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use rusqlite::{Connection, OpenFlags};
use tempfile::TempDir;

use super::folder::try_lock;
use super::{Cause, Folder, OutboxError, OutboxStore};
use crate::sqlite::failure::diagnose;
use crate::sqlite::file::{uri, wal_path};

/// The recovered copy of an outbox. Dropping it deletes the copy.
#[derive(Debug)]
pub struct Recovered(TempDir);

impl Recovered {
    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Folder {
    /// Recovers the outbox in a copy, if it needs that and cannot be written. Otherwise the caller
    /// reads this folder.
    pub fn recover_if_read_only(&self) -> Result<Option<Recovered>, OutboxError> {
        if !self.database().exists() || !self.is_read_only() || self.peek(|_| Ok(())).is_some() {
            return Ok(None);
        }
        self.check_unused().map_err(|cause| self.error(&cause))?;
        let copy = self.copy().map_err(|error| OutboxError {
            message: format!(
                "{} is read-only, and cannot be copied for its recovery: {error}. check its permissions, and set TMPDIR to a writable folder with room",
                self.path().display()
            ),
            io_kind: Some(error.kind()),
        })?;
        let opened = Self::new(copy.path()).try_open(None);
        drop(opened.map_err(|cause| self.error(&cause))?);
        Ok(Some(Recovered(copy)))
    }

    /// It tries a lock file, because closing the database would drop this process's locks on it.
    pub(super) fn is_read_only(&self) -> bool {
        Self::open_file(&self.open_lock()).is_err_and(|error| {
            matches!(
                error.kind(),
                ErrorKind::ReadOnlyFilesystem | ErrorKind::PermissionDenied
            )
        })
    }

    /// Fails if a process has the outbox open, as through another mount. The lock ends at once, so
    /// that a process that starts during the read still finds itself alone.
    pub(super) fn check_unused(&self) -> Result<(), Cause> {
        match open_if_present(&self.open_lock())? {
            Some(file) if !try_lock(&file)? => Err(Cause::InUse),
            _ => Ok(()),
        }
    }

    fn copy(&self) -> io::Result<TempDir> {
        let mut builder = tempfile::Builder::new();
        // The facts are not encrypted.
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let copy = builder.prefix("tidings-outbox-").tempdir()?;
        let files = |folder: &Self| {
            let database = folder.database();
            [
                wal_path(&database),
                database,
                folder.journal(),
                folder.synced(),
            ]
        };
        for (from, to) in files(self).iter().zip(files(&Self::new(copy.path()))) {
            if let Some(mut from) = open_if_present(from)? {
                io::copy(&mut from, &mut Self::open_file(&to)?)?;
            }
        }
        Ok(copy)
    }
}

impl OutboxStore {
    /// Connects to a database whose write-ahead log is empty, without creating any file.
    pub(super) fn connect_read_only(folder: &Folder) -> Result<Self, Cause> {
        let uri = uri(&folder.database())? + "?immutable=1";
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI;
        let connection = Connection::open_with_flags(uri, flags)?;
        diagnose(|| connection.execute_batch("PRAGMA cell_size_check = ON"))?;
        let journal = File::open(folder.journal())?;
        Ok(Self::new(connection, journal, folder, Duration::ZERO))
    }
}

fn open_if_present(path: &Path) -> io::Result<Option<File>> {
    match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        opened => opened.map(Some),
    }
}
