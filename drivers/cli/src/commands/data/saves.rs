//! Keeps on disk the publications of a NATS stream that `tidings data upload` is about to replace,
//! so that the upload can send them again and they are not lost.
//!
//! Each *save* is an ordinary log in `saved-for-upload/STREAM/NAME/`. That folder is in the backup,
//! or in the working folder if the backup is read-only. `NAME` has the time of the stream's first
//! entry and the number of its last. A save appears whole. An upload that was killed may leave
//! several, because the stations can create another stream before it is repeated.
//!
//! Once the stream has them, the saves move to `uploaded-saves`, where no upload looks. They are
//! the only copy outside NATS until the next backup, so only the operator removes them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use tidings::internal::backbone::Piece;
use tidings::{RealmId, WallMs};
use tidings_nats::internal::{LogDownload, save_name};
use tidings_store::LogStore;

use super::download::{self, Stop};
use crate::terminal::format::count;
use crate::terminal::stderr::log;

const PENDING: &str = "saved-for-upload";
const UPLOADED: &str = "uploaded-saves";
/// The name of the backup that `--followed-by` names. It sorts before those of all saves.
const FIRST: &str = "0";

/// An open save.
pub(super) struct Save {
    pub(super) store: LogStore,
    /// Publications up to this time may be missing before the save.
    pub(super) begins_at: WallMs,
    /// Whether this run has closed the saved stream, and so knows that nothing followed it.
    pub(super) is_closed: bool,
}

pub(super) struct Saves {
    realm: RealmId,
    /// Where a new save goes.
    pending: PathBuf,
    /// Where the saves go after the upload.
    uploaded: PathBuf,
    /// The folder of each save by its name, which orders them by age.
    found: BTreeMap<String, PathBuf>,
    /// When the stream began that this run has closed.
    closed: Option<WallMs>,
    /// The save that this run has written.
    written: Option<PathBuf>,
}

/// Whether a folder has saves of any stream, uploaded or not.
pub(super) fn exist_in(base: &Path) -> bool {
    [PENDING, UPLOADED].iter().any(|it| base.join(it).exists())
}

impl Saves {
    /// Finds the saves of a stream. `base` is a folder in which the upload can write.
    pub(super) fn find(base: &Path, stream: &str, realm: RealmId) -> Result<Self, Stop> {
        let (pending, mut found) = (base.join(PENDING).join(stream), BTreeMap::new());
        if pending.try_exists()? {
            for entry in fs::read_dir(&pending)? {
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().into_owned();
                // The names of drafts begin with a dot.
                if name.starts_with(|c: char| c.is_ascii_digit()) {
                    found.insert(name, entry.path());
                }
            }
        }
        Ok(Self {
            realm,
            pending,
            uploaded: base.join(UPLOADED).join(stream),
            found,
            closed: None,
            written: None,
        })
    }

    /// Treats the log in another backup's folder `data` as the oldest save, which stays there.
    pub(super) fn begin_with(&mut self, data: &Path) {
        self.found.insert(FIRST.to_owned(), data.to_owned());
    }

    /// The names and the folders of the saves that wait in `pending`.
    fn own(&self) -> impl Iterator<Item = (&String, &PathBuf)> {
        (self.found.iter()).filter(|(_, folder)| folder.starts_with(&self.pending))
    }

    /// Oldest first.
    pub(super) fn names(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.found.keys().map(String::as_str)
    }

    /// Oldest first.
    pub(super) fn open(&self) -> Result<Vec<Save>, Stop> {
        self.names().map(|name| self.open_one(name)).collect()
    }

    fn open_one(&self, name: &str) -> Result<Save, Stop> {
        let store = LogStore::open(&self.found[name], self.realm).map_err(Stop::local)?;
        let began = name
            .split('-')
            .next()
            .and_then(|millis| millis.parse().ok());
        let began = WallMs::new(began.unwrap_or(0));
        Ok(Save {
            // If the saved stream was an upload, its first publications are older than itself.
            begins_at: began.max(store.contents().extent.oldest_at.unwrap_or(began)),
            // An earlier save of the same stream is a part of this run's.
            is_closed: self.closed == Some(began),
            store,
        })
    }

    /// Saves a closed stream that `began` at this time and ends with the number `last`, and syncs
    /// it. Returns the save and its name, unless an earlier run has written it already.
    pub(super) async fn add(
        &mut self,
        (began, last): (WallMs, u64),
        mut stream: LogDownload,
    ) -> Result<Option<(String, Save)>, Stop> {
        let name = save_name((began, last));
        self.closed = Some(began);
        if self.found.contains_key(&name) {
            return Ok(None);
        }
        fs::create_dir_all(&self.pending)?;
        let draft = tempfile::tempdir_in(&self.pending)?;
        // The stations have marked what came before this stream, and the upload marks that itself.
        let is_wanted = |piece: &Piece| !matches!(piece, Piece::Hole(until) if *until <= began);
        let folder = self.pending.join(&name);
        let counts = download::write_log(&mut stream, self.realm, draft.path(), is_wanted).await?;
        download::sync_folder(draft.path())?;
        fs::rename(draft.path(), &folder)?;
        drop(draft.keep());
        for parent in folder.ancestors().skip(1).take(3) {
            download::sync_folder(parent)?;
        }
        log(format_args!(
            "saved the stream's {} later publications in {}",
            count(counts.publications),
            folder.display()
        ));
        self.written = Some(folder.clone());
        self.found.insert(name.clone(), folder);
        let save = self.open_one(&name)?;
        Ok(Some((name, save)))
    }

    /// Removes the save of this run, whose stream the stations have got back. A leftover does no
    /// harm, so this ignores failures.
    pub(super) fn discard_written(&self) {
        if let Some(folder) = &self.written {
            fs::remove_dir_all(folder).ok();
            fs::remove_dir(&self.pending).ok();
            self.pending.parent().map(fs::remove_dir);
        }
    }

    /// Moves the saves aside once the stream has them, and tells the operator when they may go.
    pub(super) fn set_aside(&self) {
        if self.own().next().is_some() {
            let folder = match self.move_all() {
                Ok(()) => &self.uploaded,
                Err(_) => &self.pending,
            };
            log(format_args!(
                "{} keeps the publications that the backup lacks. remove it after your next backup",
                folder.display()
            ));
        }
    }

    /// The newest save moves last, because a repeated upload knows the finished stream by its name.
    fn move_all(&self) -> io::Result<()> {
        fs::create_dir_all(&self.uploaded)?;
        for (name, folder) in self.own() {
            let kept = self.uploaded.join(name);
            if !kept.try_exists()? {
                fs::rename(folder, kept)?;
            }
        }
        download::sync_folder(&self.uploaded)?;
        fs::remove_dir_all(&self.pending).ok();
        self.pending.parent().map(fs::remove_dir);
        Ok(())
    }
}
