//! Recognises a log that a tool such as `cp` has copied while a station ran on it. Such a copy
//! lacks what the station stored later, and unlike a backup it has no mark.
//!
//! While a log is open, the file `REALM.running` holds the times at which the log and that file
//! itself were created. Closing the log removes it. A crash leaves it with the right times, and so
//! does a later rename. A copy consists of new files, whose times differ.
//!
//! Nothing is detected if the file system has no such times, or if the copy preserves them, as a
//! snapshot does. The file is not synced, because an incomplete one counts as absent.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

pub(crate) const EXTENSION: &str = "running";
const MAX_BYTES: u64 = 100;

/// The file `REALM.running`. It has one line with two numbers, in nanoseconds since 1970.
#[derive(Debug)]
pub(super) struct RunningFile {
    log: PathBuf,
    path: PathBuf,
    is_copied: bool,
}

impl RunningFile {
    /// Call it with the lock of `log`. A copied file stays until [`renew`](Self::renew), so that
    /// every start finds it until the log itself says that it is a copy.
    pub(super) fn open(log: &Path) -> Self {
        let mut file = Self {
            log: log.to_owned(),
            path: log.with_extension(EXTENSION),
            is_copied: false,
        };
        match file.stored_times().zip(file.actual_times().ok()) {
            Some((stored, actual)) => file.is_copied = stored != actual,
            None => file.renew(),
        }
        file
    }

    /// Whether the file has come from another folder, or describes another log.
    pub(super) fn is_copied(&self) -> bool {
        self.is_copied
    }

    /// Replaces the file. A failure only hides later copies, and a log must open on a full disk.
    pub(super) fn renew(&mut self) {
        self.is_copied = false;
        fs::remove_file(&self.path).ok();
        self.write().ok();
    }

    fn write(&self) -> io::Result<()> {
        let mut file = File::create_new(&self.path)?;
        let (log, own) = self.actual_times()?;
        file.write_all(format!("{log} {own}\n").as_bytes())
    }

    fn stored_times(&self) -> Option<(u128, u128)> {
        let (file, mut text) = (File::open(&self.path).ok()?, String::new());
        file.take(MAX_BYTES).read_to_string(&mut text).ok()?;
        let (log, own) = text.strip_suffix('\n')?.split_once(' ')?;
        log.parse().ok().zip(own.parse().ok())
    }

    /// The file's own time reveals a copy that has overwritten the log in place.
    fn actual_times(&self) -> io::Result<(u128, u128)> {
        let created = |path: &Path| -> io::Result<u128> {
            let age = fs::metadata(path)?.created()?.duration_since(UNIX_EPOCH);
            Ok(age.unwrap_or_default().as_nanos())
        };
        Ok((created(&self.log)?, created(&self.path)?))
    }
}

impl Drop for RunningFile {
    fn drop(&mut self) {
        if !self.is_copied {
            fs::remove_file(&self.path).ok();
        }
    }
}
