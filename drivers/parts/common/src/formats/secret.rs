//! Writes and reads the files that hold a secret, such as a key. Only their owner may read them,
//! and no key is overwritten by mistake.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::Path;

use zeroize::Zeroizing;

use super::{FileError, textfile};

/// Writes a secret to a new file that only its owner can read. `kind` names the file in errors.
pub(crate) fn write_new(file: &Path, kind: &str, text: &str) -> Result<(), FileError> {
    let shown = file.display();
    crate::secrets::check(&file.to_string_lossy()).map_err(FileError::new)?;
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut out = options.open(file).map_err(|error| match error.kind() {
        std::io::ErrorKind::AlreadyExists => FileError::new(format!(
            "cannot write {kind} file {shown}: it exists, and a key is never overwritten. choose another name"
        )),
        _ => {
            let why = tidings_store::open_files::describe(&error, "choose another place");
            FileError::new(format!("cannot write {kind} file {shown}: {why}"))
        }
    }.caused_by(error.kind()))?;
    out.write_all(text.as_bytes())
        .and_then(|()| out.sync_all())
        .map_err(|error| {
            FileError::new(format!(
                "cannot write {kind} file {shown}: {error}. remove it and try again"
            ))
            .caused_by(error.kind())
        })
}

/// Like [`write_new`], but replaces `file` atomically by way of `temporary`, in the same folder.
pub(crate) fn replace(
    file: &Path,
    temporary: &Path,
    kind: &str,
    text: &str,
) -> Result<(), FileError> {
    std::fs::remove_file(temporary).ok();
    write_new(temporary, kind, text)?;
    let rename = || {
        std::fs::rename(temporary, file)?;
        #[cfg(unix)]
        std::fs::File::open(file.with_file_name("."))?.sync_all()?;
        Ok(())
    };
    rename().map_err(|error: tidings_store::StateFileError| {
        FileError::new(format!("cannot use {}: {error}", file.display())).caused_by(error.io_kind())
    })
}

/// Reads a secret file after checking its permissions. Errors name the `kind` of file and the
/// subcommand `maker` that creates it.
pub fn read_secret(
    file: &Path,
    kind: &str,
    maker: &str,
    max_bytes: u64,
) -> Result<Zeroizing<String>, FileError> {
    let shown = file.display();
    let refuse = |why: String| FileError::new(format!("cannot use {kind} file {shown}: {why}"));
    let metadata = std::fs::metadata(file).map_err(|error| {
        match error.kind() {
            std::io::ErrorKind::NotFound => refuse(format!(
                "no such file. create one with tidings {maker} {shown}"
            )),
            _ => refuse(textfile::describe(&error)),
        }
        .caused_by(error.kind())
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
        if !is_private_file(&metadata) {
            return Err(refuse(format!(
                "others may read or write it (mode {mode:04o}). run chmod 600 {shown}; for a mounted secret, set the mount's mode to 0400, or to 0440 with root as the owner"
            )));
        }
    }
    textfile::read(file, max_bytes).map_err(|error| {
        match error.kind() {
            std::io::ErrorKind::InvalidData => {
                refuse(format!("not a tidings {kind} file: {error}"))
            }
            _ => refuse(textfile::describe(&error)),
        }
        .caused_by(error.kind())
    })
}

/// Whether [`read_secret`] accepts the permissions of a file.
#[cfg(unix)]
pub fn is_private_file(file: &std::fs::Metadata) -> bool {
    use std::os::unix::fs::MetadataExt;
    is_private(
        file.mode() & 0o777,
        file.uid(),
        rustix::process::geteuid().as_raw(),
    )
}

/// Whether [`read_secret`] accepts the permissions of a file.
#[cfg(not(unix))]
pub fn is_private_file(_: &std::fs::Metadata) -> bool {
    true
}

/// Whether a secret is private enough for `user`. Group read access is allowed on a file that root
/// provides and `user` cannot write, which is how containers mount secrets.
#[cfg(unix)]
fn is_private(mode: u32, owner: u32, user: u32) -> bool {
    let provided = owner == 0 && (user != 0 || mode & 0o200 == 0);
    mode & if provided { 0o037 } else { 0o077 } == 0
}

/// A seed for a key.
pub fn random_seed() -> Result<Zeroizing<[u8; 32]>, FileError> {
    let mut seed = Zeroizing::new([0; 32]);
    getrandom::fill(&mut *seed).map_err(|error| {
        FileError::new(format!(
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
