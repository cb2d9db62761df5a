//! Tells damage in the file from a disk that fails.
//!
//! On Unix, SQLite reports a read that fails with `EIO` as `SQLITE_CORRUPT`. That code therefore
//! proves damage only if no system call has failed, which `errno` shows.

use std::io::{self, ErrorKind};

use errno::{Errno, errno, set_errno};
use rusqlite::{Error, ErrorCode, ffi};

/// Runs SQLite statements. If a system call explains their error, the error names that cause.
pub(super) fn diagnose<T>(run: impl FnOnce() -> rusqlite::Result<T>) -> rusqlite::Result<T> {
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
pub(super) fn is_damage(error: &Error) -> bool {
    use ErrorCode::{DatabaseCorrupt, NotADatabase, TooBig, Unknown};
    let code = error.sqlite_error_code();
    matches!(
        code,
        None | Some(DatabaseCorrupt | NotADatabase | TooBig | Unknown)
    )
}
