//! A file with the latest records that one key has signed: `KEY.records` or `KEY.terms`.
//!
//! The file is JSON, and holds no secret. Every change merges into it under a lock, so an operator
//! can admit and revoke while a renewal runs.
//!
//! A list may have tens of thousands of records. A process therefore parses the file only when it
//! has changed, and verifies a record once, when it first needs it.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use memchr::memmem::Finder;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use tidings::crypto::Profile;
use tidings::record::{Record, RecordKey, Subject};
use tidings::wire::cbor::Writer;
use tidings::{KeyId, RealmId, WallMs};
use tidings_common::{StateFile, StateFileError};

use crate::files::textfile;
use crate::terminal::exit::Failure;
use crate::terminal::format;

const FORMAT: u64 = 1;
const MAX_BYTES: u64 = 256 << 20;
/// An older record is not renewed.
const MAX_AGE_MS: i64 = 30 * 86_400_000;
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
/// Up to this many subjects are searched for in the text. For more, every record is verified.
const MAX_SEARCHES: usize = 16;
/// How many further records a change verifies, to find those that have ended.
const SAMPLE: usize = 64;

/// The latest record about one subject.
#[derive(Clone, Debug)]
pub(crate) struct Issued {
    pub(crate) record: Record,
    /// Whether `tidings record renew` extends it.
    pub(crate) renew: bool,
    /// The latest date of any record about the subject. A clock that is behind cannot lower it.
    latest: WallMs,
}

impl Issued {
    pub(super) fn new(record: Record, renew: bool) -> Self {
        let latest = record.issued_at();
        Self {
            record,
            renew,
            latest,
        }
    }

    /// Whether this takes the place of `old` in a list. One that is adopted from a station may turn
    /// out to be renewable.
    pub(super) fn replaces(&self, old: &Self) -> bool {
        self.record.supersedes(&old.record) || self.record == old.record && self.renew && !old.renew
    }

    /// Whether this is renewable, and `other` is its renewal by another host.
    pub(super) fn is_renewed_by(&self, other: &Record) -> bool {
        let at = self.record.issued_at();
        self.renew && other.renewal(at) == self.record.renewal(at)
    }

    /// Whether this is not renewable here, but has the full life of a renewable record.
    pub(crate) fn may_be_renewed_elsewhere(&self) -> bool {
        let full = self.record.renewal(self.record.issued_at());
        !self.renew && !self.record.is_tombstone() && full.expires_at == self.record.expires_at()
    }

    /// Whether the record must be issued again, because the stations may have forgotten a tombstone
    /// for it.
    pub(crate) fn is_too_old(&self) -> bool {
        let age = WallMs::new(format::now()).since(self.latest);
        self.renew && !self.record.is_tombstone() && age >= MAX_AGE_MS
    }
}

/// Records by their key.
pub(crate) type Listed = BTreeMap<RecordKey, Issued>;

#[derive(Debug, Deserialize, Serialize)]
struct ListFile {
    format: u64,
    realm: String,
    org: Option<String>,
    /// The id of the key that the list belongs to.
    key: String,
    records: Vec<Entry>,
    /// Signed grants in hex. Release 0.1.1 ignores this field, and drops it when it writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    grants: Vec<String>,
}

#[derive(Debug, Deserialize, Serialize)]
struct Entry {
    renew: bool,
    /// The signed object in hex. It stays JSON text, which is much faster to read and to write.
    record: Box<RawValue>,
    /// See `Issued::latest`. It is absent unless it differs from the record's date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    latest: Option<u64>,
    #[serde(skip)]
    verified: OnceCell<Record>,
}

/// The key that a list belongs to.
#[derive(Clone, Debug)]
pub(super) struct Owner {
    pub(super) key: KeyId,
    pub(super) realm_name: String,
    /// `None` for a realm's key.
    pub(super) org: Option<String>,
}

/// The length of a file and the time of its last change.
type Stamp = (u64, Duration);

/// What the file held when it was last read or written.
#[derive(Debug)]
pub(super) struct Contents {
    path: PathBuf,
    signer: (KeyId, RealmId),
    file: ListFile,
    /// The text of `file`, and the stamp that it had. `None` if the two may differ.
    source: Option<(String, Option<Stamp>)>,
    /// All records of `file`, once somebody has asked for them.
    all: OnceCell<Listed>,
}

#[derive(Debug)]
pub(super) struct List(Mutex<Contents>);

impl List {
    /// Names a list that may not exist yet.
    pub(super) fn new(path: PathBuf, owner: &Owner) -> Self {
        Self(Mutex::new(Contents {
            path,
            signer: (owner.key, RealmId::of_name(&owner.realm_name)),
            file: ListFile {
                format: FORMAT,
                realm: owner.realm_name.clone(),
                org: owner.org.clone(),
                key: owner.key.to_string(),
                records: Vec::new(),
                grants: Vec::new(),
            },
            source: None,
            all: OnceCell::new(),
        }))
    }

    /// Reads the list of `key`, which says what kind of key that is.
    pub(super) fn open(path: PathBuf, key: KeyId) -> Result<(Self, Owner), Failure> {
        let (stamp, text) = (stamp(&path), read_text(&path)?);
        let file = parse(&path, &text, key)?;
        let (realm_name, org) = (file.realm.clone(), file.org.clone());
        let contents = Contents {
            path,
            signer: (key, RealmId::of_name(&realm_name)),
            file,
            source: Some((text, stamp)),
            all: OnceCell::new(),
        };
        let owner = Owner {
            key,
            realm_name,
            org,
        };
        Ok((Self(Mutex::new(contents)), owner))
    }

    /// Whether the file exists. One that cannot be reached counts, so that its use fails.
    pub(super) fn exists(&self) -> bool {
        self.contents().path.try_exists().unwrap_or(true)
    }

    /// Writes the file with these records, unless it exists.
    pub(super) fn create(&self, records: &[Issued]) -> Result<(), Failure> {
        self.locked(|contents, file| {
            if contents.path.exists() {
                return Ok(());
            }
            contents.file.records = records.iter().map(Entry::of).collect();
            contents.write(file)
        })
    }

    /// Calls `read` with the current contents.
    pub(super) fn read<T>(
        &self,
        read: impl FnOnce(&Contents) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut contents = self.contents();
        let known = contents.source.as_ref().and_then(|(_, stamp)| *stamp);
        if known.is_none() || known != stamp(&contents.path) {
            contents.load()?;
        }
        read(&contents)
    }

    /// Calls `change` under the lock, and writes the file if that returns true.
    pub(super) fn update(
        &self,
        change: impl FnOnce(&mut Contents) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        self.locked(|contents, file| {
            contents.confirm()?;
            let source = contents.source.take();
            if change(contents)? {
                return contents.write(file);
            }
            contents.source = source;
            Ok(())
        })
    }

    /// Fails if the file is invalid, or cannot be written.
    pub(super) fn check(&self) -> Result<(), Failure> {
        self.locked(|contents, file| {
            contents.confirm()?;
            contents.verify_sample()?;
            file.check()
                .map_err(|error| unusable(&contents.path, error))
        })
    }

    fn locked(
        &self,
        work: impl FnOnce(&mut Contents, &StateFile) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut contents = self.contents();
        let failed = |error: StateFileError| unusable(&contents.path, error);
        let file = StateFile::new(&contents.path).map_err(failed)?;
        let _lock = file.lock(LOCK_TIMEOUT).map_err(failed)?;
        work(&mut contents, &file)
    }

    fn contents(&self) -> MutexGuard<'_, Contents> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Contents {
    /// Returns every record.
    pub(super) fn all(&self) -> Result<Listed, Failure> {
        if let Some(all) = self.all.get() {
            return Ok(all.clone());
        }
        let mut all = Listed::new();
        for index in 0..self.file.records.len() {
            merge(&mut all, self.issued(index)?);
        }
        Ok(self.all.get_or_init(|| all).clone())
    }

    /// Returns the records about these subjects.
    pub(super) fn about(&self, subjects: &[Subject]) -> Result<Listed, Failure> {
        if let Some(all) = self.all.get() {
            let keys = subjects
                .iter()
                .map(|of| of.key(self.signer.1, self.signer.0));
            return Ok(keys
                .filter_map(|key| Some((key, all.get(&key)?.clone())))
                .collect());
        }
        let mut found = Listed::new();
        for (_, issued) in self.find(subjects)? {
            merge(&mut found, issued);
        }
        Ok(found)
    }

    /// Returns the terms that have this name.
    pub(super) fn named(&self, name: &str) -> Result<Vec<Record>, Failure> {
        // A short name alone would also occur in many keys and signatures.
        let mut text = Vec::new();
        Writer::new(&mut text).text("name").text(name);
        let search = Search::new(&text);
        let mut found = Vec::new();
        for (index, entry) in self.file.records.iter().enumerate() {
            if search.matches(entry) {
                found.push(self.issued(index)?.record);
            }
        }
        found.retain(|record| {
            record
                .term()
                .is_some_and(|term| term.name.as_deref() == Some(name))
        });
        Ok(found)
    }

    /// Adds the records that supersede the listed ones. Returns whether there are any.
    pub(super) fn add(&mut self, changes: &[Issued]) -> Result<bool, Failure> {
        let subjects = changes.iter().map(|new| new.record.statement().subject());
        let (mut replaced, mut merged) = (BTreeSet::new(), Listed::new());
        for (index, issued) in self.find(&Vec::from_iter(subjects))? {
            replaced.insert(index);
            merge(&mut merged, issued);
        }
        let mut has_changed = false;
        for change in changes {
            has_changed |= merge(&mut merged, change.clone());
        }
        if has_changed {
            self.all.take();
            let mut indices = 0..;
            let stays = |_: &Entry| indices.next().is_some_and(|at| !replaced.contains(&at));
            self.file.records.retain(stays);
            self.file.records.extend(merged.values().map(Entry::of));
        }
        Ok(has_changed)
    }

    /// Removes records that have ended. Returns whether there were any.
    ///
    /// It looks at the records that are already verified, and at a sample of the others. Each
    /// change thus removes more than it adds, once a part of the list has ended.
    pub(super) fn prune(
        &mut self,
        has_ended: impl Fn(&Record, bool) -> bool,
    ) -> Result<bool, Failure> {
        self.verify_sample()?;
        let before = self.file.records.len();
        self.file.records.retain(|entry| {
            let record = entry.verified.get();
            !record.is_some_and(|record| has_ended(record, entry.renew))
        });
        let has_changed = self.file.records.len() < before;
        if has_changed {
            self.all.take();
        }
        Ok(has_changed)
    }

    /// The listed grants. They only inform, so a damaged one must not block a revocation.
    pub(super) fn grants(&self) -> Vec<Vec<u8>> {
        let decode = |hex| base16ct::mixed::decode_vec(hex).ok();
        self.file.grants.iter().filter_map(decode).collect()
    }

    pub(super) fn set_grants(&mut self, grants: &[Vec<u8>]) {
        let encode = |grant: &Vec<u8>| base16ct::lower::encode_string(grant);
        self.file.grants = grants.iter().map(encode).collect();
    }

    /// Returns the entries about these subjects, with their indices.
    fn find(&self, subjects: &[Subject]) -> Result<Vec<(usize, Issued)>, Failure> {
        let (signer, realm) = self.signer;
        let keys = BTreeSet::from_iter(subjects.iter().map(|of| of.key(realm, signer)));
        let searches = (subjects.len() <= MAX_SEARCHES)
            .then(|| Vec::from_iter(subjects.iter().map(Search::for_subject)));
        let mut found = Vec::new();
        for (index, entry) in self.file.records.iter().enumerate() {
            let may_match = match (entry.verified.get(), &searches) {
                (Some(record), _) => keys.contains(&record.key()),
                (None, Some(all)) => all.iter().any(|search| search.matches(entry)),
                (None, None) => true,
            };
            if may_match {
                let issued = Some(self.issued(index)?);
                let wanted = issued.filter(|issued| keys.contains(&issued.record.key()));
                found.extend(wanted.map(|issued| (index, issued)));
            }
        }
        Ok(found)
    }

    fn verify_sample(&self) -> Result<(), Failure> {
        let all = self.file.records.len();
        let first = format::now() as usize % all.max(1);
        (first..first + SAMPLE.min(all)).try_for_each(|at| self.issued(at % all).map(drop))
    }

    /// A list must hold only its key's records, because a renewal signs them again.
    fn issued(&self, index: usize) -> Result<Issued, Failure> {
        let entry = &self.file.records[index];
        let verify = || {
            let bytes = base16ct::mixed::decode_vec(entry.record.get().trim_matches('"')).ok()?;
            let record = Record::verify(Profile::ED25519, &bytes).ok()?;
            let is_own = (record.signer(), record.realm()) == self.signer;
            is_own.then(|| entry.verified.get_or_init(|| record))
        };
        let Some(record) = entry.verified.get().or_else(verify) else {
            let number = index + 1;
            let why = format!("record {number} is not from this key and realm. restore the file");
            return Err(unusable(&self.path, why));
        };
        let mut issued = Issued::new(record.clone(), entry.renew);
        issued.latest = entry.latest.map_or(issued.latest, WallMs::new);
        Ok(issued)
    }

    /// Reads the file unless it has the known text. Two quick changes can have one stamp.
    fn confirm(&mut self) -> Result<(), Failure> {
        let is_known = |(text, known): &(String, _)| {
            *known == stamp(&self.path)
                && fs::read(&self.path).is_ok_and(|now| now == text.as_bytes())
        };
        match self.source.as_ref().is_some_and(is_known) {
            true => Ok(()),
            false => self.load(),
        }
    }

    /// Reads the file, and keeps what is known about the records that are still in it.
    fn load(&mut self) -> Result<(), Failure> {
        let (stamp, text) = (stamp(&self.path), read_text(&self.path)?);
        if self.source.as_ref().is_none_or(|(known, _)| *known != text) {
            let file = parse(&self.path, &text, self.signer.0)?;
            let old = self.file.records.iter();
            let known = old.filter_map(|entry| Some((entry.record.get(), entry.verified.get()?)));
            let known = BTreeMap::from_iter(known);
            for entry in &file.records {
                if let Some(record) = known.get(entry.record.get()) {
                    entry.verified.get_or_init(|| (*record).clone());
                }
            }
            (self.file, self.all) = (file, OnceCell::new());
        }
        self.source = Some((text, stamp));
        Ok(())
    }

    fn write(&mut self, file: &StateFile) -> Result<(), Failure> {
        self.all.take();
        let text = serde_json::to_string_pretty(&self.file);
        let text = text.map_err(|error| unusable(&self.path, error))? + "\n";
        let written = file.replace(text.as_bytes());
        written.map_err(|error| unusable(&self.path, error))?;
        self.source = Some((text, stamp(&self.path)));
        Ok(())
    }
}

impl Entry {
    fn of(issued: &Issued) -> Self {
        let hex = base16ct::lower::encode_string(issued.record.as_bytes());
        Self {
            renew: issued.renew,
            record: to_raw_value(&hex).expect("a text is JSON"),
            latest: (issued.latest > issued.record.issued_at()).then(|| issued.latest.as_millis()),
            verified: issued.record.clone().into(),
        }
    }
}

/// Finds the entries whose record may contain some bytes, without decoding them.
struct Search([Finder<'static>; 2]);

impl Search {
    fn new(bytes: &[u8]) -> Self {
        let cases = [
            base16ct::lower::encode_string,
            base16ct::upper::encode_string,
        ];
        Self(cases.map(|encode| Finder::new(&encode(bytes)).into_owned()))
    }

    fn for_subject(subject: &Subject) -> Self {
        match subject.node() {
            Some(node) => Self::new(node.as_bytes()),
            None => Self::new(subject.org().unwrap_or_default().as_bytes()),
        }
    }

    fn matches(&self, entry: &Entry) -> bool {
        let text = entry.record.get().as_bytes();
        self.0.iter().any(|finder| finder.find(text).is_some())
    }
}

/// Returns whether `new` is now the listed record about its subject.
fn merge(all: &mut Listed, mut new: Issued) -> bool {
    let key = new.record.key();
    let old = all.get(&key);
    let is_newer = old.is_none_or(|old| new.replaces(old));
    if is_newer {
        new.latest = old.map_or(new.latest, |old| old.latest.max(new.latest));
        all.insert(key, new);
    }
    is_newer
}

fn stamp(path: &Path) -> Option<Stamp> {
    let file = fs::metadata(path).ok()?;
    Some((
        file.len(),
        file.modified().ok()?.duration_since(UNIX_EPOCH).ok()?,
    ))
}

fn read_text(path: &Path) -> Result<String, Failure> {
    let text = textfile::read(path, MAX_BYTES);
    let mut text = text.map_err(|error| unusable(path, textfile::describe(&error)))?;
    // It holds no secret, so it need not be wiped.
    Ok(std::mem::take(&mut *text))
}

fn parse(path: &Path, text: &str, key: KeyId) -> Result<ListFile, Failure> {
    let why = match serde_json::from_str::<ListFile>(text) {
        Ok(file) if file.format != FORMAT => "its format is unknown. use a newer release".into(),
        Ok(file) if file.key != key.to_string() => {
            "it belongs to another key. restore the matching pair".into()
        }
        Ok(file) => return Ok(file),
        Err(error) => format!("{error}. restore the file"),
    };
    Err(unusable(path, why))
}

pub(super) fn unusable(file: &Path, why: impl Display) -> Failure {
    Failure::usage(format!("cannot use {}: {why}", file.display()))
}
