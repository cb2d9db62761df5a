//! Reads and updates a *list*, the file with the latest membership records that one key has signed:
//! `KEY.records` or `KEY.terms`. The signer needs it to renew those records before they expire.
//!
//! The file is JSON, and holds no secret. Every change merges into it under a lock, so an operator
//! can admit and revoke while a renewal runs.
//!
//! A list may have tens of thousands of records. A process therefore parses the file only when it
//! has changed, and verifies a record once, when it first needs it.

pub(crate) mod contents;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use tidings::KeyId;
use tidings::internal::issuer::{self as rules, Issued, Listed};
use tidings::record::{Record, Subject};
use tidings_store::{StateFile, StateFileError};

pub(super) use self::contents::{Contents, Owner, unusable};
use crate::files::textfile;
use crate::terminal::exit::Failure;

/// The longest file, which has room for about a million records.
const MAX_BYTES: u64 = 1 << 30;
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);

/// The length of a file and the time of its last change.
pub(super) type Stamp = (u64, Duration);

#[derive(Debug)]
pub(crate) struct List {
    path: PathBuf,
    known: Mutex<Known>,
}

/// What the file held when it was last read or written.
#[derive(Debug)]
struct Known {
    contents: Contents,
    /// The text of `contents`, and the stamp that it had. `None` if the two may differ.
    source: Option<(String, Option<Stamp>)>,
    /// Whether `contents` stand for the file until it exists.
    is_unwritten: bool,
}

impl List {
    /// Names a list that may not exist yet.
    pub(super) fn new(path: PathBuf, owner: &Owner) -> Self {
        let (contents, source) = (Contents::empty(path.clone(), owner), None);
        let known = Mutex::new(Known {
            contents,
            source,
            is_unwritten: false,
        });
        Self { path, known }
    }

    /// Reads the list of `key`, which says what kind of key that is.
    pub(super) fn open(path: PathBuf, key: KeyId) -> Result<(Self, Owner), Failure> {
        let (stamp, text) = (stamp(&path), read_text(&path)?);
        let (contents, owner) = Contents::parse(path.clone(), &text, key)?;
        let source = Some((text, stamp));
        let known = Mutex::new(Known {
            contents,
            source,
            is_unwritten: false,
        });
        Ok((Self { path, known }, owner))
    }

    /// Whether the file exists. One that cannot be reached counts, so that its use fails.
    pub(super) fn exists(&self) -> bool {
        self.path.try_exists().unwrap_or(true)
    }

    /// The file's present stamp, if it exists.
    pub(super) fn stamp(&self) -> Option<Stamp> {
        stamp(&self.path)
    }

    /// Writes the file with these records, unless it exists.
    pub(super) fn create(&self, records: &[Issued]) -> Result<(), Failure> {
        self.locked(|known, file| {
            if self.path.exists() {
                return Ok(());
            }
            known.contents.set_records(records);
            self.write(known, file)
        })
    }

    /// Lets these records stand for the file until it exists. The first change then writes them.
    pub(super) fn assume(&self, records: &[Issued]) {
        let mut known = self.known();
        known.contents.set_records(records);
        (known.source, known.is_unwritten) = (None, true);
    }

    /// Calls `read` with the current contents.
    pub(super) fn read<T>(
        &self,
        read: impl FnOnce(&Contents) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut known = self.known();
        let last = known.source.as_ref().and_then(|(_, stamp)| *stamp);
        if last.is_none() || last != self.stamp() {
            self.load(&mut known)?;
        }
        read(&known.contents)
    }

    /// Calls `change` under the lock, and writes the file if that returns true.
    pub(super) fn update(
        &self,
        change: impl FnOnce(&mut Contents) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        self.locked(|known, file| {
            self.confirm(known)?;
            let source = known.source.take();
            if change(&mut known.contents)? {
                return self.write(known, file);
            }
            known.source = source;
            Ok(())
        })
    }

    fn locked(
        &self,
        work: impl FnOnce(&mut Known, &StateFile) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut known = self.known();
        let failed = |error: StateFileError| unusable(&self.path, error);
        let file = StateFile::new(&self.path).map_err(failed)?;
        let _lock = file.lock(LOCK_TIMEOUT).map_err(failed)?;
        work(&mut known, &file)
    }

    /// Reads the file unless it has the known text. Two quick changes can have one stamp.
    fn confirm(&self, known: &mut Known) -> Result<(), Failure> {
        let is_known = |(text, stamp): &(String, _)| {
            *stamp == self.stamp() && fs::read(&self.path).is_ok_and(|now| now == text.as_bytes())
        };
        match known.source.as_ref().is_some_and(is_known) {
            true => Ok(()),
            false => self.load(known),
        }
    }

    fn load(&self, known: &mut Known) -> Result<(), Failure> {
        if known.is_unwritten && !self.exists() {
            return Ok(());
        }
        let (stamp, text) = (self.stamp(), read_text(&self.path)?);
        if known.source.as_ref().is_none_or(|(last, _)| *last != text) {
            known.contents.replace(&text)?;
        }
        known.source = Some((text, stamp));
        Ok(())
    }

    fn write(&self, known: &mut Known, file: &StateFile) -> Result<(), Failure> {
        let text = known.contents.text()?;
        if text.len() as u64 > MAX_BYTES {
            let why = "it would exceed 1 GiB. put further members into another realm";
            return Err(unusable(&self.path, why));
        }
        let written = file.replace(text.as_bytes());
        written.map_err(|error| unusable(&self.path, error))?;
        known.source = Some((text, self.stamp()));
        Ok(())
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl rules::List for List {
    type Error = Failure;

    fn select(&self, wanted: impl Fn(&Issued) -> bool) -> Result<Listed, Failure> {
        self.read(|list| {
            let selected = list.all()?.iter().filter(|(_, it)| wanted(it));
            Ok(selected.map(|(key, it)| (*key, it.clone())).collect())
        })
    }

    fn about(&self, subjects: &[Subject]) -> Result<Listed, Failure> {
        self.read(|list| list.about(subjects))
    }

    fn named(&self, names: &[&str]) -> Result<Vec<Record>, Failure> {
        self.read(|list| match names {
            // A search for one name verifies only the terms that have it.
            [name] => list.named(name),
            _ => {
                let named = list.all()?.values().filter(|it| it.has_name_among(names));
                Ok(named.map(|it| it.record.clone()).collect())
            }
        })
    }

    fn save(&self, changes: &[Issued], has_ended: impl Fn(&Issued) -> bool) -> Result<(), Failure> {
        self.update(|list| Ok(list.add(changes)? | list.prune(has_ended)?))
    }

    fn amend(
        &self,
        subjects: &[Subject],
        change: impl FnOnce(&Listed) -> Result<Vec<Issued>, Failure>,
    ) -> Result<(), Failure> {
        self.update(|list| list.add(&change(&list.about(subjects)?)?))
    }

    fn check(&self) -> Result<(), Failure> {
        self.locked(|known, file| {
            self.confirm(known)?;
            known.contents.verify_sample()?;
            file.check().map_err(|error| unusable(&self.path, error))
        })
    }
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
