//! Why a store cannot be opened.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use tidings::RealmId;

use super::failure::is_damage;
use crate::StateFileError;

pub(super) const DAMAGE_REMEDY: &str = "restore a backup, or move the file and its -wal file away \
    while the station is stopped, to start an empty log";

/// Why a [`LogStore`](crate::LogStore) cannot be opened. The message names the file and the remedy.
#[derive(Debug)]
pub struct LogStoreError {
    path: PathBuf,
    cause: Cause,
}

#[derive(Debug)]
pub(super) enum Cause {
    Damaged(String),
    Foreign,
    NewerFormat(u32),
    OtherRealm(RealmId),
    InUse,
    Io(String),
}

impl LogStoreError {
    pub(super) fn new(path: &Path, cause: Cause) -> Self {
        Self {
            path: path.to_owned(),
            cause,
        }
    }
}

impl fmt::Display for LogStoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.display();
        match &self.cause {
            Cause::Damaged(cause) => write!(f, "{path} is damaged ({cause}). {DAMAGE_REMEDY}"),
            Cause::Foreign => write!(f, "{path} is not a tidings log. {DAMAGE_REMEDY}"),
            Cause::NewerFormat(format) => write!(
                f,
                "{path} has format {format}, which this release cannot read. use a newer release"
            ),
            Cause::OtherRealm(realm) => write!(
                f,
                "{path} is the log of another realm. rename it to {realm}.sqlite, or move it away"
            ),
            Cause::InUse => write!(
                f,
                "another process uses {path}. stop it, or give each station its own folder"
            ),
            Cause::Io(cause) => write!(
                f,
                "cannot open {path}: {cause}. check the path, its permissions, the disk and its \
                 free space"
            ),
        }
    }
}

impl core::error::Error for LogStoreError {}

impl From<io::Error> for Cause {
    fn from(error: io::Error) -> Self {
        Self::Io(error.to_string())
    }
}

impl From<StateFileError> for Cause {
    fn from(error: StateFileError) -> Self {
        match error {
            StateFileError::InUse => Self::InUse,
            StateFileError::Io(kind) => Self::Io(kind.to_string()),
            _ => Self::Io("it is not a regular file".into()),
        }
    }
}

impl From<rusqlite::Error> for Cause {
    fn from(error: rusqlite::Error) -> Self {
        if error.sqlite_error_code() == Some(rusqlite::ErrorCode::DatabaseBusy) {
            Self::InUse
        } else if is_damage(&error) {
            Self::Damaged(error.to_string())
        } else {
            Self::Io(error.to_string())
        }
    }
}
