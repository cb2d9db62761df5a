//! Creates, checks and opens the database file.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags};
use tidings::RealmId;

use super::error::Cause;
use super::failure::diagnose;
use super::meta::{self, Meta};
use super::rows::{PAGE_BYTES, Rows, Table, Write};
use crate::{StateFile, StateFileLock};

pub(super) const FORMAT: u32 = 2;
const APPLICATION_ID: u32 = u32::from_be_bytes(*b"tdgs");
const HEADER_BYTES: usize = 100;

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
    pub(super) bytes: u64,
    pub(super) is_new: bool,
    pub(super) lock: StateFileLock,
}

pub(super) fn open(path: &Path, realm: RealmId) -> Result<Opened, Cause> {
    // SQLite would take a relative path that starts with `file:` for a URI.
    let path = &std::path::absolute(path)?;
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    // SQLite's own lock covers neither the creation nor the check of the header.
    let lock = StateFile::new(path)?.try_lock()?;
    let wal_bytes = wal_bytes(path)?;
    let is_new = !path.try_exists()?;
    if is_new && wal_bytes > 0 {
        return Err(Cause::Damaged("only its -wal file exists".into()));
    } else if is_new {
        create(path, realm)?;
    }
    check_header(path)?;
    if !is_new {
        sync_existing(path)?;
    }

    let connection = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
    // Closing must not write to a file that turns out to be unusable.
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    connection.busy_timeout(Duration::ZERO)?;
    diagnose(|| connection.execute_batch(SETTINGS))?;
    let rows = Rows::new(connection, path);
    let (meta, state) = load(&rows, realm)?;
    let bytes = rows.used_bytes()?;
    rows.connection()
        .set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, false)?;
    Ok(Opened {
        rows,
        meta,
        state,
        bytes,
        is_new,
        lock,
    })
}

/// Checks what a start needs, and returns the metadata and the station's state.
pub(super) fn load(rows: &Rows, realm: RealmId) -> Result<(Meta, Bytes), Cause> {
    let path = rows.path();
    // The write-ahead log may have a newer header than the file.
    check_format(rows.pragma("PRAGMA user_version")?)?;
    if u64::from(rows.pragma("PRAGMA page_count")?) * PAGE_BYTES
        > path.metadata()?.len() + wal_bytes(path)?
    {
        return Err(Cause::Damaged("it is cut short".into()));
    }
    check_schema(rows.connection())?;
    let (meta, state) =
        meta::load(rows)?.ok_or_else(|| Cause::Damaged("its metadata is invalid".into()))?;
    if meta.realm != realm {
        return Err(Cause::OtherRealm(meta.realm));
    }
    Ok((meta, state))
}

pub(super) fn wal_bytes(path: &Path) -> io::Result<u64> {
    match wal_path(path).metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(0),
        found => Ok(found?.len()),
    }
}

fn wal_path(path: &Path) -> PathBuf {
    // SQLite keeps the write-ahead log beside the target of a symbolic link.
    let mut wal = fs::canonicalize(path)
        .unwrap_or_else(|_| path.to_owned())
        .into_os_string();
    wal.push("-wal");
    wal.into()
}

/// Syncs what a crash or a restore has left in the system's cache, before anyone reads it.
///
/// This runs before SQLite opens the files, because closing a file drops the process's locks on it.
fn sync_existing(path: &Path) -> io::Result<()> {
    for file in [path, &wal_path(path)] {
        // Windows syncs only a file that is open for writing.
        match File::options().write(true).open(file) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            file => file?.sync_all()?,
        }
    }
    sync_folder(path)
}

/// Creates the file under a temporary name, so that a crash leaves no incomplete store.
fn create(path: &Path, realm: RealmId) -> Result<(), Cause> {
    let temporary = path.with_extension("new");
    // This empties what a crash has left.
    let file = File::create(&temporary)?;
    // Only the owner may read it, like the record store. Some file systems have no permissions.
    #[cfg(unix)]
    file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o600))
        .ok();
    let rows = Rows::new(Connection::open(&temporary)?, &temporary);
    rows.connection().execute_batch(&format!(
        "PRAGMA locking_mode = EXCLUSIVE;
        PRAGMA journal_mode = OFF;
        PRAGMA synchronous = OFF;
        PRAGMA page_size = {PAGE_BYTES};
        PRAGMA auto_vacuum = INCREMENTAL;
        PRAGMA application_id = {APPLICATION_ID};
        PRAGMA user_version = {FORMAT};"
    ))?;
    for table in Table::ALL {
        rows.connection().execute_batch(table.schema())?;
    }
    rows.apply(&Meta::new(realm)?.row())?;
    rows.apply(&meta::state_row(&[]))?;
    rows.apply(&Write::put(Table::Buckets, 0, |_| {}))?;
    rows.connection()
        .execute_batch("PRAGMA journal_mode = WAL")?;
    drop(rows);
    file.sync_all()?;
    drop(file);
    fs::rename(&temporary, path)?;
    Ok(sync_folder(path)?)
}

/// Syncs the folder of a file. The folder itself may be new, so its parent is synced too.
fn sync_folder(path: &Path) -> io::Result<()> {
    if cfg!(unix) {
        for (depth, folder) in path.ancestors().skip(1).take(2).enumerate() {
            match File::open(folder).and_then(|folder| folder.sync_all()) {
                Err(error) if depth == 0 => return Err(error),
                _ => {}
            }
        }
    }
    Ok(())
}

/// Runs before SQLite sees the file, because SQLite takes an empty file for a new database.
pub(super) fn check_header(path: &Path) -> Result<(), Cause> {
    let mut header = [0; HEADER_BYTES];
    match File::open(path)?.read_exact(&mut header) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
            return Err(Cause::Damaged("it is cut short".into()));
        }
        result => result?,
    }
    let field = |at: usize| u32::from_be_bytes(std::array::from_fn(|i| header[at + i]));
    if header == [0; HEADER_BYTES] {
        return Err(Cause::Damaged("it starts with zeros".into()));
    }
    if !header.starts_with(b"SQLite format 3\0") || field(68) != APPLICATION_ID {
        return Err(Cause::Foreign);
    }
    check_format(field(60))?;
    // These bytes select the write-ahead log.
    if header[18..20] != [2, 2] {
        return Err(Cause::Damaged("its header is invalid".into()));
    }
    Ok(())
}

fn check_format(format: u32) -> Result<(), Cause> {
    match format {
        0 => Err(Cause::Damaged("it has no format version".into())),
        1..=FORMAT => Ok(()),
        newer => Err(Cause::NewerFormat(newer)),
    }
}

fn check_schema(connection: &Connection) -> Result<(), Cause> {
    let sql = "SELECT count(DISTINCT rootpage) FROM sqlite_schema WHERE sql IN (?, ?, ?, ?, ?)";
    let tables: u8 =
        diagnose(|| connection.query_row(sql, Table::ALL.map(Table::schema), |row| row.get(0)))?;
    if usize::from(tables) != Table::ALL.len() {
        return Err(Cause::Damaged("a table is missing".into()));
    }
    Ok(())
}
