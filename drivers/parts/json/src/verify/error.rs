//! The error with which a signed export fails its verification.

use std::{fmt, io};

use tidings::Notice;
use tidings::record::Record;
use tidings::tally::Proof;

use super::findings::Findings;

/// Why [`Verifier::verify`](super::Verifier::verify) failed.
#[derive(Debug)]
#[non_exhaustive]
pub enum VerifyError {
    /// A line is invalid, or reveals that numbers are missing.
    #[non_exhaustive]
    Line {
        /// The line, counted from 1. It is 0 if no single line is at fault.
        line: u64,
        /// The cause, for people to read.
        why: String,
        /// The term of the publisher whose numbers are missing.
        #[doc(hidden)]
        term: Option<Box<Record>>,
    },
    /// Every line is valid, but the tallies do not prove that the file is
    /// [complete](super::Verifier::complete).
    #[non_exhaustive]
    Incomplete {
        /// The first 100 `Skipped` and `Unproven` notices.
        losses: Vec<Notice>,
        /// What the tallies prove despite those.
        proofs: Vec<Proof>,
        #[doc(hidden)]
        findings: Box<Findings>,
    },
    /// [`complete`](super::Verifier::complete) was called without a time or without a publisher.
    /// This says nothing about the file.
    WeakDemand,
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
            term: None,
        }
    }
}

impl fmt::Display for VerifyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line { line, why, .. } => write!(f, "line {line}: {why}"),
            Self::Incomplete { losses, .. } => {
                f.write_str("it is not proved complete")?;
                losses.iter().take(1).try_for_each(|it| write!(f, ". {it}"))
            }
            Self::WeakDemand => f.write_str(
                "complete needs a time and the publishers, or the newest facts or a whole publisher could be missing. call complete_until, and require for each publisher",
            ),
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
