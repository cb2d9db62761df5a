//! Refuses to create a log for which nobody has stated an age, because it would delete facts at a
//! time that its operator has not chosen.
//!
//! A station that has lost a log must still restart unattended. If there is a sign of the earlier
//! log, the new one therefore gets the default age, with a warning. This file also removes the
//! empty logs that a mistyped name, or an age in the place of a name, has created.

use std::fs;
use std::path::{Path, PathBuf};

use tidings::RealmId;
use tidings::store::Retention;
use tidings_store::LogStore;
use tidings_store::internal::RECORDS_FILE;
use tidings_store::internal::backups::backup_date;
use tidings_store::internal::logs::{log_file, realms_in};

use super::logs::{check_all_are_kept, how_long};
use crate::formats::FileError;
use crate::station::StationLog;
use crate::station::settings::StationTable;
use crate::station::settings::keep::reads_as_age;

/// Checks the kept realms against the logs in the data folder. Call it before anything writes
/// there, because the next start would take those files for the remains of a lost log.
///
/// `was_kept` gets the folder and a realm's name, and adds what the caller knows of earlier runs.
pub fn check_folder(
    settings: &StationTable,
    log: &StationLog,
    was_kept: impl Fn(&Path, &str) -> bool,
) -> Result<(), FileError> {
    let Some(data) = &settings.admission.data else {
        return Ok(());
    };
    // Empty logs give way to the realms that this run keeps. A run that keeps none has more likely
    // lost its flag than corrected a name.
    let unkept = unkept(data, settings);
    if settings.keep.realms().is_empty() || !unkept.iter().all(|it| is_unused(data, *it)) {
        check_all_are_kept(data, &settings.keep)?;
    }
    let mut absent = settings.keep.without_age();
    absent.retain(|name| !log_file(data, RealmId::of_name(name)).exists());
    check(&absent, log, |name| {
        was_kept(data, name) || has_lost(data, name)
    })?;
    remove_unused(settings, log)
}

/// Decides about the realms that have neither a log nor an age.
pub fn check(
    absent: &[&str],
    log: &StationLog,
    is_lost: impl Fn(&str) -> bool,
) -> Result<(), FileError> {
    let new = absent.iter().filter(|name| !is_lost(name));
    // In `--keep demo --keep 30d`, the second flag is the mistake.
    if let Some(name) = new.min_by_key(|name| !reads_as_age(name)) {
        return Err(refusal(name));
    }
    for name in absent {
        log.note(format_args!(
            "warning: realm {name:?} has no log and no age, so its new log keeps facts {}. to choose the age, write --keep {name}=AGE",
            how_long(Retention::default().age)
        ));
    }
    Ok(())
}

fn refusal(name: &str) -> FileError {
    FileError::new(match reads_as_age(name) {
        true => format!(
            "cannot keep realm {name:?}: that is an age, and not a realm's name. write both, as in --keep demo=30d"
        ),
        false => format!(
            "cannot keep realm {name:?}: a new log needs an age, after which it deletes facts. write --keep {name}=7d or --keep {name}=forever, or the same in the setting keep"
        ),
    })
}

fn has_lost(data: &Path, name: &str) -> bool {
    // A station creates its key in the data folder only if it keeps a realm.
    let has_kept = data.join("station.key").exists() && data.join(RECORDS_FILE).exists();
    !files_of(data, RealmId::of_name(name)).is_empty()
        || has_kept && realms_in(data).is_empty()
        || backup_date(data).is_some()
}

/// The log of a realm and the files beside it, such as its spare file, which stays if the log is
/// moved away.
fn files_of(data: &Path, realm: RealmId) -> Vec<PathBuf> {
    let stem = realm.to_string();
    let files = fs::read_dir(data).into_iter().flatten().flatten();
    let own = files.filter(|file| file.file_name().to_string_lossy().starts_with(&stem));
    own.map(|file| file.path()).collect()
}

/// Removes the logs that have never had an entry, unless the settings keep their realms.
pub(super) fn remove_unused(settings: &StationTable, log: &StationLog) -> Result<(), FileError> {
    let Some(data) = &settings.admission.data else {
        return Ok(());
    };
    for realm in unkept(data, settings) {
        if is_unused(data, realm) {
            remove(data, realm)?;
            log.note(format_args!(
                "removed {}, the empty log of a realm that this run does not keep",
                log_file(data, realm).display()
            ));
        }
    }
    Ok(())
}

/// The realms that have a log, but that the settings do not keep.
fn unkept(data: &Path, settings: &StationTable) -> Vec<RealmId> {
    let kept = Vec::from_iter(settings.keep.realms().into_keys().map(RealmId::of_name));
    Vec::from_iter(realms_in(data).into_iter().filter(|it| !kept.contains(it)))
}

/// Whether an existing log has never had an entry.
pub fn is_unused(data: &Path, realm: RealmId) -> bool {
    LogStore::open(data, realm).is_ok_and(|store| store.contents().extent.last == 0)
}

/// Removes a log with all its files.
pub fn remove(data: &Path, realm: RealmId) -> Result<(), FileError> {
    files_of(data, realm).iter().try_for_each(|file| {
        fs::remove_file(file).map_err(|error| {
            let file = file.display();
            FileError::new(format!(
                "cannot remove the unused {file}: {error}. move it away"
            ))
        })
    })
}
