//! Locks and atomically replaces the small files that hold state between runs, such as epochs and
//! positions.
//!
//! After a crash, such a file has either its old or its new content.

use std::fmt;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
#[cfg(unix)]
use std::os::unix::fs::{MetadataExt, fchown, lchown};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tidings::internal::Bulk;

use crate::open_files;

/// The longest chain of symbolic links that is followed, as on Linux.
const MAX_LINKS: usize = 40;
/// The pause between two attempts to take a lock.
const LOCK_RETRY: Duration = Duration::from_millis(2);

/// Why a [`StateFile`] cannot be locked or replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StateFileError {
    /// Another run holds the lock.
    InUse,
    /// The operating system reported this error.
    Io(ErrorKind),
    /// The file is a mount point, which a rename cannot replace.
    Mounted,
    /// The path leads to a directory, a device, a pipe or a loop of symbolic links.
    NotAFile,
    /// The process or the system has reached its limit on open files.
    TooManyOpenFiles,
}

impl StateFileError {
    /// The kind of the I/O error that has caused this one, if there is such a cause.
    pub fn io_kind(&self) -> Option<ErrorKind> {
        match self {
            Self::Io(kind) => Some(*kind),
            Self::TooManyOpenFiles => open_files::error_kind(),
            _ => None,
        }
    }
}

impl fmt::Display for StateFileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InUse => {
                f.write_str("another run is using it; stop that run, or name another file")
            }
            Self::Io(kind) => write!(
                f,
                "{kind}; check that its folder exists, is writable and has free space"
            ),
            Self::Mounted => f.write_str(
                "it is mounted by itself and cannot be replaced; mount its folder instead",
            ),
            Self::NotAFile => f.write_str("it is not a regular file; name another file"),
            Self::TooManyOpenFiles => write!(f, "too many open files; {}", open_files::NEXT_STEP),
        }
    }
}

impl core::error::Error for StateFileError {}

impl From<io::Error> for StateFileError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::ResourceBusy | ErrorKind::CrossesDevices => Self::Mounted,
            _ if open_files::is_at_limit(&error) => Self::TooManyOpenFiles,
            kind => Self::Io(kind),
        }
    }
}

/// A file that is replaced as a whole. After a crash it holds the old or the new content.
///
/// Its folder must be writable, because temporary files and the lock are created there.
#[derive(Clone, Debug)]
pub struct StateFile {
    /// An absolute path whose last component is not a symbolic link.
    path: PathBuf,
}

impl StateFile {
    /// Locates the file by following symbolic links. The file need not exist.
    ///
    /// # Errors
    /// The path cannot be inspected, or leads to something other than a regular file.
    pub fn new(path: &Path) -> Result<Self, StateFileError> {
        let mut path = std::path::absolute(path)?;
        // `canonicalize` would reject a link whose target does not exist yet.
        for _ in 0..MAX_LINKS {
            match fs::symlink_metadata(&path) {
                Ok(found) if found.is_symlink() => {
                    path = path.with_file_name(fs::read_link(&path)?)
                }
                Ok(found) if !found.is_file() => break,
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
                _ => return Ok(Self { path }),
            }
        }
        Err(StateFileError::NotAFile)
    }

    /// Replaces the content and waits until it is on disk. An existing file keeps its permissions
    /// and, if this process may set it, its owner.
    ///
    /// # Errors
    /// The file cannot be written, renamed or synced.
    pub fn replace(&self, content: &[u8]) -> Result<(), StateFileError> {
        self.replace_in_parts([content])
    }

    /// Like [`replace`](Self::replace), for content that need not be in memory all at once.
    #[doc(hidden)]
    pub fn replace_in_parts(
        &self,
        parts: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<(), StateFileError> {
        let mut temporary = self.temporary()?;
        if let Ok(old) = fs::metadata(&self.path) {
            #[cfg(unix)]
            give(&old, |user, group| fchown(temporary.as_file(), user, group)).ok();
            // Some file systems have no permissions to set.
            temporary.as_file().set_permissions(old.permissions()).ok();
        }
        for part in parts {
            temporary.write_all(part.as_ref())?;
        }
        temporary.as_file().sync_all()?;
        temporary.persist(&self.path).map_err(io::Error::from)?;
        #[cfg(unix)]
        File::open(self.folder())?.sync_all()?;
        Ok(())
    }

    /// Tests that the file can be replaced, by replacing it with its own content. A missing file
    /// stays missing. Hold the lock if other processes may write the file.
    ///
    /// # Errors
    /// The file cannot be read, or [`replace`](Self::replace) fails.
    pub fn check(&self) -> Result<(), StateFileError> {
        match fs::read(&self.path).map(Bulk) {
            Ok(content) => self.replace(&content),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(self.temporary()?.close()?),
            Err(error) => Err(error.into()),
        }
    }

    /// Takes an exclusive advisory lock without waiting. The lock is held on `FILE.lock`, so that
    /// it outlasts replacements. The operating system releases it if the process dies.
    ///
    /// # Errors
    /// [`StateFileError::InUse`] if the lock is held, or an error from creating the lock file.
    pub fn try_lock(&self) -> Result<StateFileLock, StateFileError> {
        let path = self.lock_path();
        loop {
            let created = File::options()
                .write(true)
                .create(true)
                .truncate(false)
                .open(&path);
            // A crashed run of another user may have left a lock file that is only readable.
            let file = created.or_else(|error| File::open(&path).map_err(|_| error))?;
            match file.try_lock() {
                Ok(()) if is_at(&file, &path)? => return Ok(StateFileLock { path, file }),
                // The previous holder removed the file after this call opened it.
                Ok(()) => {}
                Err(TryLockError::WouldBlock) => return Err(StateFileError::InUse),
                Err(TryLockError::Error(error)) => return Err(error.into()),
            }
        }
    }

    /// Takes the lock, waiting at most `within` for its holder.
    #[doc(hidden)]
    pub fn lock(&self, within: Duration) -> Result<StateFileLock, StateFileError> {
        let start = Instant::now();
        loop {
            match self.try_lock() {
                Err(StateFileError::InUse) if start.elapsed() < within => {
                    std::thread::sleep(LOCK_RETRY)
                }
                result => return result,
            }
        }
    }

    /// Gives a file or a folder the owner of another, as when root has created it for a service.
    /// Fails if the owners still differ.
    #[doc(hidden)]
    pub fn copy_owner(from: &Path, to: &Path) -> io::Result<()> {
        #[cfg(unix)]
        {
            let from = fs::metadata(from)?;
            let given = give(&from, |user, group| lchown(to, user, group));
            if fs::symlink_metadata(to)?.uid() != from.uid() {
                return given;
            }
        }
        #[cfg(not(unix))]
        let _ = (from, to);
        Ok(())
    }

    /// Whether a process holds the lock. It creates nothing, so it works in a read-only folder.
    #[cfg(feature = "data")]
    pub(crate) fn is_locked(&self) -> io::Result<bool> {
        let file = match File::open(self.lock_path()) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            opened => opened?,
        };
        match file.try_lock_shared() {
            Ok(()) => file.unlock().map(|()| false),
            Err(TryLockError::WouldBlock) => Ok(true),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    /// The path that the symbolic links lead to.
    #[cfg(any(feature = "log-store", feature = "store"))]
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    fn lock_path(&self) -> PathBuf {
        self.path.with_added_extension("lock")
    }

    fn folder(&self) -> &Path {
        self.path.parent().unwrap_or(&self.path)
    }

    fn temporary(&self) -> io::Result<tempfile::NamedTempFile> {
        // `create_new` applies the umask, where tempfile's default mode is 0600.
        tempfile::Builder::new()
            .prefix(".tidings-")
            .make_in(self.folder(), |path| File::create_new(path))
    }
}

/// Passes the owner and the group of `from` to `chown`. Only root can give a file away, and for
/// others this changes at most the group.
#[cfg(unix)]
fn give(
    from: &fs::Metadata,
    chown: impl Fn(Option<u32>, Option<u32>) -> io::Result<()>,
) -> io::Result<()> {
    let group = Some(from.gid());
    chown(Some(from.uid()), group).inspect_err(|_| drop(chown(None, group)))
}

/// The lock on a [`StateFile`]. Dropping it releases the lock.
#[derive(Debug)]
#[must_use = "dropping it releases the lock"]
pub struct StateFileLock {
    path: PathBuf,
    file: File,
}

impl Drop for StateFileLock {
    fn drop(&mut self) {
        // Removal is safe only where `is_at` can detect it. A leftover file is harmless.
        if cfg!(unix) {
            fs::remove_file(&self.path).ok();
        }
        self.file.unlock().ok();
    }
}

/// Whether `path` still names the open `file`.
#[cfg(unix)]
fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        named => Ok(named?.ino() == file.metadata()?.ino()),
    }
}

#[cfg(not(unix))]
fn is_at(_: &File, _: &Path) -> io::Result<bool> {
    Ok(true)
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn links_are_followed_and_share_one_lock() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name| folder.path().join(name);
        fs::create_dir(at("volume")).unwrap();
        symlink("volume/state", at("inner")).unwrap();
        symlink(at("inner"), at("outer")).unwrap();
        let linked = StateFile::new(&at("outer")).unwrap();
        let direct = StateFile::new(&at("volume/state")).unwrap();
        let lock = linked.try_lock().unwrap();
        linked.replace(b"new").unwrap();
        assert!(at("outer").is_symlink() && at("inner").is_symlink());
        assert_eq!(fs::read(at("volume/state")).unwrap(), b"new");
        assert_eq!(direct.lock(LOCK_RETRY).unwrap_err(), StateFileError::InUse);
        drop(lock);
        drop(direct.try_lock().unwrap());
        assert_eq!(fs::read_dir(at("volume")).unwrap().count(), 1);
    }

    #[test]
    fn a_check_keeps_content_and_permissions_and_creates_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        let file = StateFile::new(&path).unwrap();
        file.check().unwrap();
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
        fs::write(&path, "old").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        file.check().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"old");
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o640);
    }

    #[test]
    fn errors_name_their_cause() {
        let folder = tempfile::tempdir().unwrap();
        let check = |name| StateFile::new(&folder.path().join(name))?.check();
        symlink("loop", folder.path().join("loop")).unwrap();
        assert_eq!(check("loop"), Err(StateFileError::NotAFile));
        assert_eq!(check(""), Err(StateFileError::NotAFile));
        assert_eq!(
            check("no/state"),
            Err(StateFileError::Io(ErrorKind::NotFound))
        );
        // Renaming onto a mount point fails with EBUSY.
        let busy = StateFileError::from(io::Error::from_raw_os_error(16));
        assert!(busy.to_string().contains("mount its folder"), "{busy}");
    }
}
