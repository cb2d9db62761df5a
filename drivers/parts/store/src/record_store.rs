//! Keeps a station's records in a redb database.
//!
//! A *record* is a signed statement about membership, and a *tombstone* revokes one. The station
//! holds them all in memory, and this store lets them survive a restart. `open` loads and verifies
//! every record. It fails on damage that redb cannot repair, because starting with an empty store
//! would forget the revocations.
//!
//! Each batch of changes is one transaction. If it fails, the store logs the cause, shows it in
//! `RecordStoreHealth`, and opens the database again for the next write.

pub(crate) mod backup_date;
#[cfg(feature = "data")]
pub(super) mod check;
mod copy;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::{fmt, fs, io};

use redb::{
    Database, ReadOnlyTable, ReadTransaction, ReadableDatabase, ReadableTable, TableDefinition,
    TableError,
};
use tidings::crypto::Profile;
use tidings::record::{Record, RecordSlot};
use tidings::{RecordWrites, StationConfig};

use super::handover::Responder;
use crate::{StateFile, StateFileError, StateFileLock};

/// The name of the record store in a data folder.
pub const FILE_NAME: &str = "records.redb";
const FORMAT: u64 = 1;
const FORMAT_KEY: &str = "format";
const META: TableDefinition<&str, u64> = TableDefinition::new("meta");
const RECORDS: Definition = TableDefinition::new("records");
/// Releases up to 0.1.3 do not start if `RECORDS` holds a term, and they ignore this table.
const TERMS: Definition = TableDefinition::new("terms");
/// The station holds every record in memory, so the cache only serves writes.
const CACHE_BYTES: usize = 4 << 20;

type Definition = TableDefinition<'static, &'static RecordSlot, &'static [u8]>;
type Table = ReadOnlyTable<&'static RecordSlot, &'static [u8]>;

/// The file `records.redb` in a station's data folder. Only one process can have it open.
///
/// [`Stores`](crate::Stores) runs it on a thread. To run it yourself, call
/// [`configure`](Self::configure) once, and pass each batch from `Station::poll_record_writes` to
/// [`write`](Self::write).
#[derive(Debug)]
pub struct RecordStore {
    path: PathBuf,
    /// It comes before `database`, so that its thread ends first.
    responder: Option<Responder>,
    /// `None` after a failed write, because redb must then be opened again.
    database: Arc<Mutex<Option<Database>>>,
    loaded: Vec<Record>,
    health: RecordStoreHealth,
    /// Keeps other stations out while `database` and its own lock are gone.
    _lock: Option<StateFileLock>,
}

/// Follows the writes of a [`RecordStore`] that a station has taken over.
#[derive(Clone, Debug)]
pub struct RecordStoreHealth(Arc<AtomicBool>);

impl RecordStoreHealth {
    /// Whether the last write succeeded. If not, a restart would lose records that are in effect.
    pub fn is_writable(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl RecordStore {
    /// Opens the store and verifies its records. Creates the folder and the file if necessary.
    ///
    /// # Errors
    /// [`RecordStoreError`]. A damaged store is never replaced, because it may hold tombstones.
    pub fn open(folder: &Path) -> Result<Self, RecordStoreError> {
        let path = folder.join(FILE_NAME);
        if !path.try_exists().map_err(RecordStoreError::Io)? {
            create(folder, &path).map_err(RecordStoreError::of)?;
        }
        let lock = match StateFile::new(&path).and_then(|file| file.try_lock()) {
            Err(StateFileError::InUse) => return Err(RecordStoreError::InUse),
            // A folder that has no room for the lock file must not prevent the start.
            lock => lock.ok(),
        };
        // redb panics on some damaged pages before it has compared their checksums.
        std::panic::catch_unwind(|| Self::load(path, lock))
            .unwrap_or_else(|_| Err(RecordStoreError::Damaged("a page is invalid".into())))
    }

    fn load(path: PathBuf, lock: Option<StateFileLock>) -> Result<Self, RecordStoreError> {
        let mut database = open(&path).map_err(RecordStoreError::of)?;
        if !database.check_integrity().map_err(RecordStoreError::of)? {
            tracing::warn!(target: "tidings", "repaired {}. it may lack recent records", path.display());
        }
        Ok(Self {
            loaded: read(&database)?,
            responder: None,
            database: Arc::new(Mutex::new(Some(database))),
            path,
            health: RecordStoreHealth(Arc::new(AtomicBool::new(true))),
            _lock: lock,
        })
    }

    /// The records that the store had when it was opened, until a station takes them.
    #[doc(hidden)]
    pub fn loaded(&self) -> &[Record] {
        &self.loaded
    }

    /// Stores those of the `records` that are new or supersede a loaded one, and adds them to what
    /// [`configure`](Self::configure) hands over.
    ///
    /// # Errors
    /// As for [`write`](Self::write).
    #[doc(hidden)]
    pub fn preload(&mut self, records: Vec<Record>) -> Result<(), RecordStoreError> {
        let mut new = BTreeMap::from_iter(records.into_iter().map(|it| (it.slot(), it)));
        for held in &self.loaded {
            if new.get(&held.slot()).is_some_and(|it| !it.supersedes(held)) {
                new.remove(&held.slot());
            }
        }
        if new.is_empty() {
            return Ok(());
        }
        let mut writes = RecordWrites::default();
        writes.put.extend(new.into_values());
        self.write(&writes)?;
        self.loaded.append(&mut writes.put);
        Ok(())
    }

    /// Returns a handle that tells whether the store can be written.
    pub fn health(&self) -> RecordStoreHealth {
        self.health.clone()
    }

    /// Hands the loaded records to a station, and makes its acknowledgements wait for storage.
    ///
    /// From now on, a thread copies the store whenever a backup asks for it.
    pub fn configure(&mut self, config: StationConfig) -> StationConfig {
        if !tidings::internal::is_drill(&config) {
            let database = self.database.lock().unwrap_or_else(PoisonError::into_inner);
            // If this fails, the next start only repeats its warning about the backup.
            drop(database.as_ref().map(backup_date::clear));
        }
        if self.responder.is_none() {
            let database = Arc::clone(&self.database);
            self.responder = Responder::start(&self.path, move |job| copy::write(&database, job));
        }
        config
            .store_records(true)
            .stored_records(std::mem::take(&mut self.loaded))
    }

    /// Applies a batch in one transaction, and blocks until it is on disk. Logs a failure.
    ///
    /// # Errors
    /// [`RecordStoreError`]. A later call can succeed.
    pub fn write(&mut self, writes: &RecordWrites) -> Result<(), RecordStoreError> {
        let mut held = self.database.lock().unwrap_or_else(PoisonError::into_inner);
        let database = held.take().map_or_else(|| open(&self.path), Ok);
        let written = database.and_then(|database| commit(&database, writes).map(|()| database));
        let written = written.map_err(RecordStoreError::of).inspect_err(|error| {
            tracing::warn!(target: "tidings", "cannot write {}: {error}", self.path.display());
        });
        let was_writable = self.health.0.swap(written.is_ok(), Ordering::Relaxed);
        *held = Some(written?);
        if !was_writable {
            tracing::warn!(target: "tidings", "{} is writable again", self.path.display());
        }
        Ok(())
    }
}

/// Creates the file under a temporary name, so that a crash leaves no incomplete store.
fn create(folder: &Path, path: &Path) -> Result<(), redb::Error> {
    fs::create_dir_all(folder)?;
    let temporary = tempfile::NamedTempFile::new_in(folder)?.into_temp_path();
    commit(&Database::create(&temporary)?, &RecordWrites::default())?;
    temporary.persist_noclobber(path).map_err(io::Error::from)?;
    #[cfg(unix)]
    fs::File::open(folder)?.sync_all()?;
    Ok(())
}

fn open(path: &Path) -> Result<Database, redb::Error> {
    Ok(Database::builder().set_cache_size(CACHE_BYTES).open(path)?)
}

/// Checks the format, and returns the verified records.
fn read(database: &Database) -> Result<Vec<Record>, RecordStoreError> {
    match read_format(database).map_err(RecordStoreError::of)? {
        Some(FORMAT) => read_records(database).map_err(RecordStoreError::of),
        Some(other) => Err(RecordStoreError::Format(other)),
        None => Err(RecordStoreError::Damaged("it has no format version".into())),
    }
}

fn read_format(database: &Database) -> Result<Option<u64>, redb::Error> {
    let meta = database.begin_read()?.open_table(META)?;
    Ok(meta.get(FORMAT_KEY)?.map(|format| format.value()))
}

fn read_records(database: &Database) -> Result<Vec<Record>, redb::Error> {
    let snapshot = database.begin_read()?;
    let invalid = |reason| redb::Error::Corrupted(format!("a record is refused as {reason}"));
    let mut records = Vec::new();
    for (_, table) in open_tables(&snapshot)? {
        for entry in table.iter()? {
            records.push(Record::verify(Profile::ED25519, entry?.1.value()).map_err(invalid)?);
        }
    }
    Ok(records)
}

/// Opens the tables that hold records. A file of a release up to 0.1.3 lacks that of the terms.
fn open_tables(snapshot: &ReadTransaction) -> Result<Vec<(Definition, Table)>, TableError> {
    let mut tables = vec![(RECORDS, snapshot.open_table(RECORDS)?)];
    match snapshot.open_table(TERMS) {
        Err(TableError::TableDoesNotExist(_)) => {}
        terms => tables.push((TERMS, terms?)),
    }
    Ok(tables)
}

fn commit(database: &Database, writes: &RecordWrites) -> Result<(), redb::Error> {
    let transaction = database.begin_write()?;
    transaction.open_table(META)?.insert(FORMAT_KEY, FORMAT)?;
    for (definition, holds_terms) in [(RECORDS, false), (TERMS, true)] {
        let mut table = transaction.open_table(definition)?;
        // A slot does not show its type.
        for slot in &writes.remove {
            table.remove(slot)?;
        }
        for record in &writes.put {
            if record.term().is_some() == holds_terms {
                table.insert(&record.slot(), record.as_bytes())?;
            }
        }
    }
    Ok(transaction.commit()?)
}

/// Why a [`RecordStore`] cannot be opened or written.
#[derive(Debug)]
#[non_exhaustive]
pub enum RecordStoreError {
    /// The file is not a record store, or its contents are invalid.
    Damaged(String),
    /// The file has a format version that this release does not know.
    Format(u64),
    /// Another station has the file open.
    InUse,
    /// The operating system reported an error.
    Io(io::Error),
}

impl RecordStoreError {
    fn of(error: impl Into<redb::Error>) -> Self {
        use io::ErrorKind::{InvalidData, UnexpectedEof};
        match error.into() {
            redb::Error::DatabaseAlreadyOpen => Self::InUse,
            redb::Error::Io(error) if !matches!(error.kind(), InvalidData | UnexpectedEof) => {
                Self::Io(error)
            }
            // The file is intact, and `write` opens it again.
            redb::Error::PreviousIo => Self::Io(io::Error::other("an earlier write has failed")),
            other => Self::Damaged(other.to_string()),
        }
    }
}

impl fmt::Display for RecordStoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Damaged(cause) => write!(
                f,
                "{FILE_NAME} is damaged ({cause}). move it away, and let the peers or the issuers fill a new one"
            ),
            Self::Format(format) => write!(
                f,
                "{FILE_NAME} has format {format}, but this release reads {FORMAT}. use a newer release"
            ),
            Self::InUse => f.write_str("another station uses it. give each station its own folder"),
            Self::Io(error) => {
                let usual_step = "check the path, its permissions and the free space";
                f.write_str(&crate::open_files::describe(error, usual_step))
            }
        }
    }
}

impl std::error::Error for RecordStoreError {}

#[cfg(test)]
mod tests {
    use tidings::crypto::SecretKey;
    use tidings::record::{RecordDraft, Statement, Term};
    use tidings::{NodeId, RealmId, WallMs};

    use super::*;

    fn member(number: u8) -> Record {
        let node = NodeId::new([number; 32]);
        sign(Statement::Member { node })
    }

    fn term(number: u8) -> Record {
        sign(Statement::Term(Term::new(NodeId::new([number; 32]))))
    }

    fn sign(statement: Statement) -> Record {
        let draft = RecordDraft::new(RealmId::of_name("demo"), statement, WallMs::new(1));
        draft.sign(&SecretKey::from_seed([1; 32])).unwrap()
    }

    /// Creates a store with one member and its term.
    fn filled(folder: &Path) -> RecordStore {
        let (mut store, mut writes) = (RecordStore::open(folder).unwrap(), RecordWrites::default());
        writes.put = vec![term(1), member(1)];
        store.write(&writes).unwrap();
        store
    }

    #[test]
    fn a_reopened_store_has_what_was_put_and_not_removed() {
        let folder = tempfile::tempdir().unwrap();
        let mut store = RecordStore::open(folder.path()).unwrap();
        let (mut first, mut second) = <(RecordWrites, RecordWrites)>::default();
        first.put = vec![member(1), member(2), term(1), term(2)];
        second.remove = vec![member(1).slot(), term(2).slot()];
        store.write(&first).unwrap();
        store.write(&second).unwrap();
        assert!(matches!(
            RecordStore::open(folder.path()),
            Err(RecordStoreError::InUse)
        ));
        drop(store);
        assert_eq!(
            RecordStore::open(folder.path()).unwrap().loaded,
            [member(2), term(1)]
        );
    }

    #[test]
    fn a_file_without_the_table_of_terms_has_all_other_records_and_takes_terms() {
        let folder = tempfile::tempdir().unwrap();
        drop(filled(folder.path()));
        let database = open(&folder.path().join(FILE_NAME)).unwrap();
        let transaction = database.begin_write().unwrap();
        assert!(transaction.delete_table(TERMS).unwrap());
        transaction.commit().unwrap();
        drop(database);
        let loaded = || RecordStore::open(folder.path()).unwrap().loaded;
        assert_eq!(loaded(), [member(1)]);
        drop(filled(folder.path()));
        assert_eq!(loaded(), [member(1), term(1)]);
    }

    #[test]
    #[cfg(feature = "data")]
    fn the_backup_of_an_open_store_and_its_check_cover_the_terms() {
        let folder = tempfile::tempdir().unwrap();
        let (data, copy) = (folder.path().join("data"), folder.path().join("copy"));
        let mut store = filled(&data);
        drop(store.configure(StationConfig::new(SecretKey::from_seed([2; 32]))));
        crate::data::backup(&data, &copy, |_, _| std::ops::ControlFlow::Continue(())).unwrap();
        assert_eq!(check::count(&copy.join(FILE_NAME)).unwrap(), 2);
        let restored = RecordStore::open(&copy).unwrap();
        assert_eq!(restored.loaded, [member(1), term(1)]);
    }

    #[test]
    fn a_store_stays_locked_and_unhealthy_until_a_write_succeeds() {
        let folder = tempfile::tempdir().unwrap();
        let mut store = RecordStore::open(folder.path()).unwrap();
        let (health, mut writes) = (store.health(), RecordWrites::default());
        writes.put = vec![member(1)];
        let (file, away) = (store.path.clone(), folder.path().join("away"));
        *store.database.lock().unwrap() = None;
        fs::rename(&file, &away).unwrap();
        store.write(&writes).unwrap_err();
        fs::rename(&away, &file).unwrap();
        assert!(!health.is_writable());
        assert!(matches!(
            RecordStore::open(folder.path()),
            Err(RecordStoreError::InUse)
        ));
        store.write(&writes).unwrap();
        assert!(health.is_writable());
    }

    #[test]
    fn a_newer_format_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let database = Database::create(folder.path().join(FILE_NAME)).unwrap();
        let transaction = database.begin_write().unwrap();
        transaction
            .open_table(META)
            .unwrap()
            .insert(FORMAT_KEY, 2)
            .unwrap();
        transaction.commit().unwrap();
        drop(database);
        assert!(matches!(
            RecordStore::open(folder.path()),
            Err(RecordStoreError::Format(2))
        ));
    }
}
