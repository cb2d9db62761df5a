//! Secret key files and their epoch files.
//!
//! A key file is one line: `tidings-key-v1 ed25519 ` and the seed as 64 hex digits. It is created
//! with mode 0600 and is never overwritten.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tidings::NodeId;
use tidings::crypto::SecretKey;
use tidings_common::{StateFile, StateFileError, StateFileLock};
use tidings_tokio::EpochFile;
use zeroize::Zeroizing;

use super::textfile;
use crate::terminal::exit::Failure;
use crate::terminal::stderr::log;

const HEAD: &str = "tidings-key-v1 ed25519 ";
const MAX_BYTES: u64 = 256;
/// How long to wait for another run that is creating the same epoch file.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// Loads the key in `file`, or generates a temporary key.
pub(crate) fn load_or_generate(file: Option<&Path>) -> Result<SecretKey, Failure> {
    file.map_or_else(throwaway, load)
}

/// Logs the node id, and whether the key is temporary.
pub(crate) fn log_identity(id: NodeId, file: Option<&Path>) {
    match file {
        Some(_) => log(format_args!("key: {id}")),
        None => log(format_args!(
            "key: {id}, temporary. use --key FILE for a lasting identity"
        )),
    }
}

/// Generates a key that is not saved.
pub(crate) fn throwaway() -> Result<SecretKey, Failure> {
    Ok(SecretKey::from_seed(*random_seed()?))
}

/// Creates a key file.
pub(crate) fn create(file: &Path) -> Result<SecretKey, Failure> {
    let seed = random_seed()?;
    let line = Zeroizing::new(format!("{HEAD}{}\n", hex(&*seed).as_str()));
    write_new(file, "key", &line)?;
    Ok(SecretKey::from_seed(*seed))
}

/// Creates a key file and its epoch file.
pub(crate) fn generate(file: &Path) -> Result<SecretKey, Failure> {
    let key = create(file)?;
    let epochs = epoch_file(file);
    EpochFile::create(&epochs).map_err(|error| {
        Failure::usage(format!(
            "cannot write {} beside the key: {error}. remove both and try again",
            epochs.display()
        ))
    })?;
    Ok(key)
}

/// Writes a secret to a new file that only its owner can read. `kind` names the file in errors.
pub(crate) fn write_new(file: &Path, kind: &str, text: &str) -> Result<(), Failure> {
    let shown = file.display();
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut out = options.open(file).map_err(|error| match error.kind() {
        std::io::ErrorKind::AlreadyExists => Failure::usage(format!(
            "cannot write {kind} file {shown}: it exists, and a key is never overwritten. choose another name"
        )),
        _ => Failure::usage(format!("cannot write {kind} file {shown}: {error}. choose another place")),
    })?;
    out.write_all(text.as_bytes())
        .and_then(|()| out.sync_all())
        .map_err(|error| {
            Failure::usage(format!(
                "cannot write {kind} file {shown}: {error}. remove it and try again"
            ))
        })
}

/// The default epoch file of a key: `KEY.epoch`.
pub(crate) fn epoch_file(key: &Path) -> PathBuf {
    let mut name = key.as_os_str().to_owned();
    name.push(".epoch");
    name.into()
}

/// Checks that the epoch file of `key` can be read and replaced.
///
/// A missing `KEY.epoch` is an error, because the key was probably copied without it. A file in
/// another place is created on first use, and starts no lower than `KEY.epoch`.
pub(crate) fn prepare_epochs(key: &Path, epochs: &Path) -> Result<(), Failure> {
    let default = epoch_file(key);
    let prepare = || {
        if epochs != default {
            create_if_missing(epochs)?;
        }
        let file = EpochFile::open(epochs.to_owned())?;
        if epochs != default
            && let Ok(earlier) = EpochFile::open(default.clone())
        {
            file.keep(earlier.kept())?;
        }
        file.check()
    };
    prepare().map_err(|error| {
        Failure::usage(format!(
            "cannot use {}: {error}. a publisher needs its key file and a writable epoch file; --epochs FILE or node.epochs names another place",
            epochs.display()
        ))
    })
}

/// Creates an epoch file under its lock, so that runs which start together all see a whole file.
fn create_if_missing(epochs: &Path) -> Result<(), StateFileError> {
    let file = StateFile::new(epochs)?;
    if !epochs.exists() {
        let _lock = lock(&file, LOCK_TIMEOUT)?;
        if !epochs.exists() {
            file.replace(b"0\n")?;
            log(format_args!("created epoch file {}", epochs.display()));
        }
    }
    Ok(())
}

/// Locks a file, and waits up to `timeout` for another run to release it.
pub(crate) fn lock(file: &StateFile, timeout: Duration) -> Result<StateFileLock, StateFileError> {
    let deadline = Instant::now() + timeout;
    loop {
        match file.try_lock() {
            Err(StateFileError::InUse) if Instant::now() < deadline => {
                std::thread::sleep(Duration::from_millis(5));
            }
            result => return result,
        }
    }
}

pub(crate) fn load(file: &Path) -> Result<SecretKey, Failure> {
    let text = read_secret(file, "key", "keygen", MAX_BYTES)?;
    let refuse =
        |why: &str| Failure::usage(format!("cannot use key file {}: {why}", file.display()));
    let digits = text
        .trim()
        .strip_prefix(HEAD)
        .ok_or_else(|| refuse("it is not a tidings key. name the file keygen wrote"))?;
    let seed = unhex(digits).ok_or_else(|| {
        refuse("its key is not 64 hex digits. the file was truncated or edited: restore it")
    })?;
    Ok(SecretKey::from_seed(*seed))
}

/// Reads a secret file after checking its permissions. Errors name the `kind` of file and the
/// subcommand `maker` that creates it.
pub(crate) fn read_secret(
    file: &Path,
    kind: &str,
    maker: &str,
    max_bytes: u64,
) -> Result<Zeroizing<String>, Failure> {
    let shown = file.display();
    let refuse = |why: String| Failure::usage(format!("cannot use {kind} file {shown}: {why}"));
    let metadata = std::fs::metadata(file).map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound => refuse(format!(
            "no such file. create one with tidings {maker} {shown}"
        )),
        _ => refuse(textfile::describe(&error)),
    })?;
    // Opening a FIFO would block until it has a writer.
    if !metadata.is_file() {
        return Err(refuse(format!(
            "it is not a file. name the file {maker} wrote"
        )));
    }
    #[cfg(unix)]
    {
        use std::os::unix::fs::MetadataExt;
        let mode = metadata.mode() & 0o777;
        if !is_private(mode, metadata.uid(), rustix::process::geteuid().as_raw()) {
            return Err(refuse(format!(
                "others may read or write it (mode {mode:04o}). run chmod 600 {shown}; for a mounted secret, set the mount's mode to 0400, or to 0440 with root as the owner"
            )));
        }
    }
    textfile::read(file, max_bytes).map_err(|error| match error.kind() {
        std::io::ErrorKind::InvalidData => refuse(format!("not a tidings {kind} file: {error}")),
        _ => refuse(textfile::describe(&error)),
    })
}

/// Whether a secret is private enough for `user`. Group read access is allowed on a file that root
/// provides and `user` cannot write, which is how containers mount secrets.
#[cfg(unix)]
fn is_private(mode: u32, owner: u32, user: u32) -> bool {
    let provided = owner == 0 && (user != 0 || mode & 0o200 == 0);
    mode & if provided { 0o037 } else { 0o077 } == 0
}

/// A seed for a key.
pub(crate) fn random_seed() -> Result<Zeroizing<[u8; 32]>, Failure> {
    let mut seed = Zeroizing::new([0; 32]);
    getrandom::fill(&mut *seed).map_err(|error| {
        Failure::usage(format!(
            "cannot generate a key: the system provides no randomness ({error}). try again"
        ))
    })?;
    Ok(seed)
}

/// Encodes a secret as hex, in constant time.
pub(crate) fn hex(bytes: &[u8]) -> Zeroizing<String> {
    Zeroizing::new(base16ct::lower::encode_string(bytes))
}

/// Decodes a secret from 64 hex digits in either case, in constant time.
pub(crate) fn unhex(digits: &str) -> Option<Zeroizing<[u8; 32]>> {
    let mut seed = Zeroizing::new([0u8; 32]);
    let length = base16ct::mixed::decode(digits, &mut *seed).ok()?.len();
    (length == seed.len()).then_some(seed)
}

#[cfg(all(test, unix))]
mod tests {
    use super::is_private;

    #[test]
    fn only_root_may_share_a_secret_with_a_group() {
        for (mode, owner, user) in [(0o600, 7, 7), (0o440, 0, 7), (0o640, 0, 7), (0o440, 0, 0)] {
            assert!(is_private(mode, owner, user), "{mode:o} {owner} {user}");
        }
        for (mode, owner, user) in [(0o440, 7, 7), (0o444, 0, 7), (0o660, 0, 7), (0o640, 0, 0)] {
            assert!(!is_private(mode, owner, user), "{mode:o} {owner} {user}");
        }
    }
}
