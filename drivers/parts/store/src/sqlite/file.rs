//! Sets up the SQLite file of a log or an outbox, checks that an existing file has the expected
//! kind and format, and syncs it to disk.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use rusqlite::Connection;

use super::failure::{Cause, diagnose};
use super::rows::{Rows, Table, Write};

const HEADER_BYTES: usize = 100;

/// What the files of one store have in common.
#[derive(Debug)]
pub(crate) struct Layout {
    pub(crate) application_id: [u8; 4],
    /// The newest format version.
    pub(crate) format: u32,
    /// The page size of a new file.
    pub(crate) page_bytes: u64,
    pub(crate) tables: &'static [&'static Table],
}

impl Layout {
    /// Creates the file if it is missing, and checks its header. Returns whether it is new.
    ///
    /// Nobody may have the database open, because closing a file drops the process's locks on it.
    pub(crate) fn prepare(
        &self,
        path: &Path,
        first_rows: impl FnOnce() -> Result<Vec<Write>, Cause>,
    ) -> Result<bool, Cause> {
        let wal_bytes = wal_bytes(path)?;
        let is_new = !path.try_exists()?;
        if is_new && wal_bytes > 0 {
            return Err(Cause::Damaged("only its -wal file exists".into()));
        } else if is_new {
            self.create(path, &first_rows()?)?;
        }
        self.check_header(path)?;
        if !is_new {
            sync_existing(path)?;
        }
        Ok(is_new)
    }

    /// Creates the file under a temporary name, so that a crash leaves no incomplete store.
    fn create(&self, path: &Path, first_rows: &[Write]) -> Result<(), Cause> {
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
        PRAGMA page_size = {};
        PRAGMA auto_vacuum = INCREMENTAL;
        PRAGMA application_id = {};
        PRAGMA user_version = {};",
            self.page_bytes,
            u32::from_be_bytes(self.application_id),
            self.format
        ))?;
        for table in self.tables {
            rows.connection().execute_batch(table.schema)?;
        }
        first_rows.iter().try_for_each(|row| rows.apply(row))?;
        rows.connection()
            .execute_batch("PRAGMA journal_mode = WAL")?;
        drop(rows);
        file.sync_all()?;
        drop(file);
        fs::rename(&temporary, path)?;
        Ok(sync_folder(path)?)
    }

    /// Runs before SQLite sees the file, because SQLite takes an empty file for a new database.
    pub(crate) fn check_header(&self, path: &Path) -> Result<(), Cause> {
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
        if !header.starts_with(b"SQLite format 3\0") || header[68..72] != self.application_id {
            return Err(Cause::Foreign);
        }
        self.check_format(field(60))?;
        // These bytes select the write-ahead log.
        if header[18..20] != [2, 2] {
            return Err(Cause::Damaged("its header is invalid".into()));
        }
        Ok(())
    }

    fn check_format(&self, format: u32) -> Result<(), Cause> {
        match format {
            0 => Err(Cause::Damaged("it has no format version".into())),
            known if known <= self.format => Ok(()),
            newer => Err(Cause::NewerFormat(newer)),
        }
    }

    /// Checks the format, the length and the tables of an open database.
    pub(crate) fn check(&self, rows: &Rows) -> Result<(), Cause> {
        let path = rows.path();
        // The write-ahead log may have a newer header than the file.
        self.check_format(rows.pragma("PRAGMA user_version")?)?;
        if rows.total_bytes()? > path.metadata()?.len() + wal_bytes(path)? {
            return Err(Cause::Damaged("it is cut short".into()));
        }
        let places = vec!["?"; self.tables.len()].join(", ");
        let sql =
            format!("SELECT count(DISTINCT rootpage) FROM sqlite_schema WHERE sql IN ({places})");
        let schemas = rusqlite::params_from_iter(self.tables.iter().map(|table| table.schema));
        let tables: u8 = diagnose(|| rows.connection().query_row(&sql, schemas, |row| row.get(0)))?;
        if usize::from(tables) != self.tables.len() {
            return Err(Cause::Damaged("a table is missing".into()));
        }
        Ok(())
    }
}

pub(crate) fn wal_bytes(path: &Path) -> io::Result<u64> {
    match wal_path(path).metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(0),
        found => Ok(found?.len()),
    }
}

/// The URI of a database, to which a caller can append parameters.
#[cfg(any(feature = "data", feature = "outbox"))]
pub(crate) fn uri(path: &Path) -> io::Result<String> {
    use std::fmt::Write;

    let mut uri = String::from("file:");
    for byte in std::path::absolute(path)?.as_os_str().as_encoded_bytes() {
        write!(uri, "%{byte:02x}").ok();
    }
    Ok(uri)
}

pub(crate) fn wal_path(path: &Path) -> PathBuf {
    companion_path(path, "-wal")
}

/// The path of a file that SQLite keeps beside a database, or beside the target of a symbolic link.
pub(super) fn companion_path(path: &Path, suffix: &str) -> PathBuf {
    let mut name = fs::canonicalize(path)
        .unwrap_or_else(|_| path.to_owned())
        .into_os_string();
    name.push(suffix);
    name.into()
}

/// Syncs what a crash or a restore has left in the system's cache, before anyone reads it.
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

/// Syncs the folder of a file. The folder itself may be new, so its parent is synced too.
pub(crate) fn sync_folder(path: &Path) -> io::Result<()> {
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
