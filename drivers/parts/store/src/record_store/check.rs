//! Loads the membership records of a stopped station without changing its database, so that a
//! folder or a backup can be checked.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use redb::backends::InMemoryBackend;
use redb::{Database, StorageBackend};

use super::{CACHE_BYTES, RecordStoreError};

/// Verifies every page and every record, and returns the number of records.
pub(crate) fn count(path: &Path) -> Result<u64, RecordStoreError> {
    // After a crash, redb must write before it can read. So it gets a copy.
    let copy = load(path)?;
    let database = Database::builder()
        .set_cache_size(CACHE_BYTES)
        .set_check_integrity_on_open(true)
        .create_with_backend(copy);
    Ok(super::read(&database.map_err(RecordStoreError::of)?)?.len() as u64)
}

fn load(path: &Path) -> Result<InMemoryBackend, RecordStoreError> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|mut file| file.read_to_end(&mut bytes));
    let copy = InMemoryBackend::new();
    copy.set_len(read.map_err(RecordStoreError::Io)? as u64)
        .and_then(|()| copy.write(0, &bytes))
        .map_err(|error| RecordStoreError::Io(std::io::Error::other(error.to_string())))?;
    Ok(copy)
}
