//! Parses, searches and changes in memory the contents of a *list*, the file in which a signing key
//! keeps its membership records and *grants* (permissions to fetch encryption keys) for renewal.
//!
//! A list can be long, so each record is verified only when it is first needed.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use memchr::memmem::Finder;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use tidings::crypto::Profile;
use tidings::internal::issuer::{Issued, Listed, merge};
use tidings::record::{Record, Subject};
use tidings::wire::cbor::Writer;
use tidings::{KeyId, NodeId, RealmId, WallMs};

use crate::terminal::exit::Failure;
use crate::terminal::format;

const FORMAT: u64 = 1;
/// Up to this many subjects are searched for in the text. For more, every record is verified.
const MAX_SEARCHES: usize = 16;
/// How many further records a change verifies, to find those that have ended.
const SAMPLE: usize = 64;
/// What precedes a node's id in a record, in hex: the key `node`, and the head of 32 bytes.
const NODE_FIELD: &str = "646e6f64655820";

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
pub(crate) struct Owner {
    pub(crate) key: KeyId,
    pub(crate) realm_name: String,
    /// `None` for a realm's key.
    pub(crate) org: Option<String>,
}

#[derive(Debug)]
pub(crate) struct Contents {
    /// The file that errors name.
    path: PathBuf,
    signer: (KeyId, RealmId),
    file: ListFile,
    /// All records of `file`, once somebody has asked for them.
    all: OnceCell<Listed>,
}

impl Contents {
    pub(super) fn empty(path: PathBuf, owner: &Owner) -> Self {
        let file = ListFile {
            format: FORMAT,
            realm: owner.realm_name.clone(),
            org: owner.org.clone(),
            key: owner.key.to_string(),
            records: Vec::new(),
            grants: Vec::new(),
        };
        Self::new(path, owner.key, file)
    }

    /// Parses the list of `key`, which says what kind of key that is.
    pub(crate) fn parse(path: PathBuf, text: &str, key: KeyId) -> Result<(Self, Owner), Failure> {
        let file = parse(&path, text, key)?;
        let owner = Owner {
            key,
            realm_name: file.realm.clone(),
            org: file.org.clone(),
        };
        Ok((Self::new(path, key, file), owner))
    }

    fn new(path: PathBuf, key: KeyId, file: ListFile) -> Self {
        Self {
            path,
            signer: (key, RealmId::of_name(&file.realm)),
            file,
            all: OnceCell::new(),
        }
    }

    /// Parses a new text, and keeps what is known about the records that are still in it.
    pub(super) fn replace(&mut self, text: &str) -> Result<(), Failure> {
        let file = parse(&self.path, text, self.signer.0)?;
        let old = self.file.records.iter();
        let known = old.filter_map(|entry| Some((entry.record.get(), entry.verified.get()?)));
        let known = BTreeMap::from_iter(known);
        for entry in &file.records {
            if let Some(record) = known.get(entry.record.get()) {
                entry.verified.get_or_init(|| (*record).clone());
            }
        }
        (self.file, self.all) = (file, OnceCell::new());
        Ok(())
    }

    /// Takes over the key's records that have been verified elsewhere, keyed by their bytes.
    pub(crate) fn recognise(&self, verified: &BTreeMap<&[u8], &Record>) {
        for entry in &self.file.records {
            if let Some(record) = entry.bytes().and_then(|it| verified.get(&it[..]).copied()) {
                entry.verified.get_or_init(|| record.clone());
            }
        }
    }

    pub(super) fn set_records(&mut self, records: &[Issued]) {
        self.all.take();
        self.file.records = records.iter().map(Entry::of).collect();
    }

    pub(crate) fn text(&self) -> Result<String, Failure> {
        let text = serde_json::to_string_pretty(&self.file);
        Ok(text.map_err(|error| unusable(&self.path, error))? + "\n")
    }

    /// Returns every record.
    pub(crate) fn all(&self) -> Result<&Listed, Failure> {
        if let Some(all) = self.all.get() {
            return Ok(all);
        }
        let mut all = Listed::new();
        for index in 0..self.file.records.len() {
            merge(&mut all, self.issued(index)?);
        }
        Ok(self.all.get_or_init(|| all))
    }

    /// Returns the records about these subjects.
    pub(crate) fn about(&self, subjects: &[Subject]) -> Result<Listed, Failure> {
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

    /// Returns the records about the `wanted` nodes, without verifying those about others.
    pub(crate) fn about_nodes(&self, wanted: impl Fn(NodeId) -> bool) -> Result<Listed, Failure> {
        let (field, mut found) = (Finder::new(NODE_FIELD), Listed::new());
        for (index, entry) in self.file.records.iter().enumerate() {
            let hex = entry.record.get();
            let start = field.find(hex.as_bytes()).map(|at| at + NODE_FIELD.len());
            let claimed = start.and_then(|at| hex.get(at..at + 64)?.parse::<NodeId>().ok());
            if claimed.is_none_or(&wanted) {
                let issued = self.issued(index)?;
                let subject = issued.record.statement().subject();
                if subject.node().is_some_and(&wanted) {
                    merge(&mut found, issued);
                }
            }
        }
        Ok(found)
    }

    /// Returns the tombstones, without verifying the other records.
    pub(crate) fn tombstones(&self) -> Result<Vec<Record>, Failure> {
        let mut found = self.containing(b"tombstone")?;
        found.retain(Record::is_tombstone);
        Ok(found)
    }

    /// Returns the terms that have this name.
    pub(crate) fn named(&self, name: &str) -> Result<Vec<Record>, Failure> {
        // A short name alone would also occur in many keys and signatures.
        let mut text = Vec::new();
        Writer::new(&mut text).text("name").text(name);
        let mut found = self.containing(&text)?;
        found.retain(|record| {
            record
                .term()
                .is_some_and(|term| term.name.as_deref() == Some(name))
        });
        Ok(found)
    }

    /// Adds the records that supersede the listed ones. Returns whether there are any.
    pub(crate) fn add(&mut self, changes: &[Issued]) -> Result<bool, Failure> {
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
    pub(crate) fn prune(&mut self, has_ended: impl Fn(&Issued) -> bool) -> Result<bool, Failure> {
        self.verify_sample()?;
        let before = self.file.records.len();
        self.file.records.retain(|entry| {
            let record = entry.verified.get();
            !record.is_some_and(|record| has_ended(&entry.issued(record)))
        });
        let has_changed = self.file.records.len() < before;
        if has_changed {
            self.all.take();
        }
        Ok(has_changed)
    }

    /// The listed grants. They only inform, so a damaged one must not block a revocation.
    pub(crate) fn grants(&self) -> Vec<Vec<u8>> {
        let decode = |hex| base16ct::mixed::decode_vec(hex).ok();
        self.file.grants.iter().filter_map(decode).collect()
    }

    pub(crate) fn set_grants(&mut self, grants: &[Vec<u8>]) {
        let encode = |grant: &Vec<u8>| base16ct::lower::encode_string(grant);
        self.file.grants = grants.iter().map(encode).collect();
    }

    /// Returns the records whose encoding may contain these bytes.
    fn containing(&self, bytes: &[u8]) -> Result<Vec<Record>, Failure> {
        let (search, entries) = (Search::new(bytes), self.file.records.iter().enumerate());
        let matching = entries.filter(|(_, entry)| search.matches(entry));
        matching
            .map(|(index, _)| Ok(self.issued(index)?.record))
            .collect()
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

    pub(super) fn verify_sample(&self) -> Result<(), Failure> {
        let all = self.file.records.len();
        let first = format::now() as usize % all.max(1);
        (first..first + SAMPLE.min(all)).try_for_each(|at| self.issued(at % all).map(drop))
    }

    /// A list must hold only its key's records, because a renewal signs them again.
    fn issued(&self, index: usize) -> Result<Issued, Failure> {
        let entry = &self.file.records[index];
        let verify = || {
            let record = Record::verify(Profile::ED25519, &entry.bytes()?).ok()?;
            let is_own = (record.signer(), record.realm()) == self.signer;
            is_own.then(|| entry.verified.get_or_init(|| record))
        };
        let Some(record) = entry.verified.get().or_else(verify) else {
            let number = index + 1;
            let why = format!("record {number} is not from this key and realm. restore the file");
            return Err(unusable(&self.path, why));
        };
        Ok(entry.issued(record))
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

    fn bytes(&self) -> Option<Vec<u8>> {
        base16ct::mixed::decode_vec(self.record.get().trim_matches('"')).ok()
    }

    /// Adds the entry's notes to its verified record.
    fn issued(&self, record: &Record) -> Issued {
        let mut issued = Issued::new(record.clone(), self.renew);
        issued.latest = self.latest.map_or(issued.latest, WallMs::new);
        issued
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

pub(crate) fn unusable(file: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("cannot use {}: {why}", file.display()))
}
