//! The file in which a distributor (key server) stores the keys of a group of encrypted topics, so
//! that their messages remain readable after it restarts.
//!
//! It is one line: `tidings-periods-v1`, a space, and in hex a snapshot followed by its SHA-256.

use std::fs;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use tidings_store::{StateFile, StateFileLock};
use zeroize::Zeroizing;

use crate::formats::FileError;
use crate::formats::secret::{hex, read_secret, replace};

const NAME: &str = "periods.keys";
const HEAD: &str = "tidings-periods-v1";
const MAX_BYTES: u64 = 2 << 30;

/// A distributor's keys on disk, as in `tidings distributor run --data`.
///
/// The file is `periods.keys`. On Unix it has mode 0600. Its keys decrypt the
/// organisation's sealed publications.
#[derive(Debug)]
pub struct KeyStore {
    path: PathBuf,
    _lock: StateFileLock,
}

impl KeyStore {
    /// Creates the folder if it is missing, and locks the file for this run.
    ///
    /// # Errors
    /// The folder is not writable, or another distributor uses it.
    pub fn open(folder: impl AsRef<Path>) -> Result<Self, FileError> {
        let path = Self::path_in(folder.as_ref());
        let lock = || {
            fs::create_dir_all(folder)?;
            StateFile::new(&path)?.try_lock()
        };
        let store = Self {
            _lock: lock().map_err(|error| unusable(&path, error))?,
            path,
        };
        // A crash may have left keys there, which nothing else would erase.
        fs::remove_file(store.temporary()).ok();
        Ok(store)
    }

    /// The path of the file in a folder.
    #[doc(hidden)]
    pub fn path_in(folder: &Path) -> PathBuf {
        folder.join(NAME)
    }

    /// Verifies the checksum of the file in a folder. It takes no lock, and changes nothing.
    #[doc(hidden)]
    pub fn check(folder: &Path) -> Result<(), FileError> {
        read(&Self::path_in(folder)).map(drop)
    }

    /// Reads the last snapshot, if there is one.
    pub(crate) fn load(&self) -> Result<Option<Zeroizing<Vec<u8>>>, FileError> {
        match self.path.try_exists() {
            Ok(false) => Ok(None),
            _ => read(&self.path).map(Some),
        }
    }

    /// Replaces the snapshot, and waits until it is on disk.
    pub(crate) fn save(&self, snapshot: &[u8]) -> Result<(), FileError> {
        let (digits, digest) = (hex(snapshot), hex(&Sha256::digest(snapshot)));
        let line = Zeroizing::new([HEAD, " ", &digits, &digest, "\n"].concat());
        replace(&self.path, &self.temporary(), "periods", &line)
    }

    /// The error for a file whose content cannot be used.
    pub(crate) fn refuse(&self, why: &str) -> FileError {
        refuse(&self.path, why)
    }

    fn temporary(&self) -> PathBuf {
        self.path.with_added_extension("new")
    }
}

fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, FileError> {
    let text = read_secret(path, "periods", "distributor run --data", MAX_BYTES)?;
    decode(&text).ok_or_else(|| refuse(path, "it is damaged, or from a newer release"))
}

fn refuse(path: &Path, why: &str) -> FileError {
    let next = "move it away to start with new keys; facts under the old ones then stay sealed";
    unusable(path, format_args!("{why}. {next}"))
}

fn decode(text: &str) -> Option<Zeroizing<Vec<u8>>> {
    let digits = text.trim().strip_prefix(HEAD)?;
    let digits = digits.strip_prefix(char::is_whitespace)?.trim_start();
    let mut bytes = Zeroizing::new(vec![0; digits.len() / 2]);
    base16ct::mixed::decode(digits, &mut bytes).ok()?;
    let (snapshot, digest) = bytes.split_last_chunk::<32>()?;
    let length = (Sha256::digest(snapshot)[..] == digest[..]).then_some(snapshot.len())?;
    bytes.truncate(length);
    Some(bytes)
}

fn unusable(file: &Path, why: impl std::fmt::Display) -> FileError {
    FileError::new(format!("cannot use {}: {why}", file.display()))
}
