//! Stores the date of a backup in its copy of the membership records, so that an operator who
//! starts that copy learns since when invitations and revocations are lost.
//!
//! The date is a row of the table `meta`, which earlier releases ignore. It stays until a station
//! starts on the copy, other than for a drill. It is not in the log, because a host may have none.

use redb::{Database, ReadableDatabase, ReadableTable};
#[cfg(feature = "data")]
use {
    super::{FILE_NAME, RecordStoreError, open},
    std::panic::catch_unwind,
    std::path::Path,
    tidings::WallMs,
};

use super::META;

const KEY: &str = "backup";

/// Returns when the backup was made, if `folder` is one on which no station has started yet.
/// Returns `None` while its record store is open.
#[cfg(feature = "data")]
pub fn backup_date(folder: &Path) -> Option<WallMs> {
    let path = folder.join(FILE_NAME);
    // redb panics on some damaged pages.
    let date = catch_unwind(|| read(&open(&path).ok()?).ok()?);
    date.ok()?.map(WallMs::new)
}

/// Dates the closed record store in `folder` as a backup, unless it is the copy of an earlier one.
/// A damaged store stays as it is, so that a backup can still save it.
///
/// # Errors
/// The store cannot be written.
#[cfg(feature = "data")]
#[allow(
    clippy::disallowed_types,
    reason = "this crate's one place that reads the host's date"
)]
pub fn mark_records(folder: &Path) -> Result<(), String> {
    let path = folder.join(FILE_NAME);
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let now = since
        .unwrap_or_default()
        .as_millis()
        .try_into()
        .unwrap_or(u64::MAX);
    let marked = catch_unwind(|| -> Result<(), redb::Error> {
        let database = open(&path)?;
        write(&database, read(&database)?.or(Some(now)))
    });
    match marked.map(|marked| marked.map_err(RecordStoreError::of)) {
        Ok(Ok(()) | Err(RecordStoreError::Damaged(_) | RecordStoreError::Format(_))) | Err(_) => {
            Ok(())
        }
        Ok(Err(error)) => Err(format!("cannot write {}: {error}", path.display())),
    }
}

/// Removes the date, if there is one.
pub(super) fn clear(database: &Database) -> Result<(), redb::Error> {
    read(database)?.map_or(Ok(()), |_| write(database, None))
}

fn read(database: &Database) -> Result<Option<u64>, redb::Error> {
    let meta = database.begin_read()?.open_table(META)?;
    Ok(meta.get(KEY)?.map(|date| date.value()))
}

fn write(database: &Database, date: Option<u64>) -> Result<(), redb::Error> {
    let transaction = database.begin_write()?;
    let mut meta = transaction.open_table(META)?;
    match date {
        Some(date) => drop(meta.insert(KEY, date)?),
        None => drop(meta.remove(KEY)?),
    }
    drop(meta);
    Ok(transaction.commit()?)
}
