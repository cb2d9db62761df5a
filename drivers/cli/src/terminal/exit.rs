//! Exit codes, and the one-line error that ends a failed run.

use std::fmt;
use std::io::{self, Write};
use std::process::ExitCode;

use super::blocking::Blocking;
use super::stderr;

/// The exit code of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Exit {
    /// Success.
    Done = 0,
    /// A fact was lost or may be lost, or a ledger does not balance.
    Lost = 1,
    /// The command line, a file or an address is wrong.
    Usage = 2,
    /// No station could be reached.
    NoStation = 3,
    /// A station refused a publication or the subscription.
    Refused = 4,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

/// An error that ends the run. Its message is one line of the form `what: why. next step`.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) exit: Exit,
    line: String,
}

impl Failure {
    pub(crate) fn new(exit: Exit, line: impl Into<String>) -> Self {
        Self {
            exit,
            line: tidings_common::secrets::hide(&line.into()),
        }
    }

    pub(crate) fn usage(line: impl Into<String>) -> Self {
        Self::new(Exit::Usage, line)
    }
}

impl From<tidings_common::CheckpointFileError> for Failure {
    fn from(error: tidings_common::CheckpointFileError) -> Self {
        Self::usage(error.to_string())
    }
}

impl From<tidings_common::files::FileError> for Failure {
    fn from(error: tidings_common::files::FileError) -> Self {
        Self::usage(error.to_string())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.line)
    }
}

impl std::error::Error for Failure {}

/// Maps a write error on standard output to a result. A closed pipe is not a failure.
pub(crate) fn output_failed(error: &io::Error) -> Result<Exit, Failure> {
    if error.kind() == io::ErrorKind::BrokenPipe {
        Ok(Exit::Done)
    } else {
        Err(write_failure(error))
    }
}

pub(crate) fn write_failure(error: &io::Error) -> Failure {
    Failure::usage(format!(
        "cannot write to standard output: {error}. check where it is redirected"
    ))
}

/// Writes `text` to standard output.
pub(crate) fn print(text: &str) -> Result<Exit, Failure> {
    write_output(text).map_or_else(|error| output_failed(&error), |()| Ok(Exit::Done))
}

/// Like [`print`], for a text that must not be lost in a closed pipe.
pub(crate) fn write_output(text: &str) -> io::Result<()> {
    // On a shared terminal, earlier messages come first.
    stderr::flush(stderr::SHORT_WAIT);
    let mut out = Blocking(io::stdout().lock());
    out.write_all(text.as_bytes()).and_then(|()| out.flush())
}

/// The message for something that needs a feature which this build lacks.
#[cfg(not(all(feature = "backbone", feature = "vectors")))]
pub(crate) fn missing_feature(name: &str) -> String {
    format!("this build lacks the feature {name}. install tidings with its default features")
}
