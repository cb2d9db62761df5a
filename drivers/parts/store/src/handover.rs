//! How a backup asks a running station for a copy of the database `FILE`, which another process
//! cannot safely copy while the station writes to it. This file has the paths and the locks that
//! both sides use.
//!
//! 1. The backup creates `FILE.backup-request`, which holds a random id. It keeps a shared lock on
//!    that file for as long as it wants the copy. Its death therefore withdraws the request.
//! 2. The station creates the folder `FILE.backup-copy`, and writes `ID.part` into it. It renames
//!    that file to `ID.done`, or writes the cause of a failure to `ID.error`.
//! 3. The backup takes the copy and withdraws the request. The station then removes its folder.
//!
//! A request names no path, so nobody can make the station write elsewhere. The id keeps a backup
//! from taking the older copy that was made for another one.

mod responder;

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

pub(super) use self::responder::{Job, Responder};
use crate::StateFile;

pub(super) const REQUEST_EXTENSION: &str = "backup-request";
pub(super) const FOLDER_EXTENSION: &str = "backup-copy";
/// The length of an id, in hex digits.
pub(super) const ID_DIGITS: usize = 32;

/// The files through which one store is handed over.
#[derive(Clone, Debug)]
pub(super) struct Paths {
    pub(super) request: PathBuf,
    pub(super) folder: PathBuf,
}

impl Paths {
    pub(super) fn new(store: &StateFile) -> Self {
        Self {
            request: store.path().with_added_extension(REQUEST_EXTENSION),
            folder: store.path().with_added_extension(FOLDER_EXTENSION),
        }
    }

    pub(super) fn part(&self, id: &str) -> PathBuf {
        self.folder.join(format!("{id}.part"))
    }

    pub(super) fn done(&self, id: &str) -> PathBuf {
        self.folder.join(format!("{id}.done"))
    }

    pub(super) fn error(&self, id: &str) -> PathBuf {
        self.folder.join(format!("{id}.error"))
    }

    /// Removes all copies. What remains is removed at the next request or start.
    pub(super) fn remove_copies(&self) {
        fs::remove_dir_all(&self.folder).ok();
    }
}

/// Opens a file if a live process holds a lock on it.
pub(super) fn open_held(path: &Path) -> Option<File> {
    // Opening a pipe would block.
    fs::symlink_metadata(path)
        .ok()
        .filter(fs::Metadata::is_file)?;
    File::open(path).ok().filter(is_held)
}

fn is_held(file: &File) -> bool {
    let locked = file.try_lock().map(|()| file.unlock());
    matches!(locked, Err(TryLockError::WouldBlock))
}

/// Creates a folder that only its owner can enter. Fails if it exists.
pub(super) fn create_private_folder(path: &Path) -> io::Result<()> {
    let builder = &mut fs::DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(builder, 0o700);
    builder.create(path)
}

/// Creates a file that only its owner can read. Fails if it exists.
pub(super) fn create_private_file(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create_new(true).open(path)
}
