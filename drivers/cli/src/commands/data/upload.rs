//! `tidings data upload`: writes the logs and membership records of a stopped station, or of a
//! backup, to NATS JetStream.
//!
//! A *backbone* keeps a realm's history in NATS streams. This command moves a station there, or
//! restores those streams from a backup. It skips a log that is uploaded already. It checks and
//! prepares the `Replacement` of every stream, and sends the membership records, before it deletes
//! any stream. A refusal or a signal up to then leaves the realms working.
//!
//! Readers get a *gap*, a notice of possible loss, where the log is damaged. A restored log also
//! ends with one, because the lost stream may have had later publications. If the stations have
//! begun another stream since, its publications are saved first, and follow that gap.

mod later;

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::join_all;
use tempfile::TempDir;
use tidings::record::Record;
use tidings::store::Retention;
use tidings::{KeyId, RealmId};
use tidings_nats::Backbone;
use tidings_nats::internal::{Settings, Streams, Upload};
use tidings_store::data;
use tidings_store::internal::logs::{realms_in, values_beyond_log};
use tidings_store::internal::{INCOMPLETE_BACKUP_FILE, RECORDS_FILE};
use tidings_store::{LogStore, RecordStore, StateFile, StateFileError, StateFileLock};
use tokio::time::sleep;

use self::later::Later;
use super::progress::show_progress;
use super::replacement::{Replacement, Requested};
use super::saves::{self, Saves};
use super::sending::{Fallible, INTERRUPTED, now};
use super::source::BackboneArgs;
use super::{UploadFlags, lacks};
use crate::commands::membership::{Issuer, Terms};
use crate::commands::up::folder::Folder;
use crate::commands::up::station_file;
use crate::settings::config::Config;
use crate::settings::station::StationPart;
use crate::startup::backbone::past::Bookmarks;
use crate::startup::logs::how_long;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format::{count, program};
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;

/// How long NATS gets to carry out a request that was under way when a signal arrived.
const SETTLE: Duration = Duration::from_millis(300);
/// How long reopening may continue once a shutdown is urgent. The process ends soon after that.
const LAST_CHANCE: Duration = Duration::from_secs(1);

/// Runs `tidings data upload`.
pub(crate) async fn run(
    dir: &Path,
    args: &BackboneArgs,
    flags: UploadFlags,
) -> Result<Exit, Failure> {
    let (folder, settings) = (Folder::new(dir.to_owned()), args.settings(dir)?);
    let (bookmarks, is_writable) = (Bookmarks::load(dir)?, tempfile::tempfile_in(dir).is_ok());
    // Nothing tells a backup from a host's own folder, but a first move is neither of these.
    let may_be_backup = !bookmarks.is_empty() || saves::exist_in(dir);
    let done = upload((&folder, is_writable), &settings, bookmarks, flags).await;
    done.map_err(|why| Failure::usage(format!("cannot upload {folder}: {why}")))?;
    if !folder.operator_file().exists() || args.config.is_some() || !is_writable {
        log("the upload is complete. start the stations on that backbone");
        return Ok(Exit::Done);
    }
    // A start on the local log would add publications that the backbone never gets.
    let saved = Config::load_or_default(Some(&folder.station_file()))?.station;
    station_file::save_backbone(&folder, &settings.backbone, &saved.backbone)?;
    match may_be_backup {
        true => advise_after_restore(&folder, settings.backbone.name()),
        false => log(format_args!(
            "the upload is complete. now run {} up {folder}",
            program()
        )),
    }
    Ok(Exit::Done)
}

/// Only the hosts' own folders have the revocations since a backup, so those are the first choice.
fn advise_after_restore(folder: &Folder, backbone_name: Option<&str>) {
    let program = program();
    let flag = backbone_name.map(|name| format!(" --backbone-name {name}"));
    log(format_args!(
        "the upload is complete. now start each host from its own folder, which writes back its revocations: {program} up DIR{}",
        flag.unwrap_or_default()
    ));
    log(format_args!(
        "if no folder is newer than {folder}, run {program} up {folder}. a backup readmits the members that were revoked after it, so revoke those again"
    ));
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
    let data = find_data(folder.path(), settings)?;
    let later = (flags.followed_by.as_deref()).map(|dir| Later::find(dir, &data, settings));
    let later = later.transpose()?;
    let (data, _scratch) = copy_unless(is_writable, data)?;
    let (stores, mut records) = open_stores(&data, settings)?;
    add_revocations(folder, &mut records);
    check_kept_values(&stores, settings, flags.drop_kept_values)?;
    if stores.is_empty() {
        log("warning: the folder has no log of a kept realm, so only its records are uploaded");
    }
    let signers = signers(&stores, &records, settings);
    if let Some(later) = &later {
        later.check(&stores, &signers, settings)?;
    }
    let realms = signers.keys().copied();
    let mut backbone = realms.fold(settings.backbone.build()?, Backbone::realm);
    if let Some(bytes) = flags.keep_bytes.or_else(|| settings.keep.bytes()) {
        backbone = backbone.keep_bytes(bytes);
    }
    let mut streams = interruptible(Streams::connect(&backbone)).await?;

    // Nothing changes before every stream has been checked.
    interruptible(streams.check_signers(signers)).await?;
    let (mut plans, base) = (Vec::new(), is_writable.then(|| folder.path()));
    for store in stores {
        let (realm, base) = (store.realm(), base.unwrap_or_else(|| Path::new(".")));
        let mut saves = Saves::find(base, &streams.log_name(realm), realm)?;
        if let Some(later) = later.as_ref().filter(|it| it.realms.contains(&realm)) {
            saves.begin_with(&later.data);
        }
        let requested = requested(realm, settings, flags.keep_bytes);
        let plan = Replacement::plan(&mut streams, store, saves, bookmarks.get(realm), requested);
        match interruptible(plan).await? {
            Some(plan) => plans.push(plan),
            None => log(format_args!(
                "realm {} is uploaded already",
                label(realm, settings)
            )),
        }
    }
    let bookmarks = base.map(|folder| (folder, &mut bookmarks));
    let replaced = replace(&mut streams, &mut plans, &records, bookmarks, settings);
    let result = interruptible(replaced).await;
    if result.is_err() {
        join_all(plans.iter().map(|plan| abandon(plan, &streams, settings))).await;
    }
    result
}

/// Runs `work` until it ends or a signal arrives.
async fn interruptible<T, E: Into<Box<dyn Error>>>(
    work: impl Future<Output = Result<T, E>>,
) -> Fallible<T> {
    let done = Shutdown::cancels(work).await.ok_or(INTERRUPTED)?;
    done.map_err(Into::into)
}

/// Carries out the plans. A writable folder comes with its `bookmarks`.
async fn replace(
    streams: &mut Streams,
    plans: &mut [Replacement],
    records: &[Record],
    mut bookmarks: Option<(&Path, &mut Bookmarks)>,
    settings: &StationPart,
) -> Fallible<()> {
    let mut uploads = begin(streams, plans, records).await?;
    let mut totals = Vec::new();
    for (plan, upload) in plans.iter_mut().zip(&mut uploads) {
        totals.push(plan.send(upload).await?);
    }

    let has_batches = plans.iter().any(|plan| plan.settings().batch_signatures);
    for ((plan, upload), total) in plans.iter_mut().zip(uploads).zip(totals) {
        plan.finish(upload, has_batches).await?;
        // The folder's host would otherwise take the end of that unused stream for a loss.
        if plan.was_unused()
            && let Some((folder, bookmarks)) = &mut bookmarks
            && let Some(bookmark) = streams.bookmark(plan.realm()).await?
        {
            bookmarks.insert(plan.realm(), bookmark);
            bookmarks.save(folder).map_err(|it| it.to_string())?;
        }
        log(format_args!(
            "uploaded {} publications of realm {}, which NATS keeps {}",
            count(total),
            label(plan.realm(), settings),
            how_long(plan.settings().limits.age),
        ));
        if let Some(bytes) = plan.needed_size() {
            log(format_args!(
                "warning: NATS counts their age from now, so the realm may be full before any of them expires. to avoid that, start with --keep-bytes {}MiB",
                bytes.div_ceil(1 << 20)
            ));
        }
    }
    log(format_args!(
        "uploaded {} records",
        count(records.len() as u64)
    ));
    if has_batches && !settings.backbone.batch_signatures {
        log(
            "warning: the history has batch signatures, so the backbone refuses subscribers that cannot verify them, such as the embedded node by default",
        );
    }
    Ok(())
}

/// Replaces the streams once all are prepared, and returns their uploads in the same order.
async fn begin(
    streams: &mut Streams,
    plans: &mut [Replacement],
    records: &[Record],
) -> Fallible<Vec<Upload>> {
    for plan in &mut *plans {
        plan.prepare(streams).await?;
    }
    // No station serves a log before the revocations are there.
    streams.upload_records(records).await?;
    let mut uploads = Vec::new();
    for plan in plans {
        uploads.push(plan.begin(streams).await?);
    }
    Ok(uploads)
}

/// Reopens a realm after a failure or a signal, or else warns that it stays closed.
async fn abandon(plan: &Replacement, streams: &Streams, settings: &StationPart) {
    if Shutdown::is_requested() {
        sleep(SETTLE).await;
    }
    let deadline = async {
        Shutdown::urgent().await;
        sleep(LAST_CHANCE).await;
    };
    let is_open = tokio::select! {
        is_open = plan.abandon(streams) => is_open,
        () = deadline => Err("NATS does not answer".into()),
    };
    let realm = label(plan.realm(), settings);
    match is_open {
        Ok(true) => {}
        Ok(false) => log(format_args!(
            "warning: realm {realm} stays closed until you repeat the upload"
        )),
        Err(why) => log(format_args!(
            "warning: realm {realm} may stay closed until you repeat the upload: {why}"
        )),
    }
}

/// The keys that have signed the folder's records, for each of its realms. The settings may be
/// those of the running stations, so their key counts only for a realm without records.
fn signers(
    stores: &[LogStore],
    records: &[Record],
    settings: &StationPart,
) -> BTreeMap<RealmId, BTreeSet<KeyId>> {
    let mut signers = BTreeMap::<_, BTreeSet<_>>::new();
    for record in records {
        signers
            .entry(record.realm())
            .or_default()
            .insert(record.signer());
    }
    for realm in stores.iter().map(LogStore::realm) {
        let trusted = settings
            .admission
            .trust
            .iter()
            .filter(|(of, _)| *of == realm);
        (signers.entry(realm)).or_insert_with(|| trusted.map(|(_, key)| *key).collect());
    }
    signers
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

/// Returns a data folder whose stores can be opened, which needs write access. That is a temporary
/// copy, unless `data` is writable.
fn copy_unless(is_writable: bool, data: PathBuf) -> Fallible<(PathBuf, Option<TempDir>)> {
    if is_writable {
        return Ok((data, None));
    }
    let scratch = tempfile::tempdir()?;
    let copy = scratch.path().join("data");
    data::backup(&data, &copy, show_progress("copying"))?;
    Ok((copy, Some(scratch)))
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
        let issuer = Issuer::open_to_read(key)?;
        let terms = Terms::new(&issuer).all()?.into_values();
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

fn requested(realm: RealmId, station: &StationPart, size: Option<u64>) -> Requested {
    let (keep, mut limits) = (&station.keep, Retention::default());
    let age = kept_name(realm, station).and_then(|name| keep.realms()[name]);
    limits.age = age.unwrap_or_default();
    limits.bytes = keep.bytes().unwrap_or(0);
    limits.refuses_when_full = keep.refuses_when_full() == Some(true);
    let settings = Settings {
        limits,
        batch_signatures: station.backbone.batch_signatures,
    };
    Requested {
        settings,
        size,
        evicts: keep.refuses_when_full() == Some(false),
    }
}
