//! Opens or creates the SQLite database of a station's message log, and loads the metadata and the
//! saved state that the station needs to start.

use std::fs;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags};
use tidings::RealmId;

use super::kept::Kept;
use super::meta::{self, Meta};
use super::tables::{BUCKETS, LAYOUT};
use crate::store::sqlite::failure::{Cause, diagnose};
use crate::store::sqlite::locks::ExclusiveLock;
use crate::store::sqlite::rows::{Rows, Write};
use crate::{StateFile, StateFileLock};

/// A torn copy may count this many more entries than it has bytes.
const MAX_TORN_ENTRIES: u64 = 1 << 16;

/// The format of a log that keeps no last values.
pub(super) const PLAIN_FORMAT: u32 = 3;

/// Exclusive locking needs no shared-memory file, which a full disk would have no room for. Secure
/// deletion erases outdated rows within a page, so that a damaged pointer cannot revive them.
pub(super) const SETTINGS: &str = "
    PRAGMA locking_mode = EXCLUSIVE;
    PRAGMA synchronous = FULL;
    PRAGMA fullfsync = ON;
    PRAGMA journal_size_limit = 4194304;
    PRAGMA cache_size = -8192;
    PRAGMA temp_store = MEMORY;
    PRAGMA cell_size_check = ON;
    PRAGMA secure_delete = FAST;";

pub(super) struct Opened {
    pub(super) rows: Rows,
    pub(super) meta: Meta,
    pub(super) state: Bytes,
    pub(super) kept: Kept,
    pub(super) bytes: u64,
    pub(super) format: u32,
    pub(super) is_new: bool,
    pub(super) lock: (ExclusiveLock, StateFileLock),
}

pub(super) fn open(path: &Path, realm: RealmId) -> Result<Opened, Cause> {
    // SQLite would take a relative path that starts with `file:` for a URI.
    let path = &std::path::absolute(path)?;
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    // SQLite's own lock covers neither the creation nor the check of the header.
    let lock = StateFile::new(path)?.try_lock()?;
    let is_new = LAYOUT.prepare(path, || {
        let buckets = Write::put(BUCKETS, 0, |_| {});
        Ok(vec![
            Meta::new(realm)?.row(),
            meta::state_row(&[]),
            buckets,
            Write::Format(PLAIN_FORMAT),
        ])
    })?;

    // A `Connection` is not `Sync`, so SQLite need not lock it.
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let connection = Connection::open_with_flags(path, flags)?;
    // Closing must not write to a file that turns out to be unusable.
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    connection.busy_timeout(Duration::ZERO)?;
    diagnose(|| connection.execute_batch(SETTINGS))?;
    let rows = Rows::new(connection, path);
    let (meta, state) = load(&rows, realm)?;
    let (kept, repairs) = Kept::load(&rows, &meta)?;
    let lock = (ExclusiveLock::take_over(path)?, lock);
    if !repairs.is_empty() {
        // If this fails, the next start finds the same damage and works around it again.
        let repair = |rows: &Rows| repairs.iter().try_for_each(|write| rows.apply(write));
        rows.transact("BEGIN", repair).ok();
    }
    let bytes = rows.used_bytes()?;
    let format = rows.pragma("PRAGMA user_version")?;
    rows.connection()
        .set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, false)?;
    Ok(Opened {
        rows,
        meta,
        state,
        kept,
        bytes,
        format,
        is_new,
        lock,
    })
}

/// Checks what a start needs, and returns the metadata and the station's state.
pub(super) fn load(rows: &Rows, realm: RealmId) -> Result<(Meta, Bytes), Cause> {
    LAYOUT.check(rows)?;
    let (meta, state) =
        meta::load(rows)?.ok_or_else(|| Cause::Damaged("its metadata is invalid".into()))?;
    if meta.realm != realm {
        return Err(Cause::OtherOwner(meta.realm.to_string()));
    }
    // Readers search for each entry and each bucket that the metadata counts.
    let bytes = rows.total_bytes()?;
    if (meta.last - meta.removed).max(meta.buckets) > bytes + MAX_TORN_ENTRIES {
        return Err(Cause::Damaged(
            "its metadata counts more than the file can hold".into(),
        ));
    }
    Ok((meta, state))
}
