//! Creates and loads the file with a node's secret Ed25519 key, which is its identity. It also
//! creates the *epoch file* beside it, which keeps a publisher from reusing sequence numbers after
//! a restart.
//!
//! A key file is one line: `tidings-key-v1 ed25519 ` and the seed as 64 hex digits.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings::crypto::SecretKey;
use tidings::internal::invitation::{KEY_HEAD, parse_seed};
use tidings_store::{StateFile, StateFileError};
use zeroize::Zeroizing;

use crate::formats::FileError;
use crate::formats::secret::{hex, random_seed, read_secret, write_new};
use crate::{EpochFile, EpochFileError};

const MAX_BYTES: u64 = 256;
/// How long to wait for another run that is creating the same epoch file.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// Generates a key and saves it with its [`epoch_file`], as `tidings keygen` does. On Unix, the key
/// file gets mode 0600.
///
/// # Errors
/// Either file exists or cannot be written. An existing file is never overwritten.
pub fn create_key(file: impl AsRef<Path>) -> Result<SecretKey, FileError> {
    let key = create_key_without_epochs(file.as_ref())?;
    let epochs = epoch_file(file);
    EpochFile::create(&epochs).map_err(|error| {
        FileError::new(format!(
            "cannot write {} beside the key: {error}. remove both and try again",
            epochs.display()
        ))
        .caused_by(error.io_kind())
    })?;
    Ok(key)
}

/// Like [`create_key`], for a key that never publishes.
#[doc(hidden)]
pub fn create_key_without_epochs(file: &Path) -> Result<SecretKey, FileError> {
    let seed = random_seed()?;
    write_new(file, "key", &key_text(&seed))?;
    Ok(SecretKey::from_seed(*seed))
}

/// The content of the key file for a seed.
#[doc(hidden)]
pub fn key_text(seed: &[u8; 32]) -> Zeroizing<String> {
    Zeroizing::new(format!("{KEY_HEAD}{}\n", hex(seed).as_str()))
}

/// Loads a key from [`create_key`] or `tidings keygen`.
///
/// # Errors
/// The file is missing or malformed. On Unix, other users must not have access to it.
pub fn load_key(file: impl AsRef<Path>) -> Result<SecretKey, FileError> {
    let file = file.as_ref();
    let text = read_secret(file, "key", "keygen", MAX_BYTES)?;
    parse_key(&text)
        .map_err(|why| FileError::new(format!("cannot use key file {}: {why}", file.display())))
}

/// Reads the content of a key file.
///
/// # Errors
/// The reason and the next step.
pub fn parse_key(text: &str) -> Result<SecretKey, &'static str> {
    Ok(SecretKey::from_seed(*parse_seed(text)?))
}

/// The default epoch file of a key: `KEY.epoch`.
pub fn epoch_file(key: impl AsRef<Path>) -> PathBuf {
    let mut name = key.as_ref().as_os_str().to_owned();
    name.push(".epoch");
    name.into()
}

/// Checks that the epoch file of `key` can be read and replaced.
///
/// A missing `KEY.epoch` is an error, because the key was probably copied without it. A file in
/// another place is created on first use, and starts no lower than `KEY.epoch`.
pub(super) fn prepare_epochs(key: &Path, epochs: &Path) -> Result<(), FileError> {
    let default = epoch_file(key);
    let prepare = || {
        if epochs != default {
            create_if_missing(epochs)?;
        }
        let file = EpochFile::open(epochs.to_owned())?;
        if epochs != default
            && let Ok(earlier) = EpochFile::open(default.clone())
        {
            return file.raise(earlier.kept());
        }
        file.check()
    };
    prepare().map_err(|error: EpochFileError| {
        FileError::new(format!(
            "cannot use {}: {error}. a publisher needs its key file and a writable epoch file; --epochs FILE or node.epochs names another place",
            epochs.display()
        )).caused_by(error.io_kind())
    })
}

/// Creates an epoch file under its lock, so that runs which start together all see a whole file.
fn create_if_missing(epochs: &Path) -> Result<(), StateFileError> {
    let file = StateFile::new(epochs)?;
    if !epochs.exists() {
        let _lock = file.lock(LOCK_TIMEOUT)?;
        if !epochs.exists() {
            file.replace(b"0\n")?;
        }
    }
    Ok(())
}
