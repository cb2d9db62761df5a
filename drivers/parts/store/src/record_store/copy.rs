//! Copies a station's open database of membership records for a backup. It reads from a snapshot,
//! so that the station's writes continue meanwhile.

use std::error::Error;
use std::sync::{Mutex, PoisonError};

use redb::{Database, ReadTransaction, ReadableDatabase, ReadableTable};

use super::{CACHE_BYTES, FORMAT, FORMAT_KEY, META, open_tables};
use crate::handover::Job;

pub(super) fn write(database: &Mutex<Option<Database>>, job: &Job) -> Result<(), String> {
    let held = database.lock().unwrap_or_else(PoisonError::into_inner);
    let snapshot = held.as_ref().map(Database::begin_read);
    drop(held);
    let snapshot = snapshot.ok_or("its last write failed, so some records are not on disk")?;
    let snapshot = snapshot.map_err(|error| error.to_string())?;
    write_snapshot(&snapshot, job).map_err(|error| error.to_string())
}

fn write_snapshot(snapshot: &ReadTransaction, job: &Job) -> Result<(), Box<dyn Error>> {
    let target = Database::builder()
        .set_cache_size(CACHE_BYTES)
        .create(&job.target)?;
    let transaction = target.begin_write()?;
    transaction.open_table(META)?.insert(FORMAT_KEY, FORMAT)?;
    for (definition, source) in open_tables(snapshot)? {
        let mut table = transaction.open_table(definition)?;
        for entry in source.iter()? {
            job.check_wanted()?;
            let (slot, record) = entry?;
            table.insert(slot.value(), record.value())?;
        }
    }
    transaction.commit()?;
    Ok(target.close()?)
}
