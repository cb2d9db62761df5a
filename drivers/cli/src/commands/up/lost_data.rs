//! Notices that the folder of `tidings up` has lost its `data/`, as in a copy that left it out.
//!
//! The station would then start with an empty log, and tell its readers that they have missed
//! nothing. So the new log gets the mark of a backup, which gives them a gap.

use std::fs;
use std::path::Path;

use tidings::RealmId;
use tidings_common::internal::RECORDS_FILE;
use tidings_common::internal::backups::mark_lost_log;

use super::folder::Folder;
use crate::settings::keep::KeepSettings;
use crate::terminal::exit::Failure;
use crate::terminal::stderr::log;

/// Marks the empty logs and warns, if the folder has been in use but has no records. Call it before
/// anything opens the record store, which creates that file.
pub(super) fn check(folder: &Folder, data: &Path, keep: &KeepSettings) -> Result<(), Failure> {
    if data.join(RECORDS_FILE).exists() {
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
