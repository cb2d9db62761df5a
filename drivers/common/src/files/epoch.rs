//! The epoch file: one decimal line with the greatest epoch that a key may have used.

use core::fmt;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tidings::{Publish, Refusal, Refused, WallMs};

use crate::requests::NodeHandle;
use crate::{Clock, StateFile, StateFileError, random};

/// Microseconds reserved beyond the needed epoch, so that new topics cost one write per 10 s.
const AHEAD: u64 = 10_000_000;
/// A run begins up to this many microseconds after its clock or its stored epoch.
const SPREAD: u64 = 1_000_000;
/// The exclusive upper bound of epochs.
const LIMIT: u64 = 1 << 53;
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
    /// The file cannot be replaced.
    Replace(StateFileError),
    /// The file was saved as UTF-16.
    Utf16,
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
            Self::Utf16 => f.write_str("the epoch file is encoded as UTF-16: save it as UTF-8"),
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

/// Stores the epochs of one key, so that they increase across restarts even if the clock is set
/// back. Several processes may share the file. Its folder must be writable.
#[derive(Debug)]
pub struct EpochFile {
    path: PathBuf,
    /// The greatest epoch known to be on disk.
    kept: Mutex<u64>,
    /// Present if the first publication claims the file.
    late: Option<LateClaim>,
}

/// What the first publication does before it claims an epoch file.
#[derive(Debug)]
pub(crate) struct LateClaim {
    pub(crate) key: PathBuf,
    /// Checks the epoch file of a key, given both paths.
    pub(crate) prepare: fn(&Path, &Path) -> Result<(), String>,
    pub(crate) is_done: AtomicBool,
}

impl EpochFile {
    /// Creates the file for a new key.
    ///
    /// # Errors
    /// [`EpochFileError::Exists`] or [`EpochFileError::Io`].
    pub fn create(path: &Path) -> Result<(), EpochFileError> {
        let mut options = OpenOptions::new();
        let mut file =
            options
                .write(true)
                .create_new(true)
                .open(path)
                .map_err(|error| match error.kind() {
                    io::ErrorKind::AlreadyExists => EpochFileError::Exists,
                    kind => EpochFileError::Io(kind),
                })?;
        file.write_all(b"0\n")
            .and_then(|()| file.sync_all())
            .map_err(|error| EpochFileError::Io(error.kind()))
    }

    /// Reads the file. A byte order mark and CRLF are accepted.
    ///
    /// # Errors
    /// The file is missing, unreadable or invalid.
    pub fn open(path: PathBuf) -> Result<Self, EpochFileError> {
        let kept = Mutex::new(read(&path)?);
        let late = None;
        Ok(Self { path, kept, late })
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
        let refused = match publish(request, None) {
            Ok(published) => return Ok(published),
            Err(refused) => refused,
        };
        let Refusal::EpochNotKept { epoch } = refused.reason else {
            return Err(refused);
        };
        match epochs.map(|epochs| epochs.keep(epoch)) {
            Some(Ok(upto)) => publish(refused.request, Some(upto)),
            Some(Err(error)) => {
                tracing::error!(target: "tidings", "publication refused: {error}");
                Err(refused)
            }
            None => Err(refused),
        }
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
            let upto = ahead_of(epoch);
            *kept = self.update(|stored| stored.max(upto))?.max(upto);
        }
        Ok(*kept)
    }

    /// Tests that the file can be replaced, so that a publisher can fail at start.
    ///
    /// # Errors
    /// The errors of [`keep`](Self::keep).
    pub fn check(&self) -> Result<(), EpochFileError> {
        self.update(|stored| stored).map(drop)
    }

    /// Opens the file for a starting node and advances it. Without that, two processes that start
    /// together would read the same number and publish under the same epoch.
    pub(crate) fn claim(path: PathBuf, wall: WallMs) -> Result<Self, EpochFileError> {
        let mut file = Self::open(path)?;
        let start = first_epoch(wall);
        match file.update(|stored| ahead_of(start(stored))) {
            Ok(stored) => file.kept = Mutex::new(start(stored)),
            // The node can still subscribe.
            Err(error) => tracing::warn!(target: "tidings", "{error}"),
        }
        Ok(file)
    }

    /// A file that is not touched before [`claim_late`](Self::claim_late).
    pub(crate) fn unclaimed(path: PathBuf, late: LateClaim) -> Self {
        let (kept, late) = (Mutex::new(0), Some(late));
        Self { path, kept, late }
    }

    /// Claims the file for a running node, unless that has been done.
    #[inline]
    pub(crate) fn claim_late(&self, node: &impl NodeHandle) -> Result<(), String> {
        let is_due = |late: &&LateClaim| !late.is_done.load(Ordering::Acquire);
        let Some(late) = self.late.as_ref().filter(is_due) else {
            return Ok(());
        };
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        if is_due(&late) {
            (late.prepare)(&late.key, &self.path)?;
            let claimed = Self::claim(self.path.clone(), Clock::start().now().wall);
            *kept = claimed.map_err(|error| self.describe(error))?.kept();
            node.with_client(|client, _| client.skip_epochs(*kept));
            late.is_done.store(true, Ordering::Release);
        }
        Ok(())
    }

    pub(crate) fn describe(&self, error: EpochFileError) -> String {
        format!("cannot use {}: {error}", self.path.display())
    }

    /// Reads and replaces the stored epoch under the file's lock. Returns the previous value.
    fn update(&self, change: impl FnOnce(u64) -> u64) -> Result<u64, EpochFileError> {
        let file = StateFile::new(&self.path)?;
        let _lock = file.lock(LOCK_TIMEOUT)?;
        let stored = read(&self.path)?;
        file.replace(format!("{}\n", change(stored)).as_bytes())?;
        Ok(stored)
    }
}

/// Returns the function from the stored epoch to the one after which a run begins.
///
/// A snapshot turns back both the file and the clock, so the run also skips a random number of
/// epochs. A subscriber would otherwise take its publications for copies of an earlier run's.
pub fn first_epoch(wall: WallMs) -> impl Fn(u64) -> u64 {
    let (clock, skipped) = (wall.as_millis().saturating_mul(1000), random::below(SPREAD));
    move |stored| stored.max(clock).saturating_add(skipped).min(LIMIT - 1)
}

/// The bound to store for an epoch that a publication needs.
pub fn ahead_of(epoch: u64) -> u64 {
    epoch.saturating_add(AHEAD).min(LIMIT - 1)
}

fn read(path: &Path) -> Result<u64, EpochFileError> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(MAX_BYTES).read_to_end(&mut bytes))
        .map_err(|error| StateFileError::Io(error.kind()))?;
    parse_epoch(&bytes)
}

/// Reads the content of an epoch file.
///
/// # Errors
/// It holds no epoch.
pub fn parse_epoch(bytes: &[u8]) -> Result<u64, EpochFileError> {
    if let [0xff, 0xfe, ..] | [0xfe, 0xff, ..] = bytes[..] {
        return Err(EpochFileError::Utf16);
    }
    // A truncated number would be a smaller one, so the line ending is required.
    String::from_utf8_lossy(bytes)
        .trim_start_matches('\u{feff}')
        .strip_suffix('\n')
        .and_then(|line| line.trim().parse().ok())
        .filter(|epoch| *epoch < LIMIT)
        .ok_or(EpochFileError::Corrupt)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(name: &str) -> PathBuf {
        let name = format!("tidings-epoch-{name}-{}", std::process::id());
        let folder = std::env::temp_dir().join(name);
        std::fs::create_dir_all(&folder).unwrap();
        folder
    }

    #[test]
    fn the_stored_epoch_never_decreases() {
        let folder = folder("kept");
        let path = folder.join("key.epoch");
        EpochFile::create(&path).unwrap();
        assert_eq!(EpochFile::create(&path), Err(EpochFileError::Exists));
        let (one, other) = (
            EpochFile::open(path.clone()).unwrap(),
            EpochFile::open(path.clone()).unwrap(),
        );
        assert_eq!(one.kept(), 0);
        let upto = one.keep(5).unwrap();
        assert!(upto >= 5);
        assert_eq!(one.keep(upto), Ok(upto), "nothing is written for it");
        let more = one.keep(upto + 1).unwrap();
        assert!(more > upto);
        assert_eq!(other.keep(7), Ok(more), "of two the greater one stays");
        assert_eq!(EpochFile::open(path).unwrap().kept(), more);
        std::fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn a_missing_or_corrupt_file_names_the_next_step() {
        let folder = folder("spoilt");
        let path = folder.join("key.epoch");
        let open = |path: &Path| EpochFile::open(path.to_owned()).map(|file| file.kept());
        assert_eq!(open(&path), Err(EpochFileError::Missing));
        for text in [
            "",
            "\n",
            "12",
            "-1\n",
            "9007199254740992\n",
            "1\n2\n",
            "x\n",
        ] {
            std::fs::write(&path, text).unwrap();
            assert_eq!(open(&path), Err(EpochFileError::Corrupt), "{text:?}");
        }
        std::fs::write(&path, [0xff, b'\n']).unwrap();
        assert_eq!(open(&path), Err(EpochFileError::Corrupt));
        assert!(matches!(open(&folder), Err(EpochFileError::Io(_))));
        std::fs::write(&path, "9007199254740991\n").unwrap();
        assert_eq!(open(&path), Ok((1 << 53) - 1));
        for error in [EpochFileError::Missing, EpochFileError::Corrupt] {
            assert!(error.to_string().contains("restore it"), "{error}");
        }
        std::fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn a_failed_write_reserves_nothing() {
        let folder = folder("gone");
        let path = folder.join("key.epoch");
        EpochFile::create(&path).unwrap();
        let file = EpochFile::open(path).unwrap();
        std::fs::remove_dir_all(&folder).unwrap();
        assert!(file.keep(5).is_err());
        assert_eq!(file.kept(), 0);
    }

    #[test]
    fn files_saved_on_windows_open_or_name_their_encoding() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for text in ["12\r\n", "\u{feff}12\n", "\u{feff}12 \r\n\r\n"] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(read(file.path()), Ok(12), "{text:?}");
        }
        std::fs::write(&file, b"\xff\xfe0\0\n\0").unwrap();
        assert_eq!(read(file.path()), Err(EpochFileError::Utf16));
    }

    #[test]
    fn concurrent_writers_lose_no_update() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key.epoch");
        EpochFile::create(&path).unwrap();
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    let file = EpochFile::open(path.clone()).unwrap();
                    file.update(|stored| stored + 1).unwrap();
                    file.check().unwrap();
                });
            }
        });
        assert_eq!(read(&path), Ok(8));
    }

    #[test]
    fn runs_that_start_together_begin_ten_to_eleven_seconds_apart() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key.epoch");
        EpochFile::create(&path).unwrap();
        let start = || {
            EpochFile::claim(path.clone(), WallMs::new(5_000))
                .unwrap()
                .kept()
        };
        let [first, second, third] = [start(), start(), start()];
        assert!((5_000_000..6_000_000).contains(&first), "{first}");
        for step in [second - first, third - second] {
            assert!((10_000_000..11_000_000).contains(&step), "{step}");
        }
    }

    #[test]
    fn runs_from_one_snapshot_begin_at_different_epochs() {
        let file = tempfile::NamedTempFile::new().unwrap();
        // The stored epoch is behind the clock, and then ahead of it.
        for snapshot in ["0\n", "9000000\n"] {
            let starts = [(); 3].map(|()| {
                std::fs::write(&file, snapshot).unwrap();
                let claimed = EpochFile::claim(file.path().into(), WallMs::new(5_000));
                claimed.unwrap().kept()
            });
            assert_ne!(starts, [starts[0]; 3]);
        }
    }
}
