//! Lets a backup or a check read a database of a stopped station (a message log or its membership
//! records) without locking it.
//!
//! A lock needs a writable folder, and would keep a station from starting. The reader checks
//! afterwards instead whether a station has used the store meanwhile.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::DataError;
use crate::StateFile;

#[derive(Debug)]
pub(super) struct StoreFile(pub(super) StateFile);

impl StoreFile {
    pub(super) fn new(path: &Path) -> Result<Self, DataError> {
        let file = StateFile::new(path);
        let failed = |error| DataError(format!("cannot use {}: {error}", path.display()));
        file.map(Self).map_err(failed)
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(super) fn is_in_use(&self) -> Result<bool, DataError> {
        self.0.is_locked().map_err(DataError::reading(self.path()))
    }

    /// Returns the size of the file and its write-ahead log.
    pub(super) fn bytes(&self) -> Result<u64, DataError> {
        Ok(self
            .stamps()?
            .iter()
            .flatten()
            .map(|(bytes, _)| bytes)
            .sum())
    }

    /// Returns the result of `read`, unless a station had the store open or has changed it.
    pub(super) fn while_stopped<T>(
        &self,
        read: impl FnOnce() -> T,
    ) -> Result<Option<T>, DataError> {
        let before = self.stamps()?;
        if self.is_in_use()? {
            return Ok(None);
        }
        let result = read();
        Ok((!self.is_in_use()? && self.stamps()? == before).then_some(result))
    }

    /// Returns the sizes and the times of change. A missing file has none.
    fn stamps(&self) -> Result<[Option<(u64, impl PartialEq + use<>)>; 2], DataError> {
        let stamp = |path: &Path| -> io::Result<_> {
            match path.metadata() {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
                found => found.and_then(|found| Ok(Some((found.len(), found.modified()?)))),
            }
        };
        let stamp = |path: &Path| stamp(path).map_err(DataError::reading(path));
        Ok([stamp(self.path())?, stamp(&wal_of(self.path()))?])
    }
}

/// The name of a log's write-ahead log. The record store has no such file.
pub(super) fn wal_of(path: &Path) -> PathBuf {
    let mut wal = path.as_os_str().to_owned();
    wal.push("-wal");
    wal.into()
}
