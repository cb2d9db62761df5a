//! The steps of a station's start that the command and a [`StationFile`](super::StationFile) share.
//!
//! They check the data folder against the settings and open its stores. They also create a key for
//! a station that needs the same id after a restart, and warn of access rules that have no effect.

mod kept_values;
pub mod logs;
pub mod new_logs;

use std::path::{Path, PathBuf};

use tidings::RealmId;
use tidings::store::Retention;
use tidings_store::internal::RECORDS_FILE;
use tidings_store::{LogStore, RecordStore};

use super::StationLog;
use super::settings::StationTable;
use crate::files::create_key_without_epochs;
use crate::formats::{FileError, tomlfile};

/// The first line of the file that `invite --untrusted` writes.
pub const RELAY_HEAD: &str =
    "# An untrusted station. Start it with tidings station --config FILE.\n";

/// The key of a station that keeps realms, in its data folder.
const KEY_FILE: &str = "station.key";

/// Asks for the age of a new log, except in a drill on a copy, and on a relay. The settings of a
/// relay come from `tidings up`, so it also follows them if they drop an unused realm.
pub fn check_logs(
    settings: &StationTable,
    file: Option<&Path>,
    is_drill: bool,
    log: &StationLog,
) -> Result<(), FileError> {
    let is_relay = file.is_some_and(is_relay_file);
    if is_relay {
        new_logs::remove_unused(settings, log)?;
    }
    let is_drill = |data: &Path| is_drill && data.join(RECORDS_FILE).exists();
    new_logs::check_folder(settings, log, |data, name| {
        is_relay || is_drill(data) || has_kept(settings, data, name)
    })
}

/// Whether `invite` has written this configuration file for an untrusted station.
fn is_relay_file(file: &Path) -> bool {
    // A pipe has been read already.
    file.is_file()
        && tomlfile::read_config(file).is_ok_and(|text| text.starts_with(RELAY_HEAD.trim_end()))
}

/// Returns the station's key file. A station that keeps a realm needs a lasting node id, so without
/// `--key` this creates a key in the data folder.
pub fn key_file(
    settings: &StationTable,
    has_backbone: bool,
    log: &StationLog,
) -> Result<Option<PathBuf>, FileError> {
    // The positions of a backbone do not depend on a station's id.
    if settings.keep.is_empty() || has_backbone {
        return Ok(settings.key.clone());
    }
    let folder = settings.admission.data.as_ref().ok_or_else(|| {
        FileError::new("cannot keep a realm without a data folder. add --data DIR")
    })?;
    let file = folder.join(KEY_FILE);
    if settings.key.is_none() && !file.exists() {
        std::fs::create_dir_all(folder).map_err(|error| {
            folder_failure(
                folder,
                format!("{error}. check the path and its permissions"),
            )
        })?;
        create_key_without_epochs(&file)?;
        log.note(format_args!("created the key {}", file.display()));
    }
    Ok(Some(settings.key.clone().unwrap_or(file)))
}

/// Whether the station's key has served a log of this realm before.
fn has_kept(settings: &StationTable, data: &Path, realm: &str) -> bool {
    let key = settings.key.clone().unwrap_or_else(|| data.join(KEY_FILE));
    tidings_store::internal::logs::has_kept(&key, RealmId::of_name(realm))
}

/// Opens the record store in `folder`, unless it is `opened` already, and the log of each kept
/// realm. With a `key_file`, the station notices a log that it has lost.
pub fn open_stores(
    folder: &Path,
    settings: &StationTable,
    opened: Option<RecordStore>,
    key_file: Option<&Path>,
    log: &StationLog,
) -> Result<(RecordStore, Vec<(LogStore, Retention)>), FileError> {
    let records = opened
        .map_or_else(|| RecordStore::open(folder), Ok)
        .map_err(|error| folder_failure(folder, error))?;
    let mut logs = logs::open(folder, &settings.keep, log)?;
    if let Some(key_file) = key_file {
        (logs.iter_mut()).for_each(|(store, _)| store.detect_loss(key_file));
    }
    Ok((records, logs))
}

pub fn warn_of_rules(settings: &StationTable, log: &StationLog) {
    for (key, why) in settings.admission.idle_rules() {
        log.note(format_args!("warning: {key}: {why}"));
    }
    if settings.admission.closes_other_realms() {
        log.note(
            "realms without a rule admit nobody, because other hosts can reach this station. --admit open would open them",
        );
    }
}

fn folder_failure(folder: &Path, why: impl std::fmt::Display) -> FileError {
    FileError::new(format!(
        "cannot use data folder {}: {why}",
        folder.display()
    ))
}
