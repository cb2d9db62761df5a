//! `tidings data upload`: writes a stopped folder's logs and records to a backbone.
//!
//! A *backbone* keeps a realm's history in NATS streams. This command moves a station there, or
//! restores those streams from a backup. It checks every stream before it changes one, and skips a
//! log that is uploaded already. It then sends the logs and the membership records, and only
//! afterwards marks the logs as finished, so that no station serves one without the revocations.
//!
//! Readers get a gap where the log is damaged. A restored log also ends with one, because the lost
//! stream may have had later publications.

use std::error::Error;
use std::path::Path;

use tidings::internal::backbone::{LogReader, Piece};
use tidings::record::Record;
use tidings::store::{Event, Request, Retention};
use tidings::{RealmId, WallMs};
use tidings_common::internal::logs::{realms_in, values_beyond_log};
use tidings_common::internal::{INCOMPLETE_BACKUP_FILE, RECORDS_FILE};
use tidings_common::{LogStore, RecordStore, StateFile, StateFileError, StateFileLock};
use tidings_nats::Backbone;
use tidings_nats::internal::{Streams, Target, Upload};

use super::UploadFlags;
use super::progress::show_progress;
use super::source::BackboneArgs;
use crate::commands::up::folder::Folder;
use crate::commands::up::station_file;
use crate::settings::config::Config;
use crate::settings::station::StationPart;
use crate::startup::backbone::past::{Bookmarks, upload_name};
use crate::startup::logs::how_long;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format::{self, count, program};
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;

const INTERRUPTED: &str = "it was interrupted. run it again";

type Fallible<T> = Result<T, Box<dyn Error>>;

/// A log that is to be uploaded.
struct Source {
    store: LogStore,
    reader: LogReader,
    /// Whether the realm has been on a backbone since the log's end, so that more may be lost.
    is_restore: bool,
}

/// Runs `tidings data upload`.
pub(crate) async fn run(
    dir: &Path,
    args: &BackboneArgs,
    flags: UploadFlags,
) -> Result<Exit, Failure> {
    let (folder, settings) = (Folder::new(dir.to_owned()), args.settings(dir)?);
    let bookmarks = Bookmarks::load(dir)?;
    let done = Shutdown::cancels(upload(&folder, &settings, &bookmarks, flags)).await;
    done.unwrap_or_else(|| Err(INTERRUPTED.into()))
        .map_err(|why| Failure::usage(format!("cannot upload {folder}: {why}")))?;
    if !folder.operator_file().exists() || args.config.is_some() {
        log("the upload is complete. start the stations on that backbone");
        return Ok(Exit::Done);
    }
    // A start on the local log would add publications that the backbone never gets.
    let saved = Config::load_or_default(Some(&folder.station_file()))?.station;
    station_file::save_backbone(&folder, &settings.backbone, &saved.backbone)?;
    log(format_args!(
        "the upload is complete. now run {} up {folder}",
        program()
    ));
    Ok(Exit::Done)
}

async fn upload(
    folder: &Folder,
    settings: &StationPart,
    bookmarks: &Bookmarks,
    flags: UploadFlags,
) -> Fallible<()> {
    if settings.backbone.servers.is_empty() {
        return Err("no server is named. add --backbone nats://HOST:PORT".into());
    }
    let _lock = lock(folder)?;
    let (stores, records) = open_stores(folder.path(), settings)?;
    check_kept_values(&stores, settings, flags.drop_kept_values)?;
    if stores.is_empty() {
        log("warning: the folder has no log of a kept realm, so only its records are uploaded");
    }
    let realms = stores
        .iter()
        .map(LogStore::realm)
        .chain(records.iter().map(Record::realm));
    let mut backbone = realms.fold(settings.backbone.build()?, Backbone::realm);
    let size = flags.keep_bytes;
    if let Some(bytes) = size.or_else(|| settings.keep.bytes()) {
        backbone = backbone.keep_bytes(bytes);
    }
    let streams = Streams::connect(&backbone).await?;

    // Nothing changes before every stream has been checked.
    let mut sources = Vec::new();
    for store in stores {
        let (realm, contents) = (store.realm(), store.contents());
        let reader = LogReader::new(&contents).ok_or("a newer release has written it. upgrade")?;
        let bookmark = bookmarks.get(realm);
        match streams
            .target(realm, &upload_name(&contents), bookmark)
            .await?
        {
            Target::Uploaded => log(format_args!(
                "realm {} is uploaded already",
                label(realm, settings)
            )),
            target => sources.push(Source {
                store,
                reader,
                is_restore: bookmark.is_some() && target != Target::Unused,
            }),
        }
    }
    let mut uploads = Vec::new();
    for source in &sources {
        let limits = limits(&source.store, settings, size);
        uploads.push(streams.upload(source.store.realm(), limits).await?);
    }
    let mut totals = Vec::new();
    for (source, upload) in sources.iter_mut().zip(&mut uploads) {
        totals.push(send(source, upload).await?);
    }
    // No station serves a log before the revocations are there.
    streams.upload_records(&records).await?;

    let has_batches = uploads.iter().any(Upload::has_batches);
    let is_set = settings.backbone.batch_signatures;
    for ((Source { store, .. }, upload), total) in sources.iter().zip(uploads).zip(totals) {
        upload
            .finish(
                now(),
                &upload_name(&store.contents()),
                has_batches || is_set,
            )
            .await?;
        log(format_args!(
            "uploaded {} publications of realm {}, which NATS keeps {}",
            count(total),
            label(store.realm(), settings),
            how_long(limits(store, settings, size).age),
        ));
    }
    log(format_args!(
        "uploaded {} records",
        count(records.len() as u64)
    ));
    if has_batches && !is_set {
        log(
            "warning: the history has batch signatures, so the backbone refuses subscribers that cannot verify them, such as the embedded node by default",
        );
    }
    Ok(())
}

/// On a backbone, `up` holds none of the folder's stores.
fn lock(folder: &Folder) -> Fallible<Option<StateFileLock>> {
    let file = Some(folder.operator_file()).filter(|file| file.exists());
    match file
        .map(|file| StateFile::new(&file)?.try_lock())
        .transpose()
    {
        Err(StateFileError::InUse) => Err("up runs on it. stop that first".into()),
        locked => Ok(locked?),
    }
}

/// Opens the logs of the data folder, and reads its records.
fn open_stores(dir: &Path, settings: &StationPart) -> Fallible<(Vec<LogStore>, Vec<Record>)> {
    if dir.join(INCOMPLETE_BACKUP_FILE).exists() {
        return Err("it is a backup that did not finish. name another".into());
    }
    let named = settings
        .admission
        .data
        .clone()
        .filter(|data| data.starts_with(dir));
    let mut places = named.into_iter().chain([dir.join("data"), dir.to_owned()]);
    let has_records = |data: &Path| data.join(RECORDS_FILE).exists();
    let data = places.find(|data| has_records(data) || !realms_in(data).is_empty());
    let data = data.ok_or_else(|| format!(
        "it has neither {RECORDS_FILE} nor a log. name a data folder, the folder of up, or a complete backup"
    ))?;
    let mut records = Vec::new();
    if has_records(&data) {
        records.extend_from_slice(RecordStore::open(&data)?.loaded());
    } else {
        log(format_args!(
            "warning: the folder has no {RECORDS_FILE}, so no members or revocations are uploaded"
        ));
    }
    let mut stores = Vec::new();
    for realm in realms_in(&data) {
        if is_wanted(realm, settings) {
            stores.push(LogStore::open(&data, realm)?);
        }
    }
    Ok((stores, records))
}

/// Refuses to leave the values of `--keep-last` behind, unless the operator has asked for that.
fn check_kept_values(stores: &[LogStore], settings: &StationPart, may_drop: bool) -> Fallible<()> {
    let is_keeping = |store: &LogStore| store.kept_filters().len() > 0;
    if settings.keep.keep_last.is_empty() && !stores.iter().any(is_keeping) {
        return Ok(());
    }
    let loss = format!(
        "a backbone has no --keep-last, so it will lack the {} values that are older than the log, and all others will expire",
        count(stores.iter().map(values_beyond_log).sum())
    );
    if !may_drop {
        return Err(format!("{loss}. to accept that, add --drop-kept-values").into());
    }
    log(format_args!("warning: {loss}"));
    Ok(())
}

/// Settings that name no realm stand for all logs of the folder.
fn is_wanted(realm: RealmId, settings: &StationPart) -> bool {
    let named = &settings.backbone.realms;
    named.is_empty() && settings.keep.is_empty()
        || named.contains(&realm)
        || kept_name(realm, settings).is_some()
}

fn kept_name(realm: RealmId, settings: &StationPart) -> Option<&str> {
    let mut names = settings.keep.realms().into_keys();
    names.find(|name| RealmId::of_name(name) == realm)
}

fn label(realm: RealmId, settings: &StationPart) -> String {
    match kept_name(realm, settings) {
        Some(name) => format!("{name:?}"),
        None => format!("{:.16}", realm.to_string()),
    }
}

/// The limits that the log remembers. The saved settings can only widen them.
fn limits(store: &LogStore, settings: &StationPart, size: Option<u64>) -> Retention {
    let (keep, mut limits) = (
        &settings.keep,
        store.contents().retention().unwrap_or_default(),
    );
    let age = kept_name(store.realm(), settings).and_then(|name| keep.realms()[name]);
    limits.age = limits.age.max(age.unwrap_or_default());
    limits.bytes = size.unwrap_or_else(|| limits.bytes.max(keep.bytes().unwrap_or(0)));
    limits.refuses_when_full |= keep.refuses_when_full() == Some(true);
    limits
}

/// Sends a whole log, one page at a time. Returns the number of its publications.
async fn send(source: &mut Source, upload: &mut Upload) -> Fallible<u64> {
    let Source {
        store,
        reader,
        is_restore,
    } = source;
    let (name, mut progress) = (store.realm().to_string(), show_progress("uploading"));
    let (mut total, mut is_damaged) = (0, false);
    upload.write(reader.first_piece().as_slice()).await?;
    while let Some(read) = reader.next_read() {
        let Event::Read(page) = store.handle(Request::Read(read)) else {
            return Err("its log is unreadable. check the disk, and try again".into());
        };
        let pieces = reader.handle_page(&page);
        upload.write(&pieces).await?;
        total += pieces
            .iter()
            .filter(|piece| matches!(piece, Piece::Publication(..)))
            .count() as u64;
        is_damaged |= page.is_damaged;
        progress(Path::new(&name), reader.progress())
            .continue_value()
            .ok_or(INTERRUPTED)?;
    }
    let last = match is_restore {
        true => Some(Piece::Hole(now())),
        false => reader.last_piece(now()),
    };
    upload.write(last.as_slice()).await?;
    if is_damaged {
        log("warning: the log is damaged, so readers get gaps. data check lists them");
    }
    Ok(total)
}

fn now() -> WallMs {
    WallMs::new(format::now())
}
