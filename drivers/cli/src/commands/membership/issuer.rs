//! The key of a realm or an organisation, and the lists of what it has issued.

use std::path::{Path, PathBuf};

use tidings::crypto::SecretKey;
use tidings::grant::Grant;
use tidings::record::{Record, RecordDraft, RecordKey, Subject, key_id};
use tidings::{KeyId, RealmId, WallMs};

use super::issued::{Issued, Listed};
use super::list::{Contents, List, Owner, Stamp, unusable};
use crate::files::keyfile;
use crate::terminal::exit::Failure;
use crate::terminal::format;

/// How long an expired grant stays listed.
const EXPIRED_GRANT_MS: i64 = 30 * 86_400_000;

#[derive(Debug)]
pub(crate) struct Issuer {
    pub(super) key: SecretKey,
    pub(super) key_file: PathBuf,
    owner: Owner,
    realm: RealmId,
    /// `KEY.records`.
    pub(super) records: List,
    /// `KEY.terms`, which only a realm's key may have. Releases without terms leave it alone.
    pub(super) terms: List,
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
        let owner = Owner {
            key: key_id(&key),
            realm_name,
            org,
        };
        let records = List::new(list, &owner);
        records.create(&[])?;
        Ok(Self::new(key, file, records, owner))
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
        let key = keyfile::load(file)?;
        let (records, owner) = List::open(list, key_id(&key))?;
        Ok(Self::new(key, file, records, owner))
    }

    fn new(key: SecretKey, file: &Path, records: List, owner: Owner) -> Self {
        Self {
            key,
            key_file: file.to_owned(),
            realm: RealmId::of_name(&owner.realm_name),
            records,
            terms: List::new(file.with_added_extension("terms"), &owner),
            owner,
        }
    }

    pub(crate) fn open_realm(file: &Path) -> Result<Self, Failure> {
        let issuer = Self::open(file)?;
        match issuer.org() {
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
        match issuer.owner.org.clone() {
            Some(org) => Ok((issuer, org)),
            None => Err(unusable(
                file,
                "it is a realm's key. name the organisation's key, or use tidings realm",
            )),
        }
    }

    /// `None` for a realm's key.
    pub(super) fn org(&self) -> Option<&str> {
        self.owner.org.as_deref()
    }

    /// Whether this key issues terms. The file is the switch.
    pub(super) fn has_terms(&self) -> bool {
        self.org().is_none() && self.terms.exists()
    }

    pub(crate) fn realm(&self) -> RealmId {
        self.realm
    }

    /// The realm and the id of this key.
    pub(crate) fn trust(&self) -> (RealmId, KeyId) {
        (self.realm, self.owner.key)
    }

    /// `REALM=KEYID` or `org:NAME=KEYID`.
    pub(crate) fn public_name(&self) -> String {
        let key = self.owner.key;
        match self.org() {
            Some(org) => format!("org:{org}={key}"),
            None => format!("{}={key}", self.owner.realm_name),
        }
    }

    pub(crate) fn has_signed(&self, record: &Record) -> bool {
        (record.realm(), record.signer()) == self.trust()
    }

    /// The key of this issuer's records about a subject.
    pub(super) fn key_of(&self, subject: &Subject) -> RecordKey {
        subject.key(self.realm, self.owner.key)
    }

    pub(super) fn sign(&self, draft: &RecordDraft) -> Result<Record, Failure> {
        draft
            .sign(&self.key)
            .map_err(|error| Failure::usage(format!("cannot sign the record: {error}")))
    }

    /// Reads all records, apart from terms.
    pub(crate) fn issued(&self) -> Result<Listed, Failure> {
        self.records.read(Contents::all)
    }

    /// A value that changes with the lists of the records and of the terms.
    pub(crate) fn stamps(&self) -> [Option<Stamp>; 2] {
        [self.records.stamp(), self.terms.stamp()]
    }

    /// The latest record about a subject.
    pub(crate) fn listed(&self, subject: &Subject) -> Result<Option<Issued>, Failure> {
        let about = |list: &Contents| list.about(std::slice::from_ref(subject));
        Ok(self.records.read(about)?.into_values().next())
    }

    pub(crate) fn tombstones(&self) -> Result<Vec<Record>, Failure> {
        let records = self.issued()?.into_values().map(|issued| issued.record);
        Ok(records.filter(Record::is_tombstone).collect())
    }

    /// Adds the records that supersede the listed ones, and drops those that no station retains.
    /// Tombstones stay, because the clock may be wrong.
    pub(super) fn remember(&self, changes: &[Issued]) -> Result<(), Failure> {
        let now = WallMs::new(format::now());
        let has_ended = |record: &Record, renew: bool| {
            !renew && !record.is_tombstone() && record.retain_until() <= now
        };
        self.records
            .update(|list| Ok(list.add(changes)? | list.prune(has_ended)?))
    }

    pub(crate) fn grants(&self) -> Result<Vec<Vec<u8>>, Failure> {
        self.records.read(|list| Ok(list.grants()))
    }

    /// Lists a grant in place of earlier ones for its node and scope. Drops those long expired.
    pub(super) fn remember_grant(&self, bytes: &[u8]) -> Result<(), Failure> {
        let new = Grant::decode_unverified(bytes);
        let new = new.map_err(|error| Failure::usage(format!("cannot list the grant: {error}")))?;
        self.records.update(|list| {
            let mut grants = list.grants();
            grants.retain(|old| {
                Grant::decode_unverified(old).is_ok_and(|old| {
                    (old.audience, old.capability) != (new.audience, new.capability)
                        && new.not_before.since(old.expires_at) < EXPIRED_GRANT_MS
                })
            });
            grants.push(bytes.to_vec());
            list.set_grants(&grants);
            Ok(true)
        })
    }
}
