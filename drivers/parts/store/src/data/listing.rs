//! Finds the stores and the other permanent files in a station's data folder.
//!
//! A backup and a check both start from this list. It separates the *stores*, which are a station's
//! logs and its database of membership records, from files that can simply be copied. It omits
//! locks, spare files and temporary files. It fails on a loop of links, on an unfinished backup, or
//! beyond `MAX_NAMES` names.

use std::fs::{self, Metadata};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use tidings::RealmId;

use super::DataError;
use super::destination::MARKER;
use crate::handover::{FOLDER_EXTENSION, REQUEST_EXTENSION};
use crate::{log_store, record_store};

const MAX_NAMES: usize = 200_000;
/// A distributor's store, which is the only one that a host on a backbone has.
const KEY_STORE: &str = "periods.keys";

/// All paths but `visited` are relative to the folder. Symbolic links are followed, because a
/// station that starts on a copy must not reach the original.
#[derive(Debug, Default)]
pub(super) struct Listing {
    pub(super) logs: Vec<(PathBuf, RealmId)>,
    pub(super) records: Vec<PathBuf>,
    pub(super) files: Vec<PathBuf>,
    /// Each comes before those inside it.
    pub(super) folders: Vec<PathBuf>,
    /// The real paths of the folder itself and of `folders`.
    pub(super) visited: Vec<PathBuf>,
    names: usize,
}

impl Listing {
    pub(super) fn of(root: &Path) -> Result<Self, DataError> {
        let listing = Self::of_any(root)?;
        let has_keys = listing.files.iter().any(|file| file.ends_with(KEY_STORE));
        if listing.logs.is_empty() && listing.records.is_empty() && !has_keys {
            return Err(DataError(format!(
                "it has neither {} nor a log. name a station's data folder, or a folder that contains it",
                record_store::FILE_NAME
            )));
        }
        Ok(listing)
    }

    /// Like `of`, for a folder that need not have a store.
    pub(super) fn of_any(root: &Path) -> Result<Self, DataError> {
        let mut listing = Self::default();
        listing.add_folder(root, Path::new(""), &[])?;
        // A log and its write-ahead log each add an item.
        listing.logs.sort();
        listing.logs.dedup();
        Ok(listing)
    }

    fn add_folder(&mut self, root: &Path, folder: &Path, above: &[&Path]) -> Result<(), DataError> {
        let path = root.join(folder);
        let failed = DataError::reading(&path);
        let real = fs::canonicalize(&path).map_err(&failed)?;
        if above.contains(&&*real) {
            let path = path.display();
            return Err(DataError(format!(
                "the link {path} forms a loop. remove it"
            )));
        }
        let mut names = Vec::new();
        for entry in fs::read_dir(&path).map_err(&failed)? {
            names.push(entry.map_err(&failed)?.file_name());
            self.names += 1;
            if self.names > MAX_NAMES {
                return Err(DataError(format!(
                    "it has more than {MAX_NAMES} files. name the station's own folder"
                )));
            }
        }
        names.sort();
        let above = [above, &[&real]].concat();
        for name in names {
            let (relative, name) = (folder.join(&name), name.to_string_lossy());
            if name == MARKER {
                return Err(DataError(format!(
                    "{} is a backup that did not finish. remove it",
                    path.display()
                )));
            }
            if is_temporary(&name) {
                continue;
            }
            match follow(&root.join(&relative))? {
                Some(found) if found.is_dir() => {
                    self.folders.push(relative.clone());
                    self.add_folder(root, &relative, &above)?;
                }
                Some(found) if found.is_file() => self.add_file(relative, &name, found.len()),
                // Sockets, pipes and devices hold no data.
                _ => {}
            }
        }
        self.visited.push(real);
        Ok(())
    }

    fn add_file(&mut self, path: PathBuf, name: &str, bytes: u64) {
        let (stem, extension) = name.split_once('.').unwrap_or_default();
        match (log_store::realm_of(stem), extension) {
            (Some(realm), "sqlite" | "sqlite-wal") => {
                self.logs.push((path.with_extension("sqlite"), realm));
            }
            (Some(_), "spare" | "new" | log_store::running::EXTENSION) => {}
            _ if name == record_store::FILE_NAME => self.records.push(path),
            _ if name.ends_with(".lock") && bytes == 0 => {}
            _ => self.files.push(path),
        }
    }
}

fn is_temporary(name: &str) -> bool {
    let extension = name.rsplit_once('.').map(|(_, extension)| extension);
    matches!(extension, Some(REQUEST_EXTENSION | FOLDER_EXTENSION))
        || name.starts_with(".tidings-")
        || name == "lost+found"
}

/// Returns what a name leads to, or `None` if the name has gone since it was listed.
fn follow(path: &Path) -> Result<Option<Metadata>, DataError> {
    let own = match fs::symlink_metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        found => found.map_err(DataError::reading(path))?,
    };
    if !own.is_symlink() {
        return Ok(Some(own));
    }
    let target = fs::metadata(path).map_err(DataError::reading(path))?;
    // A service must not be able to make root copy the secrets of others into its backup.
    #[cfg(unix)]
    {
        use std::os::unix::fs::MetadataExt;
        if ![0, rustix::process::geteuid().as_raw(), target.uid()].contains(&own.uid()) {
            return Err(DataError(format!(
                "the link {} and its target have different owners. run this as the link's owner",
                path.display()
            )));
        }
    }
    Ok(Some(target))
}
