//! Verifies every checksum and signature in the message logs and membership records of a stopped
//! station's folder or of a backup, so that `tidings data check` can report damage. It changes
//! nothing.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use super::listing::Listing;
use super::store_file::StoreFile;
use super::{DataError, LogReport};
use crate::RecordStoreError;
use crate::{log_store, record_store};

/// What a check found in one log or one record store.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreReport {
    /// The file, relative to the folder.
    pub file: PathBuf,
    /// The contents, if the file is a log.
    pub log: Option<LogReport>,
    /// The number of records, if the file is an intact record store.
    pub records: Option<u64>,
    /// The damage that concerns no particular entries, for people to read.
    pub damage: Vec<String>,
}

impl StoreReport {
    /// Whether the check found no damage of any kind.
    pub fn is_intact(&self) -> bool {
        self.damage.is_empty() && self.log.iter().all(|log| log.ranges.is_empty())
    }
}

/// Verifies every checksum and every signature in the logs and record stores of a stopped folder or
/// a backup. It changes and creates no file, so the folder may be read-only.
///
/// # Errors
/// [`DataError`] if the folder cannot be read, or a station uses it. Damage is no error.
pub fn check(
    folder: &Path,
    mut progress: impl FnMut(&Path, f64) -> ControlFlow<()>,
) -> Result<Vec<StoreReport>, DataError> {
    let listing = Listing::of(folder)?;
    let logs = listing
        .logs
        .into_iter()
        .map(|(file, realm)| (file, Some(realm)));
    let stores = logs.chain(listing.records.into_iter().map(|file| (file, None)));
    let mut reports = Vec::new();
    for (file, realm) in stores {
        let store = StoreFile::new(&folder.join(&file))?;
        let mut flow = progress(&file, 0.0);
        DataError::unless_continued(flow)?;
        let mut report = StoreReport {
            file,
            log: None,
            records: None,
            damage: Vec::new(),
        };
        let checked = store.while_stopped(|| match realm {
            Some(realm) => {
                let checked = log_store::check::run(store.path(), realm, &mut |done| {
                    flow = progress(&report.file, done);
                    flow
                });
                let (log, damage) = checked.map_err(|error| DataError(error.to_string()))?;
                (report.log, report.damage) = (Some(log), damage);
                Ok(())
            }
            None => check_records(store.path(), &mut report),
        })?;
        checked.ok_or_else(|| {
            let path = store.path().display();
            DataError(format!("a station uses {path}. stop it, or check a backup"))
        })??;
        DataError::unless_continued(flow)?;
        reports.push(report);
    }
    Ok(reports)
}

fn check_records(path: &Path, report: &mut StoreReport) -> Result<(), DataError> {
    match record_store::check::count(path) {
        Ok(count) => report.records = Some(count),
        Err(RecordStoreError::Damaged(why)) => report.damage.push(why),
        Err(RecordStoreError::Io(error)) => return Err(DataError::reading(path)(error)),
        Err(error) => return Err(DataError(error.to_string())),
    }
    Ok(())
}
