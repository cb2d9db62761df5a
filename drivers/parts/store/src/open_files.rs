//! Recognises that a process has no free file descriptor, so that an error does not blame the file
//! or the address that it could not open. The standard library has no stable `ErrorKind` for this.

use std::io;

/// The next step at the limit.
pub const NEXT_STEP: &str = "raise the limit on open files with ulimit -n or LimitNOFILE";

/// The codes for the limit of the process, and for that of the system.
#[cfg(unix)]
const CODES: &[i32] = &[libc::EMFILE, libc::ENFILE];
#[cfg(not(unix))]
const CODES: &[i32] = &[];

/// Whether a limit on open files has caused `error`.
pub fn is_at_limit(error: &io::Error) -> bool {
    error.raw_os_error().is_some_and(|it| CODES.contains(&it))
}

/// The kind that the standard library gives to such an error.
pub fn error_kind() -> Option<io::ErrorKind> {
    Some(io::Error::from_raw_os_error(*CODES.first()?).kind())
}

/// Describes `error` with the next step, which is `usual_step` unless the limit has caused it.
pub fn describe(error: &io::Error, usual_step: &str) -> String {
    let next = if is_at_limit(error) {
        NEXT_STEP
    } else {
        usual_step
    };
    format!("{error}. {next}")
}
