//! The publications that an upload has saved from the stream which it replaces.
//!
//! Each *save* is an ordinary log in `saved-for-upload/STREAM/NAME/`. That folder is in the backup,
//! or in the working folder if the backup is read-only. A save appears whole, and stays until an
//! upload with its publications has ended. An upload that was killed may leave several, because the
//! stations can create another stream before it is repeated.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use tidings::RealmId;
use tidings::internal::backbone::Piece;
use tidings_common::LogStore;
use tidings_nats::internal::{Closed, LogDownload};

use super::download::{self, Stop};
use crate::terminal::format::count;
use crate::terminal::stderr::log;

const FOLDER: &str = "saved-for-upload";

pub(super) struct Saves {
    realm: RealmId,
    /// Where a new save goes.
    home: PathBuf,
    /// The folder of each save by its name, which orders them by age.
    found: BTreeMap<String, PathBuf>,
}

impl Saves {
    /// Finds the saves of a stream. `base` is a folder in which the upload can write.
    pub(super) fn find(base: &Path, stream: &str, realm: RealmId) -> Result<Self, Stop> {
        let (home, mut found) = (base.join(FOLDER).join(stream), BTreeMap::new());
        if home.try_exists()? {
            for entry in fs::read_dir(&home)? {
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().into_owned();
                // The names of drafts begin with a dot.
                if name.starts_with(|c: char| c.is_ascii_digit()) {
                    found.insert(name, entry.path());
                }
            }
        }
        Ok(Self { realm, home, found })
    }

    /// Oldest first.
    pub(super) fn names(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.found.keys().map(String::as_str)
    }

    pub(super) fn open(&self) -> Result<Vec<LogStore>, Stop> {
        let open = |folder: &PathBuf| LogStore::open(folder, self.realm).map_err(Stop::local);
        self.found.values().map(open).collect()
    }

    /// Saves a closed stream, and syncs it.
    pub(super) async fn add(
        &mut self,
        closed: &Closed,
        mut stream: LogDownload,
    ) -> Result<(), Stop> {
        let (name, began) = (closed.save_name(), closed.began());
        if self.found.contains_key(&name) {
            return Ok(());
        }
        fs::create_dir_all(&self.home)?;
        let draft = tempfile::tempdir_in(&self.home)?;
        // The stations have marked what came before this stream, and the upload marks that itself.
        let is_wanted = |piece: &Piece| !matches!(piece, Piece::Hole(until) if *until <= began);
        let folder = self.home.join(&name);
        let counts = download::write_log(&mut stream, self.realm, draft.path(), is_wanted).await?;
        download::sync_folder(draft.path())?;
        fs::rename(draft.path(), &folder)?;
        drop(draft.keep());
        for parent in folder.ancestors().skip(1).take(3) {
            download::sync_folder(parent)?;
        }
        log(format_args!(
            "saved the stream's {} later publications in {}, until the upload has ended",
            count(counts.publications),
            folder.display()
        ));
        self.found.insert(name, folder);
        Ok(())
    }

    /// Removes the saves once the stream has them. Leftovers do no harm, so this ignores failures.
    pub(super) fn remove(&self) {
        if !self.found.is_empty() {
            fs::remove_dir_all(&self.home).ok();
            self.home.parent().map(fs::remove_dir);
        }
    }

    pub(super) fn warn_of_unused(&self) {
        log(format_args!(
            "warning: the stream lacks the publications in {}, because another upload has replaced it. to get them, delete the stream and repeat this upload",
            self.home.display()
        ));
    }
}
