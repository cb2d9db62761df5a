//! `tidings data upload`: writes a stopped folder's logs and records to a backbone.
//!
//! A *backbone* keeps a realm's history in NATS streams. This command moves a station there, or
//! restores those streams from a backup. It checks every stream before it changes one, and skips a
//! log that is uploaded already. It then sends the logs and the membership records, and only
//! afterwards marks the logs as finished, so that no station serves one without the revocations.
//!
//! Readers get a gap where the log is damaged. A restored log also ends with one, because the lost
//! stream may have had later publications. If the stations have begun another stream since, its
//! publications are saved first, and follow that gap.

use std::error::Error;
use std::path::{Path, PathBuf};

use tidings::record::Record;
use tidings::store::Retention;
use tidings::{RealmId, WallMs};
use tidings_common::data;
use tidings_common::internal::logs::{realms_in, values_beyond_log};
use tidings_common::internal::{INCOMPLETE_BACKUP_FILE, RECORDS_FILE};
use tidings_common::{LogStore, RecordStore, StateFile, StateFileError, StateFileLock};
use tidings_nats::Backbone;
use tidings_nats::internal::{Streams, Target, Upload, restore_name};

use super::progress::show_progress;
use super::saves::Saves;
use super::source::BackboneArgs;
use super::{UploadFlags, lacks, sending};
use crate::commands::membership::{Issuer, Terms};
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

pub(super) const INTERRUPTED: &str = "it was interrupted. run it again";

pub(super) type Fallible<T> = Result<T, Box<dyn Error>>;

/// A log that is to be uploaded.
struct Source {
    store: LogStore,
    /// `None` for a stream with later publications.
    target: Option<Target>,
    saves: Saves,
    /// Whether the realm has been on a backbone since the log's end, so that more may be lost.
    is_restore: bool,
}

impl Source {
    fn upload_name(&self) -> String {
        let (log, save) = (
            upload_name(&self.store.contents()),
            self.saves.names().next_back(),
        );
        match self.is_restore || save.is_some() {
            true => restore_name(&log, save),
            false => log,
        }
    }
}

/// Runs `tidings data upload`.
pub(crate) async fn run(
    dir: &Path,
    args: &BackboneArgs,
    flags: UploadFlags,
) -> Result<Exit, Failure> {
    let (folder, settings) = (Folder::new(dir.to_owned()), args.settings(dir)?);
    let (bookmarks, is_writable) = (Bookmarks::load(dir)?, tempfile::tempfile_in(dir).is_ok());
    let done = Shutdown::cancels(upload((&folder, is_writable), &settings, bookmarks, flags)).await;
    done.unwrap_or_else(|| Err(INTERRUPTED.into()))
        .map_err(|why| Failure::usage(format!("cannot upload {folder}: {why}")))?;
    if !folder.operator_file().exists() || args.config.is_some() || !is_writable {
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
    (folder, is_writable): (&Folder, bool),
    settings: &StationPart,
    mut bookmarks: Bookmarks,
    flags: UploadFlags,
) -> Fallible<()> {
    if settings.backbone.servers.is_empty() {
        return Err("no server is named. add --backbone nats://HOST:PORT".into());
    }
    let _lock = is_writable.then(|| lock(folder)).transpose()?;
    check_complete(folder.path(), flags.incomplete)?;
    let mut data = find_data(folder.path(), settings)?;
    // A store must be writable to be opened, so those of a read-only backup are copied first.
    let scratch = (!is_writable).then(tempfile::tempdir).transpose()?;
    if let Some(copy) = scratch.as_ref().map(|scratch| scratch.path().join("data")) {
        data::backup(&data, &copy, show_progress("copying"))?;
        data = copy;
    }
    let (stores, mut records) = open_stores(&data, settings)?;
    add_revocations(folder, &mut records);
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
    let mut streams = Streams::connect(&backbone).await?;

    // Nothing changes before every stream has been checked.
    let (mut sources, base) = (Vec::new(), is_writable.then(|| folder.path()));
    for store in stores {
        let (realm, base) = (store.realm(), base.unwrap_or_else(|| Path::new(".")));
        let saves = Saves::find(base, &streams.log_name(realm), realm)?;
        saves.names().for_each(|name| streams.add_save(realm, name));
        sending::reader(&store)?;
        let (name, bookmark) = (upload_name(&store.contents()), bookmarks.get(realm));
        let target = match streams.has_later(realm, end_of(&store)).await? {
            true => None,
            false => Some(streams.target(realm, &name, bookmark).await?),
        };
        let source = Source {
            store,
            target,
            saves,
            is_restore: bookmark.is_some() && target != Some(Target::Unused),
        };
        match target {
            Some(Target::Uploaded) => skip(&streams, &source, settings).await?,
            _ => sources.push(source),
        }
    }
    let mut uploads = Vec::new();
    for source in &mut sources {
        if source.target.is_none() {
            save_later(&mut streams, source).await?;
        }
        let limits = limits(&source.store, settings, size);
        uploads.push(streams.upload(source.store.realm(), limits).await?);
    }
    let mut totals = Vec::new();
    for (source, upload) in sources.iter_mut().zip(&mut uploads) {
        let (store, mut saves) = (&mut source.store, source.saves.open()?);
        totals.push(sending::send(store, &mut saves, source.is_restore, upload).await?);
    }
    // No station serves a log before the revocations are there.
    streams.upload_records(&records).await?;

    let has_batches = uploads.iter().any(Upload::has_batches);
    let is_set = settings.backbone.batch_signatures;
    for ((source, upload), total) in sources.iter().zip(uploads).zip(totals) {
        let (store, name) = (&source.store, source.upload_name());
        upload.finish(now(), &name, has_batches || is_set).await?;
        source.saves.remove();
        // The folder's host would otherwise take the end of that unused stream for a loss.
        if source.target == Some(Target::Unused)
            && is_writable
            && let Some(bookmark) = streams.bookmark(store.realm()).await?
        {
            bookmarks.insert(store.realm(), bookmark);
            bookmarks.save(folder.path()).map_err(|it| it.to_string())?;
        }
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

/// Passes over a log that is uploaded already. An upload that was killed may have left its saves.
async fn skip(streams: &Streams, source: &Source, settings: &StationPart) -> Fallible<()> {
    let realm = source.store.realm();
    let name = label(realm, settings);
    log(format_args!("realm {name} is uploaded already"));
    if source.saves.names().next().is_some() {
        let upload = streams.bookmark(realm).await?.and_then(|it| it.upload);
        match upload == Some(source.upload_name()) {
            true => source.saves.remove(),
            false => source.saves.warn_of_unused(),
        }
    }
    Ok(())
}

/// Saves the publications that the stream has had since the backup, so that it can be replaced.
async fn save_later(streams: &mut Streams, source: &mut Source) -> Fallible<()> {
    let (realm, end) = (source.store.realm(), end_of(&source.store));
    let (closed, download) = streams.close(realm, end).await?;
    if let Err(failure) = source.saves.add(&closed, download).await {
        // If this fails too, the next upload finds the stream closed.
        streams.give_back(closed).await.ok();
        return Err(failure.into());
    }
    Ok(streams.give_up(closed).await?)
}

/// When a log's last entry was stored.
fn end_of(store: &LogStore) -> WallMs {
    let contents = store.contents();
    contents.wall_time(contents.extent.last_at)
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

fn check_complete(dir: &Path, may_lack: bool) -> Fallible<()> {
    if dir.join(INCOMPLETE_BACKUP_FILE).exists() {
        return Err("it is a backup that did not finish. name another".into());
    }
    match lacks::of(dir).filter(|_| !may_lack) {
        Some(lack) => Err(format!(
            "it lacks {lack}. name a complete backup, or add --incomplete to upload what it has"
        )
        .into()),
        None => Ok(()),
    }
}

fn find_data(dir: &Path, settings: &StationPart) -> Fallible<PathBuf> {
    let named = settings
        .admission
        .data
        .clone()
        .filter(|data| data.starts_with(dir));
    let mut places = named.into_iter().chain([dir.join("data"), dir.to_owned()]);
    let data = places.find(|data| data.join(RECORDS_FILE).exists() || !realms_in(data).is_empty());
    Ok(data.ok_or_else(|| format!(
        "it has neither {RECORDS_FILE} nor a log. name a data folder, the folder of up, or a complete backup"
    ))?)
}

/// Opens the logs of the data folder, and reads its records.
fn open_stores(data: &Path, settings: &StationPart) -> Fallible<(Vec<LogStore>, Vec<Record>)> {
    let mut records = Vec::new();
    if data.join(RECORDS_FILE).exists() {
        records.extend_from_slice(RecordStore::open(data)?.loaded());
    } else {
        log(format_args!(
            "warning: the folder has no {RECORDS_FILE}, so no members or revocations are uploaded"
        ));
    }
    let mut stores = Vec::new();
    for realm in realms_in(data) {
        if is_wanted(realm, settings) {
            stores.push(LogStore::open(data, realm)?);
        }
    }
    Ok((stores, records))
}

/// Adds the revocations and thefts in the folder's lists, which may be newer than its records.
fn add_revocations(folder: &Folder, records: &mut Vec<Record>) {
    let revocations = |key: &Path| {
        let issuer = Issuer::open(key)?;
        let terms = Terms::of(&issuer).map(Terms::all).transpose()?;
        let terms = terms.into_iter().flat_map(|all| all.into_values());
        let is_theft = |record: &Record| record.term().is_some_and(|it| it.stolen_at.is_some());
        let mut found = issuer.tombstones()?;
        found.extend(terms.map(|listed| listed.record).filter(is_theft));
        Ok::<_, Failure>(found)
    };
    for key in [folder.realm_key(), folder.org_key()] {
        match key.exists().then(|| revocations(&key)).transpose() {
            Ok(found) => {
                let mut found = found.unwrap_or_default();
                found.retain(|record| now() < record.retain_until() && !records.contains(record));
                records.extend(found);
            }
            Err(failure) => log(format_args!(
                "warning: {failure}. the upload may lack revocations, so repeat those"
            )),
        }
    }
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

pub(super) fn now() -> WallMs {
    WallMs::new(format::now())
}
