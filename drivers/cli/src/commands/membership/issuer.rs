//! The key of a realm or an organisation, and the list of what it has issued.
//!
//! The list is a JSON file named `KEY.records`. It holds no secret. Every change merges into it
//! under a lock, so an operator can admit and revoke while a renewal runs.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings::crypto::{Profile, SecretKey};
use tidings::grant::Grant;
use tidings::record::{Record, RecordDraft, RecordKey, Subject, key_id};
use tidings::{KeyId, RealmId, WallMs};
use tidings_common::{StateFile, StateFileError};

use crate::files::{keyfile, textfile};
use crate::terminal::exit::Failure;
use crate::terminal::format;

const FORMAT: u64 = 1;
const MAX_BYTES: u64 = 256 << 20;
/// How long an expired grant stays listed.
const EXPIRED_GRANT_MS: i64 = 30 * 86_400_000;
/// An older record is not renewed.
const MAX_AGE_MS: i64 = 30 * 86_400_000;
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Deserialize, Serialize)]
struct ListFile {
    format: u64,
    realm: String,
    org: Option<String>,
    /// The id of the key that the list belongs to.
    key: String,
    records: Vec<ListEntry>,
    /// Signed grants in hex. Release 0.1.1 ignores this field, and drops it when it writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    grants: Vec<String>,
}

#[derive(Deserialize, Serialize)]
struct ListEntry {
    renew: bool,
    /// The signed object in hex.
    record: String,
    /// See `Issued::latest`. It is absent unless it differs from the record's date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    latest: Option<u64>,
}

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

    /// Whether the record must be issued again, because the stations may have forgotten a tombstone
    /// for it.
    pub(crate) fn is_too_old(&self) -> bool {
        let age = WallMs::new(format::now()).since(self.latest);
        self.renew && !self.record.is_tombstone() && age >= MAX_AGE_MS
    }
}

#[derive(Debug)]
pub(crate) struct Issuer {
    pub(super) key: SecretKey,
    realm_name: String,
    /// `None` for a realm's key.
    pub(super) org: Option<String>,
    list: PathBuf,
}

impl Issuer {
    /// Creates an empty list, and the key unless it exists.
    pub(crate) fn create(
        file: &Path,
        realm_name: String,
        org: Option<String>,
    ) -> Result<Self, Failure> {
        let list = file.with_added_extension("records");
        if list.exists() {
            return Err(unusable(
                &list,
                "it exists, and is never overwritten. choose another key file",
            ));
        }
        let key = match file.exists() {
            true => keyfile::load(file)?,
            false => keyfile::create(file)?,
        };
        let issuer = Self {
            key,
            realm_name,
            org,
            list,
        };
        issuer.rewrite(|| Ok((Vec::new(), Vec::new())))?;
        Ok(issuer)
    }

    pub(crate) fn open(file: &Path) -> Result<Self, Failure> {
        let list = file.with_added_extension("records");
        if !list.exists() {
            let why = format!(
                "{} is missing. name a key from tidings realm create or tidings org create",
                list.display()
            );
            return Err(unusable(file, why));
        }
        let (key, contents) = (keyfile::load(file)?, read(&list)?);
        if contents.key != key_id(&key).to_string() {
            return Err(unusable(
                &list,
                "it belongs to another key. restore the matching pair",
            ));
        }
        Ok(Self {
            key,
            realm_name: contents.realm,
            org: contents.org,
            list,
        })
    }

    pub(crate) fn open_realm(file: &Path) -> Result<Self, Failure> {
        let issuer = Self::open(file)?;
        match issuer.org {
            None => Ok(issuer),
            Some(_) => Err(unusable(
                file,
                "it is an organisation's key. name the realm's key, or use tidings org",
            )),
        }
    }

    /// Also returns the organisation's name.
    pub(crate) fn open_org(file: &Path) -> Result<(Self, String), Failure> {
        let issuer = Self::open(file)?;
        match issuer.org.clone() {
            Some(org) => Ok((issuer, org)),
            None => Err(unusable(
                file,
                "it is a realm's key. name the organisation's key, or use tidings realm",
            )),
        }
    }

    pub(crate) fn realm(&self) -> RealmId {
        RealmId::of_name(&self.realm_name)
    }

    /// The realm and the id of this key.
    pub(crate) fn trust(&self) -> (RealmId, KeyId) {
        (self.realm(), key_id(&self.key))
    }

    /// `REALM=KEYID` or `org:NAME=KEYID`.
    pub(crate) fn public_name(&self) -> String {
        let key = key_id(&self.key);
        match &self.org {
            Some(org) => format!("org:{org}={key}"),
            None => format!("{}={key}", self.realm_name),
        }
    }

    pub(super) fn sign(&self, draft: &RecordDraft) -> Result<Record, Failure> {
        draft
            .sign(&self.key)
            .map_err(|error| Failure::usage(format!("cannot sign the record: {error}")))
    }

    /// Reads the list. It must hold only this key's records, because a renewal signs them again.
    pub(crate) fn issued(&self) -> Result<BTreeMap<RecordKey, Issued>, Failure> {
        let own = (key_id(&self.key), self.realm());
        let mut all = BTreeMap::new();
        for (entry, number) in read(&self.list)?.records.into_iter().zip(1..) {
            let bytes = base16ct::mixed::decode_vec(entry.record).unwrap_or_default();
            let record = Record::verify(Profile::ED25519, &bytes).ok();
            let Some(record) = record.filter(|record| (record.signer(), record.realm()) == own)
            else {
                let why =
                    format!("record {number} is not from this key and realm. restore the file");
                return Err(unusable(&self.list, why));
            };
            let mut issued = Issued::new(record, entry.renew);
            issued.latest = entry.latest.map_or(issued.latest, WallMs::new);
            merge(&mut all, issued);
        }
        Ok(all)
    }

    /// The latest record about a subject.
    pub(crate) fn listed(&self, subject: &Subject) -> Result<Option<Issued>, Failure> {
        let key = subject.key(self.realm(), key_id(&self.key));
        Ok(self.issued()?.remove(&key))
    }

    pub(crate) fn tombstones(&self) -> Result<Vec<Record>, Failure> {
        let records = self.issued()?.into_values().map(|issued| issued.record);
        Ok(records.filter(Record::is_tombstone).collect())
    }

    /// Adds the records that supersede the listed ones, and drops those that no station retains.
    /// Tombstones stay, because the clock may be wrong.
    pub(super) fn remember(&self, changes: &[Issued]) -> Result<(), Failure> {
        self.rewrite(|| {
            let (mut all, now) = (self.issued()?, WallMs::new(format::now()));
            for change in changes {
                merge(&mut all, change.clone());
            }
            all.retain(|_, Issued { record, renew, .. }| {
                *renew || record.is_tombstone() || now < record.retain_until()
            });
            Ok((all.into_values().collect(), self.grants()?))
        })
    }

    /// Reads the listed grants. They only inform, so a damaged one must not block a revocation.
    pub(crate) fn grants(&self) -> Result<Vec<Vec<u8>>, Failure> {
        let listed = read(&self.list)?.grants.into_iter();
        Ok(listed
            .filter_map(|hex| base16ct::mixed::decode_vec(hex).ok())
            .collect())
    }

    /// Lists a grant in place of earlier ones for its node and scope. Drops those long expired.
    pub(super) fn remember_grant(&self, bytes: &[u8]) -> Result<(), Failure> {
        let new = Grant::decode_unverified(bytes).map_err(|error| unusable(&self.list, error))?;
        self.rewrite(|| {
            let mut grants = self.grants()?;
            grants.retain(|old| {
                Grant::decode_unverified(old).is_ok_and(|old| {
                    (old.audience, old.capability) != (new.audience, new.capability)
                        && new.not_before.since(old.expires_at) < EXPIRED_GRANT_MS
                })
            });
            grants.push(bytes.to_vec());
            Ok((self.issued()?.into_values().collect(), grants))
        })
    }

    /// Replaces the list with the records and grants from `update`, which runs under the lock.
    fn rewrite(
        &self,
        update: impl FnOnce() -> Result<(Vec<Issued>, Vec<Vec<u8>>), Failure>,
    ) -> Result<(), Failure> {
        let failed = |error: StateFileError| unusable(&self.list, error);
        let file = StateFile::new(&self.list).map_err(failed)?;
        let _lock = file.lock(LOCK_TIMEOUT).map_err(failed)?;
        let entry = |issued: &Issued| ListEntry {
            renew: issued.renew,
            record: base16ct::lower::encode_string(issued.record.as_bytes()),
            latest: (issued.latest > issued.record.issued_at()).then(|| issued.latest.as_millis()),
        };
        let (records, grants) = update()?;
        let contents = ListFile {
            format: FORMAT,
            realm: self.realm_name.clone(),
            org: self.org.clone(),
            key: key_id(&self.key).to_string(),
            records: records.iter().map(entry).collect(),
            grants: grants
                .iter()
                .map(|grant| base16ct::lower::encode_string(grant))
                .collect(),
        };
        let text =
            serde_json::to_string_pretty(&contents).map_err(|error| unusable(&self.list, error))?;
        file.replace((text + "\n").as_bytes()).map_err(failed)
    }
}

fn merge(all: &mut BTreeMap<RecordKey, Issued>, mut new: Issued) {
    let key = new.record.key();
    let old = all.get(&key);
    if old.is_none_or(|old| new.record.supersedes(&old.record)) {
        new.latest = old.map_or(new.latest, |old| old.latest.max(new.latest));
        all.insert(key, new);
    }
}

fn read(list: &Path) -> Result<ListFile, Failure> {
    let text = textfile::read(list, MAX_BYTES)
        .map_err(|error| unusable(list, textfile::describe(&error)))?;
    match serde_json::from_str::<ListFile>(&text) {
        Ok(contents) if contents.format == FORMAT => Ok(contents),
        Ok(_) => Err(unusable(list, "its format is unknown. use a newer release")),
        Err(error) => Err(unusable(list, format!("{error}. restore the file"))),
    }
}

fn unusable(file: &Path, why: impl Display) -> Failure {
    Failure::usage(format!("cannot use {}: {why}", file.display()))
}
