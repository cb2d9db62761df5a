//! Tells the operator of `tidings up` what a copy of its folder has lost.
//!
//! A backup lacks the changes to the realm since its date. A copy may also have left `data/` out.
//! The station would then start with an empty log, and tell its readers that they have missed
//! nothing. So the new log gets the mark of a backup, which gives them a gap. The store does that
//! for every station, but only from a list beside the key, which folders of 0.2.0 and earlier lack.

use std::fs;
use std::path::Path;

use tidings::RealmId;
use tidings_store::internal::RECORDS_FILE;
use tidings_store::internal::backups::{backup_date, mark_lost_log};

use super::folder::Folder;
use crate::settings::keep::KeepSettings;
use crate::terminal::exit::Failure;
use crate::terminal::format;
use crate::terminal::stderr::log;

/// Warns if the folder is a backup. Marks the empty logs and warns, if it has been in use but has
/// no records. Call it before anything opens the record store, which creates that file.
pub(super) fn check(folder: &Folder, data: &Path, keep: &KeepSettings) -> Result<(), Failure> {
    if data.join(RECORDS_FILE).exists() {
        if let Some(date) = backup_date(data) {
            log(format_args!(
                "warning: {folder} is a backup from {}, so later invitations, revocations and rekeys are lost. repeat them, or a revoked member is back",
                format::utc(date.as_millis()),
            ));
        }
        return Ok(());
    }
    let mut members = fs::read_dir(folder.members()).into_iter().flatten();
    let has_members = members.next().is_some();
    if has_members {
        log(format_args!(
            "warning: {folder} has members, but {} has no records. if this is a restored copy, later revocations are lost. revoke those members again",
            data.display(),
        ));
    }
    // The operator's file lists stations once the first start has succeeded.
    if has_members || (folder.operator()?).is_some_and(|it| !it.stations.is_empty()) {
        for name in keep.realms().into_keys() {
            mark_lost_log(data, RealmId::of_name(name));
        }
    }
    Ok(())
}
