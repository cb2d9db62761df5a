//! The epoch file, which keeps a publisher from reusing sequence numbers after a restart.
//!
//! Each run numbers its publications under a new *epoch*, which must exceed all earlier ones even
//! if the clock was set back. The file is one decimal line with the greatest epoch that the key may
//! have used. A node reserves a block of epochs in it when a new topic needs one. Blocks never
//! overlap, so processes that share a key share no epoch.

use core::fmt;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use tidings::internal::node::epochs::BLOCK;
use tidings::internal::node::epochs::{self, LIMIT};
use tidings::{Publish, Refusal, Refused, WallMs};
use tidings_store::{StateFile, StateFileError};

use crate::Clock;

/// Microseconds reserved for a client that takes each epoch from its clock, and not from a block.
const AHEAD: u64 = 10_000_000;
/// How many reservations one publication may cause. Other threads can use a block up meanwhile.
const ATTEMPTS: usize = 3;
/// The most bytes read from the file.
const MAX_BYTES: u64 = 64;
/// How long a write waits for other processes that use the file.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Why an epoch file cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EpochFileError {
    /// The file does not hold a valid epoch.
    Corrupt,
    /// The file exists already.
    Exists,
    /// The operating system reported this error.
    Io(io::ErrorKind),
    /// The file does not exist.
    Missing,
    /// The file cannot be replaced, or too many files are open.
    Replace(StateFileError),
}

impl EpochFileError {
    /// The kind of the I/O error that has caused this one, if there is such a cause.
    pub fn io_kind(&self) -> Option<io::ErrorKind> {
        match self {
            Self::Corrupt => None,
            Self::Exists => Some(io::ErrorKind::AlreadyExists),
            Self::Io(kind) => Some(*kind),
            Self::Missing => Some(io::ErrorKind::NotFound),
            Self::Replace(error) => error.io_kind(),
        }
    }
}

impl fmt::Display for EpochFileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let next =
            "restore it, or write 0 into it if the clock was never set back since the key was used";
        match self {
            Self::Corrupt => write!(
                f,
                "the epoch file holds no epoch (one number, then a line ending): {next}"
            ),
            Self::Exists => f.write_str("the epoch file exists already and is never reset"),
            Self::Io(kind) => write!(
                f,
                "the epoch file cannot be read or written: {kind}; check its owner, its mode and its folder"
            ),
            Self::Missing => write!(f, "the epoch file is missing: {next}"),
            Self::Replace(error) => write!(f, "the epoch file cannot be written: {error}"),
        }
    }
}

impl core::error::Error for EpochFileError {}

impl From<StateFileError> for EpochFileError {
    fn from(error: StateFileError) -> Self {
        match error {
            StateFileError::Io(io::ErrorKind::NotFound) => Self::Missing,
            StateFileError::Io(kind) => Self::Io(kind),
            other => Self::Replace(other),
        }
    }
}

/// An epoch file cannot be used. The message names the file and the next step.
#[derive(Clone, Debug)]
pub struct EpochFailure {
    pub(crate) message: String,
    #[cfg_attr(
        not(feature = "files"),
        expect(dead_code, reason = "only `NodeError` has it")
    )]
    pub(crate) io_kind: Option<io::ErrorKind>,
}

impl fmt::Display for EpochFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// Stores the epochs of one key, so that they increase across restarts even if the clock is set
/// back. Several processes may share the file. Its folder must be writable.
#[derive(Debug)]
pub struct EpochFile {
    path: PathBuf,
    /// The greatest epoch known to be on disk.
    kept: Mutex<u64>,
    /// Whether the file's client takes its epochs from blocks, as that of `NodeSettings` does.
    has_blocks: bool,
    /// Present if the first publication claims the file.
    late: Option<LateClaim>,
    /// Why the last reservation has failed, for the call that has waited for it.
    failure: Mutex<Option<EpochFailure>>,
}

/// What the first publication does before it claims an epoch file.
#[derive(Debug)]
pub(crate) struct LateClaim {
    pub(crate) key: PathBuf,
    /// Checks the epoch file of a key, given both paths.
    pub(crate) prepare: fn(&Path, &Path) -> Result<(), EpochFailure>,
    pub(crate) is_done: AtomicBool,
}

impl EpochFile {
    /// Creates the file for a new key.
    ///
    /// # Errors
    /// The file exists already, or cannot be written.
    pub fn create(path: &Path) -> Result<(), EpochFileError> {
        let mut options = OpenOptions::new();
        let mut file =
            options
                .write(true)
                .create_new(true)
                .open(path)
                .map_err(|error| match error.kind() {
                    io::ErrorKind::AlreadyExists => EpochFileError::Exists,
                    _ if tidings_store::open_files::is_at_limit(&error) => {
                        EpochFileError::Replace(error.into())
                    }
                    kind => EpochFileError::Io(kind),
                })?;
        file.write_all(b"0\n")
            .and_then(|()| file.sync_all())
            .map_err(|error| EpochFileError::Io(error.kind()))
    }

    /// Reads the file. A byte order mark, UTF-16 with such a mark, and CRLF are accepted.
    ///
    /// # Errors
    /// The file is missing, unreadable or invalid.
    pub fn open(path: PathBuf) -> Result<Self, EpochFileError> {
        Ok(Self {
            kept: Mutex::new(read(&path)?),
            path,
            has_blocks: false,
            late: None,
            failure: Mutex::default(),
        })
    }

    /// The greatest epoch known to be on disk.
    pub fn kept(&self) -> u64 {
        *self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `publish`. If that fails with `EpochNotKept`, stores the epoch and calls it again with
    /// the new bound, which `publish` must pass to `Client::epochs_kept`.
    ///
    /// # Errors
    /// The errors of `publish`. `EpochNotKept` remains if there is no writable file.
    pub fn publish<T>(
        epochs: Option<&Self>,
        request: Publish,
        mut publish: impl FnMut(Publish, Option<u64>) -> Result<T, Refused<Publish>>,
    ) -> Result<T, Refused<Publish>> {
        let mut result = publish(request, None);
        for _ in 0..ATTEMPTS {
            let (Some(epochs), Err(refused)) = (epochs, &result) else {
                break;
            };
            let Refusal::EpochNotKept { epoch } = refused.reason else {
                break;
            };
            match epochs.keep(epoch) {
                Ok(upto) => result = result.or_else(|refused| publish(refused.request, Some(upto))),
                Err(error) => {
                    tracing::error!(target: "tidings", "publication refused: {error}");
                    break;
                }
            }
        }
        result
    }

    /// Reserves `epoch` and some beyond it, and returns the new bound. Blocks for the disk, and for
    /// up to 10 s for the file's lock.
    ///
    /// # Errors
    /// The file cannot be locked, read or replaced. The previous bound remains valid.
    pub fn keep(&self, epoch: u64) -> Result<u64, EpochFileError> {
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        if *kept < epoch {
            // Another process with this key may have stored a greater epoch.
            *kept = self.update(|stored| match self.has_blocks {
                true => next_block(stored, epoch, Clock::start().now().wall),
                false => stored.max(epoch.saturating_add(AHEAD).min(LIMIT - 1)),
            })?;
        }
        Ok(*kept)
    }

    /// Tests that the file can be replaced, so that a publisher can fail at start.
    ///
    /// # Errors
    /// The errors of [`keep`](Self::keep).
    pub fn check(&self) -> Result<(), EpochFileError> {
        self.raise(0)
    }

    /// Replaces the file with one that holds at least `epoch`.
    pub(super) fn raise(&self, epoch: u64) -> Result<(), EpochFileError> {
        self.update(|stored| stored.max(epoch)).map(drop)
    }

    /// Opens the file for a starting node, which must skip the epochs up to [`kept`](Self::kept).
    pub(crate) fn claim(path: PathBuf) -> Result<Self, EpochFileError> {
        let mut file = Self::open(path)?;
        file.has_blocks = true;
        // The node can still subscribe.
        if let Err(error) = file.check() {
            tracing::warn!(target: "tidings", "{error}");
        }
        Ok(file)
    }

    /// A file that is not touched before [`claim_with`](Self::claim_with).
    pub(crate) fn unclaimed(path: PathBuf, late: LateClaim) -> Self {
        Self {
            path,
            kept: Mutex::new(0),
            has_blocks: true,
            late: Some(late),
            failure: Mutex::default(),
        }
    }

    /// Claims the file, unless that has been done. `skip` must pass the stored epoch to the client.
    #[inline]
    pub(crate) fn claim_with(&self, skip: impl FnOnce(u64)) -> Result<(), EpochFailure> {
        let is_due = |late: &&LateClaim| !late.is_done.load(Ordering::Acquire);
        let Some(late) = self.late.as_ref().filter(is_due) else {
            return Ok(());
        };
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        if is_due(&late) {
            (late.prepare)(&late.key, &self.path)?;
            *kept = read(&self.path).map_err(|error| self.describe(error))?;
            skip(*kept);
            late.is_done.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// Claims the file if necessary, and reserves a new block for a client that has refused
    /// `epoch`. Returns the bound for `Client::epochs_kept`. `skip` is as for `claim_with`.
    pub(crate) fn reserve(&self, epoch: u64, skip: impl FnOnce(u64)) -> Result<u64, EpochFailure> {
        let reserved = self.claim_with(skip).and_then(|()| {
            // A claim makes the client skip the stored epochs, which may include `epoch`.
            let needed = epoch.max(self.kept() + 1);
            self.keep(needed).map_err(|error| self.describe(error))
        });
        reserved.inspect_err(|failure| *self.last_failure() = Some(failure.clone()))
    }

    /// Why [`reserve`](Self::reserve) has last failed.
    pub(crate) fn last_failure(&self) -> MutexGuard<'_, Option<EpochFailure>> {
        self.failure.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn describe(&self, error: EpochFileError) -> EpochFailure {
        EpochFailure {
            message: format!("cannot use {}: {error}", self.path.display()),
            io_kind: error.io_kind(),
        }
    }

    /// Reads and replaces the stored epoch under the file's lock. Returns the new value.
    pub(crate) fn update(&self, change: impl FnOnce(u64) -> u64) -> Result<u64, EpochFileError> {
        let file = StateFile::new(&self.path)?;
        let _lock = file.lock(LOCK_TIMEOUT)?;
        let changed = change(read(&self.path)?);
        file.replace(format!("{changed}\n").as_bytes())?;
        Ok(changed)
    }
}

/// Returns the end of a new block, which begins after `stored` and no earlier than `needed`.
pub fn next_block(stored: u64, needed: u64, wall: WallMs) -> u64 {
    epochs::next_block(stored, needed, wall, getrandom::u64().unwrap_or(0))
}

fn read(path: &Path) -> Result<u64, EpochFileError> {
    let file = File::open(path).map_err(StateFileError::from)?;
    let mut bytes = Vec::new();
    let read = file.take(MAX_BYTES).read_to_end(&mut bytes);
    read.map_err(StateFileError::from)?;
    parse_epoch(&tidings_text::decode(&bytes).or(Err(EpochFileError::Corrupt))?)
}

/// Reads the content of an epoch file.
///
/// # Errors
/// It holds no epoch.
pub fn parse_epoch(text: &str) -> Result<u64, EpochFileError> {
    // A truncated number would be a smaller one, so the line ending is required.
    text.strip_suffix('\n')
        .and_then(|line| line.trim().parse().ok())
        .filter(|epoch| *epoch < LIMIT)
        .ok_or(EpochFileError::Corrupt)
}

#[cfg(test)]
mod tests;
