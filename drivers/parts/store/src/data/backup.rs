//! Backs up a station's data folder to a new folder, whether or not a station runs on it.
//!
//! A backup copies the message logs first, then the membership records, and then the other files,
//! so that the copied records and keys cover every entry. It reads a stopped store directly, and
//! asks a running station for a copy through a `Request`. If the station starts or stops meanwhile,
//! it begins that store again, and fails after `ATTEMPTS` tries.
//!
//! It marks each copied store, because the original goes on without it. A station that starts on
//! the copy then gives its readers a gap.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use tidings::RealmId;

use super::DataError;
use super::destination::{Destination, Progress};
use super::listing::Listing;
use super::request::Request;
use super::store_file::{StoreFile, wal_of};
use crate::log_store::copies::mark_log;
use crate::record_store::backup_date::mark_records;

/// How often the copy of a store begins, if its station keeps starting or stopping.
const ATTEMPTS: usize = 3;

/// Copies `folder` to the new folder `destination`. Returns the relative path and the size in bytes
/// of each copied file.
///
/// `folder` is a station's data folder, or any folder that contains one. A station can start on the
/// copy, and then has everything that it acknowledged before this call. Its readers get a gap with
/// the reason `restored` for the time after that. To move a station without a gap, stop it and move
/// its folder instead. The copy belongs to the caller, and nobody else can read it. Symbolic links
/// are replaced by what they lead to.
///
/// A running station of the tokio or mio driver copies its stores itself, one at a time and within
/// its own folder. Its disk therefore needs room for the largest store, and 32 MiB more.
///
/// # Errors
/// [`DataError`]. Nothing is left at `destination`. A killed process leaves the folder
/// `DESTINATION.incomplete`, which [`check`](super::check()) refuses.
pub fn backup(
    folder: &Path,
    destination: &Path,
    progress: impl FnMut(&Path, f64) -> ControlFlow<()>,
) -> Result<Vec<(PathBuf, u64)>, DataError> {
    copy_folder(
        (folder, Listing::of(folder)?),
        destination,
        progress,
        |_| Ok(()),
    )
}

/// Like [`backup`], for a station that has stores elsewhere. `add` writes them into the unfinished
/// copy, after the folder's own stores and before its keys. Its files take precedence.
///
/// # Errors
/// As for `backup`, or the message of `add`.
pub fn backup_with(
    folder: &Path,
    destination: &Path,
    progress: impl FnMut(&Path, f64) -> ControlFlow<()>,
    add: impl FnOnce(&Path) -> Result<(), String>,
) -> Result<Vec<(PathBuf, u64)>, DataError> {
    copy_folder(
        (folder, Listing::of_any(folder)?),
        destination,
        progress,
        add,
    )?;
    let copy = Listing::of_any(destination)?;
    let logs = copy.logs.into_iter().map(|(name, _)| name);
    let with_size = |name: PathBuf| {
        let bytes = destination.join(&name).metadata().map_or(0, |it| it.len());
        (name, bytes)
    };
    Ok(logs
        .chain(copy.records)
        .chain(copy.files)
        .map(with_size)
        .collect())
}

fn copy_folder(
    (folder, listing): (&Path, Listing),
    destination: &Path,
    mut progress: impl FnMut(&Path, f64) -> ControlFlow<()>,
    add: impl FnOnce(&Path) -> Result<(), String>,
) -> Result<Vec<(PathBuf, u64)>, DataError> {
    let mut destination = Destination::create(destination, &listing.visited)?;
    destination.add_folders(&listing.folders)?;
    let mut report = |name: &Path, done| DataError::unless_continued(progress(name, done));
    let mut copied = Vec::new();
    // Records and keys come after the logs, so that they cover every entry.
    let logs = listing.logs.into_iter().map(|(name, it)| (name, Some(it)));
    for (name, realm) in logs.chain(listing.records.into_iter().map(|name| (name, None))) {
        let store = StoreFile::new(&folder.join(&name))?;
        let progress = &mut |done| report(&name, done);
        let files = copy_store(&store, &name, &destination, progress)?;
        // A write-ahead log without its database is no store.
        if files.contains(&name) {
            mark(&destination.staging().join(&name), realm)?;
        }
        // Marking changes the sizes, and merges a write-ahead log into its database.
        copied.extend(files.into_iter().filter_map(|name| {
            let bytes = destination.staging().join(&name).metadata().ok()?.len();
            Some((name, bytes))
        }));
    }
    add(destination.staging()).map_err(DataError)?;
    // Members may have been invited meanwhile.
    let mut listing = Listing::of_any(folder)?;
    listing
        .files
        .retain(|name| !destination.staging().join(name).exists());
    destination.add_folders(&listing.folders)?;
    for name in listing.files {
        let progress = &mut |done| report(&name, done);
        let bytes = destination.copy(&folder.join(&name), &name, progress)?;
        copied.extend(bytes.map(|bytes| (name, bytes)));
    }
    destination.finish()?;
    Ok(copied)
}

/// Marks the copy of a realm's log, or without a realm that of the records.
fn mark(copy: &Path, realm: Option<RealmId>) -> Result<(), DataError> {
    let folder = copy.parent().unwrap_or(copy);
    let marked = realm.map_or_else(|| mark_records(folder), |realm| mark_log(folder, realm));
    marked.map_err(DataError)
}

/// Returns the names of the copied files.
fn copy_store(
    store: &StoreFile,
    name: &Path,
    destination: &Destination,
    progress: Progress<'_>,
) -> Result<Vec<PathBuf>, DataError> {
    for _ in 0..ATTEMPTS {
        if store.is_in_use()? {
            if copy_running(store, name, destination, progress)?.is_some() {
                return Ok(vec![name.to_owned()]);
            }
            continue;
        }
        let copy = || copy_stopped(store, name, destination, progress);
        if let Some(copied) = store.while_stopped(copy)? {
            return copied;
        }
        destination.remove(name)?;
        destination.remove(&wal_of(name))?;
    }
    Err(DataError(format!(
        "{} changed during {ATTEMPTS} attempts. try again once its station stays up or stays stopped",
        store.path().display()
    )))
}

/// Returns `None` if the station has ended before it handed the copy over.
fn copy_running(
    store: &StoreFile,
    name: &Path,
    destination: &Destination,
    progress: Progress<'_>,
) -> Result<Option<u64>, DataError> {
    // The way to another disk is the second half of the work.
    let share = match destination.shares_disk_with(store.path()) {
        true => 1.0,
        false => 0.5,
    };
    let request = Request::send(store)?;
    let Some(copy) = request.wait(&mut |done| progress(done * share))? else {
        return Ok(None);
    };
    destination.take(&copy, name, &mut |done| {
        progress(share + done * (1.0 - share))
    })
}

/// After a crash, the write-ahead log has the newest commits.
fn copy_stopped(
    store: &StoreFile,
    name: &Path,
    destination: &Destination,
    progress: Progress<'_>,
) -> Result<Vec<PathBuf>, DataError> {
    let main = destination.copy(store.path(), name, progress)?;
    let wal = destination.copy(&wal_of(store.path()), &wal_of(name), &mut |_| progress(1.0))?;
    let copied = [(name.to_owned(), main), (wal_of(name), wal)].into_iter();
    Ok(copied
        .filter_map(|(name, bytes)| bytes.and(Some(name)))
        .collect())
}
