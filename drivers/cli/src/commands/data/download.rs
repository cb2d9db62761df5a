//! Downloads a station's history and membership records from NATS JetStream into a backup, as
//! ordinary stores in `data/`.
//!
//! A station on a *backbone* keeps its logs and membership records in NATS streams, so a copy of
//! its folder lacks them. `tidings data backup` calls `add_to`, which builds each store in a
//! temporary folder and moves it into the backup when it is complete. It also saves a *bookmark*
//! for each realm, which identifies the stream for a later start or upload.
//!
//! The stream can get further entries, so each log is marked as a copy, and a station that starts
//! on it gives its readers a gap. Only the log of a stream that is sealed in NATS gets no mark.
//!
//! If the backbone fails, the backup goes on and names what it lacks. A local failure or a signal
//! fails the whole backup.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use tidings::crypto::Profile;
use tidings::internal::backbone::{LogWriter, Piece, StreamReader};
use tidings::record::Record;
use tidings::store::{Commit, Event, Request};
use tidings::{RealmId, RecordWrites};
use tidings_common::generate_seeds;
use tidings_nats::Backbone;
use tidings_nats::internal::{Bookmark, LogDownload, Streams, TransferError};
use tidings_store::internal::RECORDS_FILE;
use tidings_store::internal::backups::{mark_log, mark_records};
use tidings_store::internal::logs::log_file;
use tidings_store::{LogStore, RecordStore};
use tokio::runtime::Handle;

use super::progress::show_progress;
use crate::settings::station::StationPart;
use crate::startup::backbone::past::{Bookmarks, upload_name};
use crate::terminal::format::count;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;

const INTERRUPTED: &str = "it was interrupted. run it again";

/// Why a stream was not copied.
#[derive(Debug)]
pub(super) enum Stop {
    /// A backup goes on without that part.
    Backbone(TransferError),
    /// A backup fails.
    Local(String),
}

impl Stop {
    pub(super) fn local(cause: impl fmt::Display) -> Self {
        Self::Local(cause.to_string())
    }
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Backbone(error) => error.fmt(f),
            Self::Local(cause) => f.write_str(cause),
        }
    }
}

impl std::error::Error for Stop {}

impl From<TransferError> for Stop {
    fn from(error: TransferError) -> Self {
        Self::Backbone(error)
    }
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::local(format_args!(
            "cannot write the copy: {error}. check the free space"
        ))
    }
}

/// Fills the unfinished backup `copy` of the folder `dir`. Returns what it lacks, and why.
pub(super) fn add_to(
    copy: &Path,
    dir: &Path,
    settings: &StationPart,
) -> Result<Vec<String>, String> {
    let work = Shutdown::cancels(download(copy, dir, settings));
    let done = tokio::task::block_in_place(|| Handle::current().block_on(work));
    done.unwrap_or_else(|| Err(INTERRUPTED.into()))
}

async fn download(copy: &Path, dir: &Path, settings: &StationPart) -> Result<Vec<String>, String> {
    let kept = BTreeSet::from_iter(settings.keep.realms().into_keys().map(RealmId::of_name));
    let realms = BTreeSet::from_iter(kept.iter().chain(&settings.backbone.realms).copied());
    let backbone = settings
        .backbone
        .build()
        .map_err(|error| error.to_string())?;
    let backbone = realms.iter().copied().fold(backbone, Backbone::realm);
    let streams = match Streams::connect(&backbone).await {
        Ok(streams) => streams,
        Err(error) => return Ok(vec![format!("the history and the records: {error}")]),
    };
    let (mut lacks, mut bookmarks) = (Vec::new(), Bookmarks::load(dir).unwrap_or_default());
    for realm in realms {
        let may_refuse = kept.contains(&realm) && settings.keep.refuses_when_full() != Some(false);
        match download_log(&streams, realm, may_refuse, copy).await {
            Ok(bookmark) => bookmarks.insert(realm, bookmark),
            Err(Stop::Backbone(error)) => lacks.push(format!("the history in {error}")),
            Err(Stop::Local(cause)) => return Err(cause),
        }
    }
    // The records come after the logs, so that they cover every entry.
    match download_records(&streams, copy).await {
        Ok(()) => {}
        Err(Stop::Backbone(error)) => lacks.push(format!("the records in {error}")),
        Err(Stop::Local(cause)) => return Err(cause),
    }
    bookmarks
        .save(copy)
        .map_err(|failure| failure.to_string())?;
    Ok(lacks)
}

/// The copy states its policy for when it is full. With `may_refuse`, that is the one which the
/// stream gets at a station's next start, if it does not state one yet.
async fn download_log(
    streams: &Streams,
    realm: RealmId,
    may_refuse: bool,
    copy: &Path,
) -> Result<Bookmark, Stop> {
    let mut stream = streams.download_log(realm).await?;
    stream.retention.refuses_when_full |= may_refuse && stream.refuses_if_kept;
    let (draft, data) = (tempfile::tempdir_in(copy)?, copy.join("data"));
    let counts = write_log(&mut stream, realm, draft.path(), |_| true).await?;
    if !counts.is_empty {
        if !stream.is_sealed {
            mark_log(draft.path(), realm).map_err(Stop::Local)?;
        }
        set_aside(&data, realm, &stream.bookmark)?;
        move_files(&store_files(draft.path(), &realm.to_string())?, &data)?;
    }
    log(format_args!(
        "downloaded {} publications and {} gaps of realm {:.16}",
        count(counts.publications),
        count(counts.holes),
        realm.to_string()
    ));
    if stream.has_lost_limits {
        log(
            "warning: the seal has erased that stream's age and policy, so the copy keeps everything forever. start it with --keep REALM=AGE, and with --keep-full evict if it had that",
        );
    }
    Ok(stream.bookmark)
}

/// What a downloaded log contains.
#[derive(Default)]
pub(super) struct Counts {
    pub(super) publications: u64,
    holes: u64,
    is_empty: bool,
}

/// Writes the wanted pieces of a stream into a new log in `folder`, and closes that.
pub(super) async fn write_log(
    stream: &mut LogDownload,
    realm: RealmId,
    folder: &Path,
    is_wanted: impl Fn(&Piece) -> bool,
) -> Result<Counts, Stop> {
    let mut store = LogStore::open(folder, realm).map_err(Stop::local)?;
    let (seed, _) = generate_seeds().map_err(Stop::local)?;
    let (mut reader, mut writer) = (
        StreamReader::new(realm, &seed),
        LogWriter::new(stream.retention),
    );
    let (file, mut progress) = (log_file(folder, realm), show_progress("downloading"));
    let mut counts = Counts::default();
    let mut write = |piece: Piece| {
        counts.publications += u64::from(matches!(piece, Piece::Publication(..)));
        counts.holes += u64::from(matches!(piece, Piece::Hole(_)));
        let mut commits = writer.push(&piece).into_iter();
        commits.try_for_each(|due| commit(&mut store, due))
    };
    while let Some(entry) = stream.entries.next().await? {
        let mut pieces = reader.read(&entry).into_iter().filter(&is_wanted);
        pieces.try_for_each(&mut write)?;
        check(progress(&file, stream.entries.progress()))?;
    }
    if let Some(until) = stream.damaged_until {
        write(Piece::Hole(until))?;
    }
    commit(&mut store, writer.flush())?;
    counts.is_empty = store.contents().extent.last == 0;
    Ok(counts)
}

fn commit(store: &mut LogStore, commit: Commit) -> Result<(), Stop> {
    match store.handle(Request::Commit(commit)) {
        Event::Committed {
            is_stored: true, ..
        } => Ok(()),
        _ => Err(Stop::local(
            "cannot write the log. check the disk and its free space",
        )),
    }
}

/// Makes room for a downloaded log. The folder's own log stays in the backup, in a folder of its
/// own, unless the stream began with it.
fn set_aside(data: &Path, realm: RealmId, stream: &Bookmark) -> io::Result<()> {
    if !log_file(data, realm).exists() {
        return Ok(());
    }
    let name = LogStore::open(data, realm).map(|store| upload_name(&store.contents()));
    let (name, files) = (name.ok(), store_files(data, &realm.to_string())?);
    if name.is_some_and(|name| stream.began_with(&name)) {
        return files.iter().try_for_each(fs::remove_file);
    }
    let folder = tempfile::Builder::new()
        .prefix("earlier-")
        .tempdir_in(data)?;
    move_files(&files, &folder.keep())
}

/// Keeps the newest record of each slot, as a station does.
async fn download_records(streams: &Streams, copy: &Path) -> Result<(), Stop> {
    let (mut newest, mut progress) = (BTreeMap::new(), show_progress("downloading"));
    for mut stream in streams.download_records().await? {
        while let Some(entry) = stream.next().await? {
            if let Ok(record) = Record::verify(Profile::ED25519, &entry.bytes)
                && newest
                    .get(&record.slot())
                    .is_none_or(|held| record.supersedes(held))
            {
                newest.insert(record.slot(), record);
            }
            check(progress(Path::new(RECORDS_FILE), stream.progress()))?;
        }
    }
    let (draft, mut writes) = (tempfile::tempdir_in(copy)?, RecordWrites::default());
    writes.put = newest.into_values().collect();
    let written = RecordStore::open(draft.path()).and_then(|mut store| store.write(&writes));
    written.map_err(Stop::local)?;
    mark_records(draft.path()).map_err(Stop::Local)?;
    Ok(move_files(
        &store_files(draft.path(), RECORDS_FILE)?,
        &copy.join("data"),
    )?)
}

fn check(flow: ControlFlow<()>) -> Result<(), Stop> {
    flow.continue_value()
        .ok_or_else(|| Stop::local(INTERRUPTED))
}

/// The files of a closed store that hold data.
fn store_files(folder: &Path, stem: &str) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for file in fs::read_dir(folder)? {
        let name = file?.file_name().to_string_lossy().into_owned();
        if name.starts_with(stem) && !name.ends_with(".lock") && !name.ends_with(".spare") {
            files.push(folder.join(name));
        }
    }
    Ok(files)
}

fn move_files(files: &[PathBuf], folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    for file in files {
        #[cfg(unix)]
        fs::set_permissions(file, std::os::unix::fs::PermissionsExt::from_mode(0o600))?;
        fs::rename(file, folder.join(file.file_name().unwrap_or_default()))?;
    }
    sync_folder(folder)
}

/// Only Unix can open a folder for that.
pub(super) fn sync_folder(folder: &Path) -> io::Result<()> {
    match cfg!(unix) {
        true => fs::File::open(folder.join("."))?.sync_all(),
        false => Ok(()),
    }
}
