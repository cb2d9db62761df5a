//! Why a file did not pass.

use std::{fmt, io};

/// Why [`Verifier::verify`](super::Verifier::verify) failed.
#[derive(Debug)]
#[non_exhaustive]
pub enum VerifyError {
    /// A line is invalid, or numbers are missing before it.
    #[non_exhaustive]
    Line {
        /// The line, counted from 1.
        line: u64,
        /// The cause, for people to read.
        why: String,
    },
    /// The input holds no fact, so it proves nothing.
    NoFacts,
    /// The input cannot be read.
    Read(io::Error),
    /// The temporary file cannot be created, written or read.
    TemporaryFile(io::Error),
}

impl VerifyError {
    pub(super) fn at(line: u64, why: impl Into<String>) -> Self {
        Self::Line {
            line,
            why: why.into(),
        }
    }
}

impl fmt::Display for VerifyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line { line, why } => write!(f, "line {line}: {why}"),
            Self::NoFacts => f.write_str("it holds no facts, so it proves nothing"),
            Self::Read(error) => write!(f, "{error}. check the path and its permissions"),
            Self::TemporaryFile(error) => write!(
                f,
                "cannot use a temporary file: {error}. set TMPDIR to a writable folder with room"
            ),
        }
    }
}

impl core::error::Error for VerifyError {}
