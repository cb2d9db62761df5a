//! Marks a copy of a realm's message log, so that its readers get a *gap*, the notice that
//! publications may be missing, once a station starts on it.
//!
//! The copy lacks whatever the original stores later, and nothing else would tell a station so.

use std::fs;
use std::path::Path;

use tidings::RealmId;

use super::{LogStore, log_file};

/// Marks the closed log of a realm as a copy, which may lack later publications. Creates an empty
/// log if there is none, and leaves neither a lock file nor a spare file.
///
/// A damaged log stays unmarked with a warning, so that a backup can still save it.
///
/// # Errors
/// The log cannot be written.
pub fn mark_log(folder: &Path, realm: RealmId) -> Result<(), String> {
    let path = log_file(folder, realm);
    let marked = mark(folder, realm);
    for unneeded in [
        path.with_added_extension("lock"),
        path.with_extension("spare"),
    ] {
        // Both are empty, so one that stays does no harm.
        if fs::metadata(&unneeded).is_ok_and(|file| file.len() == 0) {
            fs::remove_file(unneeded).ok();
        }
    }
    if !marked? {
        tracing::warn!(
            target: "tidings",
            "cannot mark the log of realm {:.16} as a copy, so its restore may give no gap. \
             tidings data check says why",
            realm.to_string(),
        );
    }
    Ok(())
}

/// Returns `false` if the log's contents prevent the mark.
fn mark(folder: &Path, realm: RealmId) -> Result<bool, String> {
    let mut store = match LogStore::open_with_spare(folder, realm, 0) {
        Err(error) if error.is_about_contents() => return Ok(false),
        opened => opened.map_err(|error| error.to_string())?,
    };
    let Some(commit) = store.contents().mark_copy() else {
        return Ok(false);
    };
    match store.log.commit(&store.rows, &commit) {
        Some(_) => Ok(true),
        None if store.log.is_broken => Ok(false),
        None => Err(format!(
            "cannot write {}. {}",
            log_file(folder, realm).display(),
            super::CHECK_DISK
        )),
    }
}

/// Marks the log of a realm as a copy if it is missing or has never had an entry, because its
/// history was lost. The station's start explains a log that does not open.
pub fn mark_lost_log(folder: &Path, realm: RealmId) {
    if LogStore::open(folder, realm).is_ok_and(|store| store.contents().extent.last == 0) {
        mark_log(folder, realm).ok();
    }
}
