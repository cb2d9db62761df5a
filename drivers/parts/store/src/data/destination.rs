//! The folder that a backup fills. It gets its name only when it is complete and on disk.
//!
//! Until then, the files are in the *staging* folder `PATH.incomplete`. Its locked `MARKER` tells a
//! running backup from a killed one, whose files the next backup to that path removes. Copying
//! fails early if the disk lacks room. On the source's own disk, it also leaves `disk::RESERVE`
//! free for the station.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use super::{DataError, disk};
use crate::StateFile;
use crate::handover::{create_private_file, create_private_folder, open_held};

/// A file that marks an unfinished backup. The running backup holds a lock on it.
pub const MARKER: &str = "BACKUP-INCOMPLETE";
/// Each piece is synced, because one large sync would delay a station on the same disk.
const PIECE_BYTES: u64 = 8 << 20;

/// Gets the share of a file that is done. An error ends the work.
pub(super) type Progress<'a> = &'a mut dyn FnMut(f64) -> Result<(), DataError>;

/// Dropping it before [`finish`](Self::finish) removes everything that was written.
#[derive(Debug)]
pub(super) struct Destination {
    path: PathBuf,
    /// `PATH.incomplete`.
    staging: PathBuf,
    folders: Vec<PathBuf>,
    marker: Option<File>,
    is_finished: bool,
}

impl Destination {
    /// `sources` are the real paths of the folders that the backup copies.
    pub(super) fn create(named: &Path, sources: &[PathBuf]) -> Result<Self, DataError> {
        let path = new_path(named)?;
        if sources.iter().any(|source| path.starts_with(source)) {
            let named = named.display();
            return Err(DataError(format!(
                "{named} lies inside it. name a folder elsewhere"
            )));
        }
        let staging = path.with_added_extension("incomplete");
        let marker = staging.join(MARKER);
        if open_held(&marker).is_some() {
            let named = named.display();
            return Err(DataError(format!(
                "another backup is writing {named}. wait for it"
            )));
        }
        if marker.exists() {
            fs::remove_dir_all(&staging).map_err(DataError::writing(&staging))?;
        }
        // A backup that was killed at once has left an empty folder.
        fs::remove_dir(&staging).ok();
        create_private_folder(&staging).map_err(DataError::writing(&staging))?;
        let mut destination = Self {
            path,
            folders: vec![staging.clone()],
            staging,
            marker: None,
            is_finished: false,
        };
        let file = create_private_file(&marker).map_err(DataError::writing(&marker))?;
        // Some network file systems have no locks.
        file.try_lock().ok();
        destination.marker = Some(file);
        Ok(destination)
    }

    /// Creates those of the folders that are missing.
    pub(super) fn add_folders(&mut self, names: &[PathBuf]) -> Result<(), DataError> {
        for path in names.iter().map(|name| self.staging.join(name)) {
            match create_private_folder(&path) {
                Ok(()) => self.folders.push(path),
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                Err(error) => return Err(DataError::writing(&path)(error)),
            }
        }
        Ok(())
    }

    /// The folder that is being filled.
    pub(super) fn staging(&self) -> &Path {
        &self.staging
    }

    pub(super) fn shares_disk_with(&self, path: &Path) -> bool {
        disk::is_shared(&self.staging, path)
    }

    /// Copies a file, and returns its size. Returns `None` if the source does not exist.
    pub(super) fn copy(
        &self,
        source: &Path,
        name: &Path,
        progress: Progress<'_>,
    ) -> Result<Option<u64>, DataError> {
        let input = match File::open(source) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(DataError::reading(source))?,
        };
        let total = input.metadata().map_err(DataError::reading(source))?.len();
        let reserve = u64::from(self.shares_disk_with(source)) * disk::RESERVE;
        let path = self.staging.join(name);
        let mut output = create_private_file(&path).map_err(DataError::writing(&path))?;
        let mut done = 0;
        loop {
            let left = total.saturating_sub(done);
            if let Some(missing) = disk::shortfall(&self.staging, left + reserve) {
                return Err(DataError(format!(
                    "the disk of {} lacks {missing} MiB for {}. free some space, or name another disk",
                    self.path.display(),
                    name.display()
                )));
            }
            progress(done as f64 / total.max(1) as f64)?;
            let copied = io::copy(&mut (&input).take(PIECE_BYTES.min(left)), &mut output)
                .and_then(|copied| output.sync_all().map(|()| copied))
                .map_err(|error| {
                    let (source, path) = (source.display(), path.display());
                    DataError(format!("cannot copy {source} to {path}: {error}. check both disks and the free space"))
                })?;
            done += copied;
            if copied == 0 || done == total {
                return Ok(Some(done));
            }
        }
    }

    /// Takes over a station's synced copy, and returns its size. Returns `None` if it has gone.
    pub(super) fn take(
        &self,
        source: &Path,
        name: &Path,
        progress: Progress<'_>,
    ) -> Result<Option<u64>, DataError> {
        let path = self.staging.join(name);
        if fs::rename(source, &path).is_err() {
            return self.copy(source, name, progress);
        }
        self.adopt(&path)
            .map(Some)
            .map_err(DataError::writing(&path))
    }

    /// Gives a moved file the owner of the others. A service's user id may later be another's.
    fn adopt(&self, path: &Path) -> io::Result<u64> {
        let found = fs::symlink_metadata(path)?;
        if !found.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        StateFile::copy_owner(&self.staging, path)?;
        Ok(found.len())
    }

    /// Removes a file, if it exists.
    pub(super) fn remove(&self, name: &Path) -> Result<(), DataError> {
        let path = self.staging.join(name);
        match fs::remove_file(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(DataError::writing(&path)),
        }
    }

    pub(super) fn finish(mut self) -> Result<(), DataError> {
        self.folders.iter().try_for_each(|folder| sync(folder))?;
        // Windows cannot rename a folder that has an open file.
        self.marker = None;
        self.remove(Path::new(MARKER))?;
        sync(&self.staging)?;
        fs::rename(&self.staging, &self.path).map_err(DataError::writing(&self.path))?;
        // If the name cannot be synced, the backup has failed and must go.
        self.staging.clone_from(&self.path);
        self.path.parent().map_or(Ok(()), sync)?;
        self.is_finished = true;
        Ok(())
    }
}

impl Drop for Destination {
    fn drop(&mut self) {
        if !self.is_finished {
            self.marker = None;
            fs::remove_dir_all(&self.staging).ok();
        }
    }
}

/// Returns the real path of a folder that does not exist yet.
fn new_path(named: &Path) -> Result<PathBuf, DataError> {
    let shown = named.display();
    if fs::symlink_metadata(named).is_ok() {
        return Err(DataError(format!(
            "{shown} exists, and a backup replaces nothing. name a new folder"
        )));
    }
    let path = std::path::absolute(named).map_err(DataError::writing(named))?;
    let parent = fs::canonicalize(path.parent().unwrap_or(&path)).map_err(|error| {
        DataError(format!(
            "cannot create {shown}: {error}. create the folder above it first"
        ))
    })?;
    Ok(parent.join(path.file_name().unwrap_or_default()))
}

fn sync(folder: &Path) -> Result<(), DataError> {
    if cfg!(unix) {
        let synced = File::open(folder).and_then(|folder| folder.sync_all());
        synced.map_err(DataError::writing(folder))?;
    }
    Ok(())
}
