//! Classifies the errors of SQLite, so that a store can tell damage in its file from a disk that
//! fails or is full.
//!
//! On Unix, SQLite reports a read that fails with `EIO` as `SQLITE_CORRUPT`. That code therefore
//! proves damage only if no system call has failed, which `errno` shows.

use std::io::{self, ErrorKind};

use errno::{Errno, errno, set_errno};
use rusqlite::{Error, ErrorCode, ffi};

use crate::{StateFileError, open_files};

/// Why a store cannot be used.
#[derive(Debug)]
#[doc(hidden)]
#[allow(
    clippy::exhaustive_enums,
    reason = "only tidings-common uses it, at the same version"
)]
#[cfg_attr(
    not(feature = "outbox"),
    expect(unreachable_pub, reason = "only an outbox exports it")
)]
pub enum Cause {
    Damaged(String),
    Foreign,
    NewerFormat(u32),
    /// It belongs to the realm or the node with this id.
    OtherOwner(String),
    InUse,
    /// The disk is full.
    Full(String),
    TooManyOpenFiles,
    /// Any other failure. SQLite's own errors have no kind.
    #[cfg_attr(
        not(feature = "outbox"),
        expect(dead_code, reason = "only an outbox reads the kind")
    )]
    Io(String, Option<ErrorKind>),
}

impl From<io::Error> for Cause {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Self::Full(error.to_string()),
            _ if open_files::is_at_limit(&error) => Self::TooManyOpenFiles,
            kind => Self::Io(error.to_string(), Some(kind)),
        }
    }
}

impl From<StateFileError> for Cause {
    fn from(error: StateFileError) -> Self {
        match error {
            StateFileError::InUse => Self::InUse,
            StateFileError::Io(kind) => Self::Io(kind.to_string(), Some(kind)),
            StateFileError::TooManyOpenFiles => Self::TooManyOpenFiles,
            _ => Self::Io("it is not a regular file".into(), None),
        }
    }
}

impl From<Error> for Cause {
    fn from(error: Error) -> Self {
        if error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy) {
            Self::InUse
        } else if error.sqlite_error_code() == Some(ErrorCode::DiskFull) {
            Self::Full(error.to_string())
        } else if error.sqlite_error_code() == Some(ErrorCode::CannotOpen)
            && open_files::is_at_limit(&io::Error::last_os_error())
        {
            // SQLite's error does not say why its last `open` has failed.
            Self::TooManyOpenFiles
        } else if is_damage(&error) {
            Self::Damaged(error.to_string())
        } else {
            Self::Io(error.to_string(), None)
        }
    }
}

/// Runs SQLite statements. If a system call explains their error, the error names that cause.
pub(crate) fn diagnose<T>(run: impl FnOnce() -> rusqlite::Result<T>) -> rusqlite::Result<T> {
    set_errno(Errno(0));
    run().map_err(|error| {
        let Errno(code) = errno();
        let cause = io::Error::from_raw_os_error(code);
        // SQLite routinely looks for journals that do not exist.
        if cfg!(unix) && code != 0 && cause.kind() != ErrorKind::NotFound && is_damage(&error) {
            Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_IOERR), Some(cause.to_string()))
        } else {
            error
        }
    })
}

/// Whether the contents of the file caused an error that [`diagnose`] has returned.
pub(crate) fn is_damage(error: &Error) -> bool {
    use ErrorCode::{DatabaseCorrupt, NotADatabase, TooBig, Unknown};
    let code = error.sqlite_error_code();
    matches!(
        code,
        None | Some(DatabaseCorrupt | NotADatabase | TooBig | Unknown)
    )
}
