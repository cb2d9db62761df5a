//! A backup's side of a [handover](crate::store::handover): the request, and the wait for the copy.
//!
//! A running station must copy its own store. `send` asks for that by creating a locked file, and
//! `wait` polls for the result. Only one backup can ask at a time, but it replaces the request of
//! one that has died. The backup fails if the station reports an error, does not begin within
//! `ANSWER_TIMEOUT`, makes no progress for `STALL_TIMEOUT`, or runs short of disk space.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::destination::Progress;
use super::store_file::StoreFile;
use super::{DataError, disk};
use crate::store::handover::{ID_DIGITS, Paths, open_held};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long the request of another backup may stand in the way.
const BUSY_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a station may take to begin the copy.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the copy may take without growing.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_CAUSE_BYTES: u64 = 1024;

/// Dropping it withdraws the request.
#[derive(Debug)]
pub(super) struct Request<'a> {
    store: &'a StoreFile,
    paths: Paths,
    id: String,
    _lock: File,
}

impl<'a> Request<'a> {
    pub(super) fn send(store: &'a StoreFile) -> Result<Self, DataError> {
        require_room(store, store.bytes()?)?;
        let paths = Paths::new(&store.0);
        let failed = DataError::writing(&paths.request);
        let mut id = [0; ID_DIGITS / 2];
        getrandom::fill(&mut id).map_err(|error| failed(io::Error::other(error.to_string())))?;
        let (id, started) = (base16ct::lower::encode_string(&id), Instant::now());
        let lock = loop {
            match create(&paths.request, &id) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                created => break created.map_err(&failed)?,
            }
            if started.elapsed() > BUSY_TIMEOUT {
                return Err(DataError(
                    "another backup of it is running. wait for that one".into(),
                ));
            }
            if open_held(&paths.request).is_none() {
                match fs::remove_file(&paths.request) {
                    Err(error) if error.kind() != ErrorKind::NotFound => return Err(failed(error)),
                    _ => {}
                }
            }
            sleep(POLL_INTERVAL);
        };
        drop(failed);
        Ok(Self {
            store,
            paths,
            id,
            _lock: lock,
        })
    }

    /// Returns the finished copy, or `None` if the station has ended.
    pub(super) fn wait(&self, progress: Progress<'_>) -> Result<Option<PathBuf>, DataError> {
        let (name, done) = (self.store.path().display(), self.paths.done(&self.id));
        let (mut copied, mut changed) = (None, Instant::now());
        loop {
            if fs::symlink_metadata(&done).is_ok_and(|found| found.is_file()) {
                return Ok(Some(done));
            }
            if let Some(cause) = self.failure() {
                return Err(DataError(format!(
                    "the station cannot copy {name}: {cause}. check its disk and the free space, or stop it and try again"
                )));
            }
            if !self.store.is_in_use()? {
                return Ok(None);
            }
            require_room(self.store, 0)?;
            let size = self
                .paths
                .part(&self.id)
                .metadata()
                .ok()
                .map(|part| part.len());
            if size.is_some() && size != copied {
                (copied, changed) = (size, Instant::now());
            }
            match (copied, changed.elapsed()) {
                (None, waited) if waited > ANSWER_TIMEOUT => {
                    return Err(DataError(format!(
                        "the process that uses {name} has not answered for {ANSWER_TIMEOUT:?}. stop it for the backup"
                    )));
                }
                (Some(_), waited) if waited > STALL_TIMEOUT => {
                    return Err(DataError(format!(
                        "the station's copy of {name} has not grown for {STALL_TIMEOUT:?}. see its log, or stop it and try again"
                    )));
                }
                _ => {}
            }
            let total = self.store.bytes()?.max(1);
            progress((copied.unwrap_or(0) as f64 / total as f64).min(1.0))?;
            sleep(POLL_INTERVAL);
        }
    }

    fn failure(&self) -> Option<String> {
        let (path, mut cause) = (self.paths.error(&self.id), String::new());
        fs::symlink_metadata(&path)
            .ok()
            .filter(fs::Metadata::is_file)?;
        let file = File::open(path).ok()?;
        file.take(MAX_CAUSE_BYTES).read_to_string(&mut cause).ok();
        Some(cause)
    }
}

impl Drop for Request<'_> {
    fn drop(&mut self) {
        // A live station removes its copies itself.
        if matches!(self.store.is_in_use(), Ok(false)) {
            self.paths.remove_copies();
        }
        fs::remove_file(&self.paths.request).ok();
    }
}

/// The file appears with its id and its lock, so nobody takes it for a withdrawn request.
fn create(path: &Path, id: &str) -> io::Result<File> {
    let mut builder = tempfile::Builder::new();
    let mut file = builder
        .prefix(".tidings-")
        .tempfile_in(path.parent().unwrap_or(path))?;
    // The station may run as another user. Some file systems have no permissions.
    #[cfg(unix)]
    file.as_file()
        .set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o644))
        .ok();
    file.write_all(id.as_bytes())?;
    file.as_file().try_lock_shared()?;
    Ok(file.persist_noclobber(path)?)
}

fn require_room(store: &StoreFile, bytes: u64) -> Result<(), DataError> {
    let folder = store.path().parent().unwrap_or_else(|| store.path());
    match disk::shortfall(folder, bytes + disk::RESERVE) {
        None => Ok(()),
        Some(missing) => Err(DataError(format!(
            "a running station copies {} within its folder, whose disk lacks {missing} MiB for that. free some space, or stop the station for the backup",
            store.path().display()
        ))),
    }
}
