//! Checks a station's closed message log for `tidings data check`. It reads every entry as a
//! subscriber would, and reports the damaged ranges. It changes and creates no file.

use std::ops::{ControlFlow, RangeInclusive};
use std::path::Path;

use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags};
use tidings::store::{Contents, Entry, Extent, Page, Read, Retention};
use tidings::{RealmId, WallMs};
use tidings_json::Signatures;

use super::entries::break_if;
use super::error::LogStoreError;
use super::kept::Kept;
use super::last_values::LastValues;
use super::marks::Marks;
use super::meta::Meta;
use super::tables;
use super::{buckets, file, read, usage};
use crate::sqlite::failure::{Cause, diagnose};
use crate::sqlite::file::{uri, wal_bytes};
use crate::sqlite::rows::Rows;

const READ_BYTES: usize = 1 << 20;
/// The share of the work that the entries take. SQLite's check of the pages takes the rest.
const ENTRIES_SHARE: f64 = 0.9;
/// The last range also covers all later damage.
const MAX_RANGES: usize = 1000;
/// SQLite's file layer without locks. A read-only file cannot be locked exclusively.
const UNLOCKED: &str = if cfg!(windows) {
    "win32-none"
} else {
    "unix-none"
};

/// What the log of one realm contains.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogReport {
    /// The realm.
    pub realm: RealmId,
    /// Its name, if a topic in the log starts with it.
    pub name: Option<String>,
    /// The entries, their times and their size. `None` if damage keeps the log from opening.
    pub extent: Option<Extent>,
    /// The age and size that the log remembers, if it does.
    pub retention: Option<Retention>,
    /// The damaged entries, in order. At most 1,000 ranges are told apart.
    pub ranges: Vec<DamagedRange>,
    /// The filters whose last values the log keeps beyond its retention.
    pub kept_filters: Vec<String>,
    /// The number of such values that are no longer among its entries.
    pub kept_values: u64,
}

/// Consecutive entries that a reader would not get.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DamagedRange {
    /// The numbers of the entries.
    pub numbers: RangeInclusive<u64>,
    /// They were stored within these times.
    pub stored: RangeInclusive<WallMs>,
    /// The cause, for people to read.
    pub why: &'static str,
}

/// Returns the report, and the damage outside the entries. `progress` gets the share that is done.
/// The result is incomplete if it breaks.
pub(crate) fn run(
    path: &Path,
    realm: RealmId,
    progress: &mut dyn FnMut(f64) -> ControlFlow<()>,
) -> Result<(LogReport, Vec<String>), LogStoreError> {
    let mut check = Check {
        report: LogReport {
            realm,
            name: None,
            extent: None,
            retention: None,
            ranges: Vec::new(),
            kept_filters: Vec::new(),
            kept_values: 0,
        },
        damage: Vec::new(),
        signatures: Signatures::default(),
        progress,
    };
    match check.run(path) {
        Ok(()) => {}
        Err(Cause::Damaged(why)) => check.damage.push(why),
        Err(Cause::Foreign) => check.damage.push("it is not a tidings log".into()),
        Err(cause) => return Err(LogStoreError::new(path, cause)),
    }
    Ok((check.report, check.damage))
}

struct Check<'a> {
    report: LogReport,
    damage: Vec<String>,
    signatures: Signatures,
    progress: &'a mut dyn FnMut(f64) -> ControlFlow<()>,
}

impl Check<'_> {
    fn run(&mut self, path: &Path) -> Result<(), Cause> {
        let rows = open(path)?;
        let (meta, state) = file::load(&rows, self.report.realm)?;
        let contents = Contents {
            id: meta.id,
            extent: meta.extent(rows.used_bytes()?),
            state,
        };
        let flow = self.read_entries(&rows, &meta)?;
        let (wall, extent) = (|stored| contents.wall_time(stored), contents.extent);
        self.report.retention = contents.retention();
        self.report.extent = Some(Extent {
            removed_at: wall(extent.removed_at),
            oldest_at: extent.oldest_at.map(wall),
            last_at: wall(extent.last_at),
            ..extent
        });
        for range in &mut self.report.ranges {
            range.stored = wall(*range.stored.start())..=wall(*range.stored.end());
        }
        if flow.is_continue() && self.read_kept_values(&rows, &meta)?.is_continue() {
            self.read_indexes(&rows, meta)?;
        }
        Ok(())
    }

    fn read_entries(&mut self, rows: &Rows, meta: &Meta) -> rusqlite::Result<ControlFlow<()>> {
        const UNREADABLE: &str = "a checksum fails, or the entry is missing";
        // The next number, and the time of the last intact entry.
        let (mut next, mut since) = (meta.removed + 1, meta.oldest_at);
        let flow = read_pages(rows, meta, None, |page| {
            for entry in &page.entries {
                self.add_range(next..=entry.number - 1, since..=entry.stored_at, UNREADABLE);
                (next, since) = (entry.number + 1, entry.stored_at);
                if !self.is_signed(entry) {
                    let numbers = entry.number..=entry.number;
                    self.add_range(numbers, since..=since, "a signature fails");
                }
            }
            let done = (page.through - meta.removed) as f64 / (meta.last - meta.removed) as f64;
            (self.progress)(ENTRIES_SHARE * done)
        })?;
        self.add_range(next..=meta.last, since..=meta.last_at, UNREADABLE);
        Ok(flow)
    }

    fn read_kept_values(&mut self, rows: &Rows, meta: &Meta) -> Result<ControlFlow<()>, Cause> {
        let (kept, repairs) = Kept::load(rows, meta)?;
        self.report.kept_filters = kept.filters().iter().map(ToString::to_string).collect();
        self.report.kept_values = kept.topics().len() as u64;
        if kept.has_lost_topics() {
            self.damage
                .push("kept values of unknown topics may be lost".into());
        } else if !repairs.is_empty() {
            self.damage
                .push("the list of kept values is incomplete, but a start rebuilds it".into());
        }
        let mut damaged = Vec::new();
        for (number, topic) in kept.topics() {
            if !Kept::get(rows, *number)?.is_some_and(|entry| self.is_signed(&entry)) {
                damaged.push(topic);
            }
            if (self.progress)(ENTRIES_SHARE).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        let (named, others) = damaged.split_at(damaged.len().min(MAX_RANGES));
        for topic in named {
            self.damage.push(format!(
                "the kept value of {topic} is lost. publish it again"
            ));
        }
        if !others.is_empty() {
            self.damage
                .push(format!("{} more kept values are lost", others.len()));
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Whether a publisher signed the entry for this realm and topic. A marker has no signature.
    fn is_signed(&mut self, entry: &Entry) -> bool {
        if entry.topic.is_empty() {
            return true;
        }
        let realm = self.report.realm;
        if self.report.name.is_none() && RealmId::of_topic(&entry.topic) == Some(realm) {
            self.report.name = entry.topic.split('/').next().map(str::to_owned);
        }
        let checked = entry
            .signed_object()
            .map(|object| self.signatures.check(object));
        matches!(checked, Some(Ok((signed, _))) if signed.realm == realm && *signed.topic == *entry.topic)
    }

    fn add_range(
        &mut self,
        numbers: RangeInclusive<u64>,
        stored: RangeInclusive<WallMs>,
        why: &'static str,
    ) {
        if numbers.is_empty() {
            return;
        }
        let is_full = self.report.ranges.len() == MAX_RANGES;
        match self.report.ranges.last_mut() {
            Some(last)
                if is_full || last.why == why && last.numbers.end() + 1 == *numbers.start() =>
            {
                last.numbers = *last.numbers.start()..=*numbers.end();
                last.stored = *last.stored.start()..=*stored.end();
                if is_full {
                    last.why = "there are too many ranges to list, and some of these are intact";
                }
            }
            _ => self.report.ranges.push(DamagedRange {
                numbers,
                stored,
                why,
            }),
        }
    }

    /// Checks what a replay of all entries does not read.
    fn read_indexes(&mut self, rows: &Rows, mut meta: Meta) -> rusqlite::Result<()> {
        let marks = LastValues::load(rows, &mut meta, buckets::MAX_CACHED)?.marks;
        // A damaged last value is also a damaged entry, which has its own range.
        let mut lacks_last_values = self.report.ranges.is_empty()
            && read_pages(rows, &meta, Some(&marks), |page| break_if(page.is_damaged))?.is_break();
        for key in 0..meta.buckets {
            lacks_last_values |= rows.get(tables::BUCKETS, key, |_| Some(()))?.is_none();
        }
        if lacks_last_values {
            self.damage
                .push("the table of last values is incomplete".into());
        }
        if !rows.is_intact(tables::SPANS)? {
            self.damage
                .push("a checksum fails in the index of topics".into());
        }
        if usage::load(rows)?.is_none() {
            self.damage
                .push("the counts for quotas are unreadable".into());
        }
        // Damage to free pages shows only when an append needs them.
        let sql = "PRAGMA quick_check(1)";
        let verdict: String = diagnose(|| rows.connection().query_row(sql, [], |row| row.get(0)))?;
        if verdict != "ok" {
            let finding = verdict.lines().last().unwrap_or_default();
            self.damage
                .push(format!("SQLite finds a fault in its pages: {finding}"));
        }
        Ok(())
    }
}

/// Reads the whole log as a subscriber would, until `visit` breaks. With `marks`, it reads only
/// the last values.
fn read_pages(
    rows: &Rows,
    meta: &Meta,
    marks: Option<&Marks>,
    mut visit: impl FnMut(&Page) -> ControlFlow<()>,
) -> rusqlite::Result<ControlFlow<()>> {
    let mut read = Read {
        after: meta.removed,
        until: meta.last,
        filter: None,
        last_values: marks.is_some(),
        max_bytes: READ_BYTES,
    };
    while read.after < read.until {
        let page = read::page(rows, meta, marks, &read)?;
        if visit(&page).is_break() {
            return Ok(ControlFlow::Break(()));
        }
        read.after = page.through;
    }
    Ok(ControlFlow::Continue(()))
}

fn open(path: &Path) -> Result<Rows, Cause> {
    let has_wal = wal_bytes(path)? > 0;
    if has_wal && !path.try_exists()? {
        return Err(Cause::Damaged("only its -wal file exists".into()));
    }
    tables::LAYOUT.check_header(path)?;
    let mut uri = uri(path)?;
    // SQLite ignores the write-ahead log of an immutable file, and creates one for any other.
    if !has_wal {
        uri += "?immutable=1";
    }
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI;
    let connection = Connection::open_with_flags_and_vfs(uri, flags, UNLOCKED)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    // With these settings, the index of the write-ahead log is in memory and not in a file.
    diagnose(|| connection.execute_batch(file::SETTINGS))?;
    Ok(Rows::new(connection, path))
}
