//! Tables of checksummed rows, through which logs and outboxes use SQLite.
//!
//! SQLite does not notice a changed value. So each table maps an integer key to a body with a CRC,
//! which also covers the table's tag and the key. `Rows` returns only rows whose CRC is right.
//! Damage therefore looks like a missing row, and the caller must know which rows have to exist. A
//! disk that fails a read gives an error instead, because the row may be readable later.

use std::cell::{Cell, OnceCell};
use std::fmt;
use std::ops::{ControlFlow, RangeInclusive};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bytes::{Buf, BufMut};
use rusqlite::Connection;

use super::failure::{diagnose, is_damage};

pub(crate) const PAGE_BYTES: u64 = 4096;
const CHECKSUM_BYTES: usize = 4;
/// A scan gives up after this many invalid rows.
const MAX_INVALID_ROWS: u32 = 64;
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A table's tag in checksums, its name, and its statements.
#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) tag: u8,
    pub(crate) name: &'static str,
    pub(crate) schema: &'static str,
    pub(crate) select: &'static str,
    pub(crate) put: &'static str,
    pub(crate) delete: &'static str,
}

/// Makes a constant reference to a [`Table`] from its tag and its name.
macro_rules! table {
    ($tag:literal, $name:literal) => {
        &$crate::sqlite::rows::Table {
            tag: $tag,
            name: $name,
            schema: concat!(
                "CREATE TABLE ",
                $name,
                " (key INTEGER PRIMARY KEY, value BLOB)"
            ),
            select: concat!(
                "SELECT key, value FROM ",
                $name,
                " WHERE key >= ? ORDER BY key"
            ),
            put: concat!("INSERT OR REPLACE INTO ", $name, " VALUES (?, ?)"),
            delete: concat!("DELETE FROM ", $name, " WHERE key BETWEEN ? AND ?"),
        }
    };
}
pub(crate) use table;

impl Table {
    fn checksum(&self, key: u64, body: &[u8]) -> [u8; CHECKSUM_BYTES] {
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&[self.tag]);
        hasher.update(&key.to_be_bytes());
        hasher.update(body);
        hasher.finalize().to_be_bytes()
    }
}

/// One change to the database.
#[derive(Debug)]
pub(crate) enum Write {
    Put(&'static Table, u64, Vec<u8>),
    Delete(&'static Table, RangeInclusive<u64>),
    Create(&'static Table),
    Drop(&'static Table),
    /// Sets the format version.
    Format(u32),
    /// Keeps up to `keep` free pages. If there are more, it returns up to `limit` of them to the
    /// file system.
    Vacuum {
        keep: u32,
        limit: u64,
    },
}

impl Write {
    /// Inserts or replaces a row, whose body `fill` appends.
    pub(crate) fn put(table: &'static Table, key: u64, fill: impl FnOnce(&mut Vec<u8>)) -> Self {
        let mut value = vec![0; CHECKSUM_BYTES];
        fill(&mut value);
        let (checksum, body) = value.split_at_mut(CHECKSUM_BYTES);
        checksum.copy_from_slice(&table.checksum(key, body));
        Self::Put(table, key, value)
    }
}

/// The connection to the database. It returns only rows whose checksum is right.
///
/// A read fails only if the disk does. Its caller then knows nothing about the remaining rows.
#[derive(Debug)]
pub(crate) struct Rows {
    connection: Connection,
    path: PathBuf,
    page_bytes: OnceCell<u32>,
    damage: Throttle,
}

impl Rows {
    pub(crate) fn new(connection: Connection, path: &Path) -> Self {
        connection.set_prepared_statement_cache_capacity(32);
        Self {
            connection,
            path: path.to_owned(),
            page_bytes: OnceCell::new(),
            damage: Throttle::default(),
        }
    }

    pub(crate) fn connection(&self) -> &Connection {
        &self.connection
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Decodes a row that must exist. Logs damage and returns `None` if it does not.
    pub(crate) fn get<T>(
        &self,
        table: &Table,
        key: u64,
        decode: impl FnOnce(&[u8]) -> Option<T>,
    ) -> rusqlite::Result<Option<T>> {
        let found = self.first(table, key, |found, body| {
            decode(body).filter(|_| found == key)
        })?;
        if found.is_none() {
            self.warn(&format_args!("row {key} of {} is unreadable", table.name));
        }
        Ok(found)
    }

    /// Decodes the first valid row at or above the key `from`.
    pub(crate) fn first<T>(
        &self,
        table: &Table,
        from: u64,
        decode: impl FnOnce(u64, &[u8]) -> Option<T>,
    ) -> rusqlite::Result<Option<T>> {
        let (mut decode, mut found) = (Some(decode), None);
        self.scan(table, from, |key, body| {
            found = decode.take().and_then(|decode| decode(key, body));
            ControlFlow::Break(())
        })?;
        Ok(found)
    }

    /// Visits valid rows from the key `from` on. Damage can hide rows or end the scan early.
    pub(crate) fn scan(
        &self,
        table: &Table,
        from: u64,
        visit: impl FnMut(u64, &[u8]) -> ControlFlow<()>,
    ) -> rusqlite::Result<()> {
        match diagnose(|| self.query(table, from, visit)) {
            Err(error) if is_damage(&error) => self.warn(&error),
            result => result?,
        }
        Ok(())
    }

    fn query(
        &self,
        table: &Table,
        from: u64,
        mut visit: impl FnMut(u64, &[u8]) -> ControlFlow<()>,
    ) -> rusqlite::Result<()> {
        let mut statement = self.connection.prepare_cached(table.select)?;
        let mut rows = statement.query([from.cast_signed()])?;
        let mut invalid = 0;
        while invalid < MAX_INVALID_ROWS
            && let Some(row) = rows.next()?
        {
            let key = row.get::<_, i64>(0)?.cast_unsigned();
            let value = row.get_ref(1)?.as_blob().unwrap_or_default();
            match value.split_first_chunk() {
                Some((checksum, body)) if key >= from && *checksum == table.checksum(key, body) => {
                    if visit(key, body).is_break() {
                        break;
                    }
                }
                _ => invalid += 1,
            }
        }
        Ok(())
    }

    /// Whether every row of a table has the right checksum.
    #[cfg(feature = "data")]
    pub(crate) fn is_intact(&self, table: &Table) -> rusqlite::Result<bool> {
        let mut valid = 0;
        self.scan(table, 0, |_, _| {
            valid += 1;
            ControlFlow::Continue(())
        })?;
        Ok(self.pragma(&format!("SELECT count(*) FROM {}", table.name))? == valid)
    }

    /// Runs `work` after the statement `begin`. Commits what it writes, or rolls that back after an
    /// error.
    pub(crate) fn transact<T, E: From<rusqlite::Error>>(
        &self,
        begin: &str,
        work: impl FnOnce(&Self) -> Result<T, E>,
    ) -> Result<T, E> {
        self.execute(begin)?;
        let result = work(self).and_then(|value| Ok(self.execute("COMMIT").map(|()| value)?));
        self.roll_back();
        result
    }

    /// Runs a statement from the cache. rusqlite's transactions would parse theirs each time.
    pub(crate) fn execute(&self, sql: &str) -> rusqlite::Result<()> {
        diagnose(|| self.connection.prepare_cached(sql)?.execute([]))?;
        Ok(())
    }

    /// Discards the open transaction, if there is one. SQLite ends it by itself after some errors.
    pub(crate) fn roll_back(&self) {
        if !self.connection.is_autocommit() {
            self.execute("ROLLBACK").ok();
        }
    }

    pub(crate) fn apply(&self, write: &Write) -> rusqlite::Result<()> {
        diagnose(|| self.write(write))
    }

    fn write(&self, write: &Write) -> rusqlite::Result<()> {
        match write {
            Write::Put(table, key, value) => {
                let mut statement = self.connection.prepare_cached(table.put)?;
                statement.execute((key.cast_signed(), value))?;
            }
            Write::Delete(table, keys) => {
                let mut statement = self.connection.prepare_cached(table.delete)?;
                statement.execute([keys.start().cast_signed(), keys.end().cast_signed()])?;
            }
            Write::Create(table) => self.connection.execute_batch(table.schema)?,
            Write::Drop(table) => {
                let sql = format!("DROP TABLE {}", table.name);
                self.connection.execute_batch(&sql)?;
            }
            Write::Format(format) => {
                self.connection
                    .pragma_update(None, "user_version", format)?;
            }
            Write::Vacuum { keep, limit } => {
                if self.pragma("PRAGMA freelist_count")? > *keep {
                    // Each step of the statement frees one page.
                    self.connection.pragma(
                        None,
                        "incremental_vacuum",
                        limit.cast_signed(),
                        |_| Ok(()),
                    )?;
                }
            }
        }
        Ok(())
    }

    /// Returns the size of all pages, including free ones and those in the write-ahead log.
    pub(crate) fn total_bytes(&self) -> rusqlite::Result<u64> {
        Ok(u64::from(self.pragma("PRAGMA page_count")?) * self.page_bytes()?)
    }

    /// Returns the size of the pages that hold data.
    pub(crate) fn used_bytes(&self) -> rusqlite::Result<u64> {
        let free = self.pragma("PRAGMA freelist_count")?;
        let used = self.pragma("PRAGMA page_count")?.saturating_sub(free);
        Ok(u64::from(used) * self.page_bytes()?)
    }

    pub(crate) fn page_bytes(&self) -> rusqlite::Result<u64> {
        // SQLite compiles this statement each time, and the size is fixed once a file exists.
        let bytes = match self.page_bytes.get() {
            Some(bytes) => *bytes,
            None => self.pragma("PRAGMA page_size")?,
        };
        Ok(u64::from(*self.page_bytes.get_or_init(|| bytes)))
    }

    pub(crate) fn pragma(&self, sql: &str) -> rusqlite::Result<u32> {
        diagnose(|| {
            let mut statement = self.connection.prepare_cached(sql)?;
            statement.query_row([], |row| row.get(0))
        })
    }

    /// Moves the write-ahead log into the file, and empties it. A failure loses nothing.
    pub(crate) fn checkpoint(&self) {
        if let Err(error) = self.pragma("PRAGMA wal_checkpoint(TRUNCATE)") {
            let path = self.path.display();
            tracing::debug!(target: "tidings", "cannot checkpoint {path}: {error}");
        }
    }

    /// Logs damage that the store works around.
    pub(crate) fn warn(&self, cause: &dyn fmt::Display) {
        if self.damage.allows() {
            let path = self.path.display();
            tracing::warn!(target: "tidings", "{path} is damaged: {cause}. check the disk");
        }
    }
}

/// Appends a topic, whose length the commit has checked.
pub(crate) fn put_topic(body: &mut Vec<u8>, topic: &str) {
    body.put_u16(topic.len() as u16);
    body.put_slice(topic.as_bytes());
}

pub(crate) fn take_topic<'a>(body: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = body.try_get_u16().ok()?;
    body.split_off(..usize::from(length))
}

/// Limits how often a warning is logged.
#[derive(Debug, Default)]
#[cfg_attr(
    not(feature = "outbox"),
    expect(unreachable_pub, reason = "only an outbox exports it")
)]
pub struct Throttle(Cell<Option<Instant>>);

impl Throttle {
    #[doc(hidden)]
    #[cfg_attr(
        not(feature = "outbox"),
        expect(unreachable_pub, reason = "only an outbox exports it")
    )]
    pub fn allows(&self) -> bool {
        let is_due = self
            .0
            .get()
            .is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
        if is_due {
            self.0.set(Some(Instant::now()));
        }
        is_due
    }
}
