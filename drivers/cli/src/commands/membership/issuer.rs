//! Opens an *issuer*: the key that signs the membership records of a realm or an organisation, with
//! the files of what it has signed.
//!
//! Membership records expire, so their signer must remember them in order to renew them. A *list*
//! is a file beside the key that holds them. `KEY.records` has the records and the *grants*
//! (permissions to fetch encryption keys), and `KEY.terms` has the *terms*, which say when each
//! node was a member. `Issuer` opens these files for the commands, and `rules` passes them to the
//! core, which decides what to sign.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings::crypto::SecretKey;
use tidings::grant::Grant;
use tidings::internal::issuer::{self as rules, Listed, Refusal};
use tidings::record::{Record, key_id};
use tidings::{KeyId, NodeId, RealmId};
use tidings_store::StateFile;

use super::list::{Contents, List, Owner, Stamp, unusable};
use super::now;
use crate::commands::up::folder::Folder;
use crate::files::keyfile;
use crate::terminal::exit::Failure;
use crate::terminal::stderr::log;
use crate::values::names::shown;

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
    /// `KEY.terms`. An organisation's key has no such file.
    pub(super) terms: List,
}

impl Issuer {
    /// Creates empty lists, and the key unless it exists.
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
        let issuer = Self::new(key, file, List::new(list, &owner), owner);
        // The list of records comes last, because it keeps the command from being repeated.
        if issuer.org().is_none() {
            issuer.terms.create(&[])?;
        }
        issuer.records.create(&[])?;
        Ok(issuer)
    }

    /// Opens the key, and gives a realm's key its file of terms if it lacks one.
    pub(crate) fn open(file: &Path) -> Result<Self, Failure> {
        let issuer = Self::load(file)?;
        // A failure must not block a revocation. A command that needs the terms fails later.
        if issuer.org().is_none()
            && !issuer.terms.exists()
            && let Err(failure) = issuer.begin_terms()
        {
            log(format_args!("warning: the terms are not saved: {failure}"));
        }
        Ok(issuer)
    }

    /// Opens the key for a command that must change no file. Missing terms read as none.
    pub(crate) fn open_to_read(file: &Path) -> Result<Self, Failure> {
        let issuer = Self::load(file)?;
        issuer.terms.assume(&[]);
        Ok(issuer)
    }

    /// Gives each present member a term, with its name if the key is in a folder of `up`.
    fn begin_terms(&self) -> Result<(), Failure> {
        let folder = Folder::new(self.key_file.with_file_name(""));
        let names = (folder.operator_file().exists()).then(|| folder.filed_names());
        let name = |node| names.as_ref()?.get(&node).cloned();
        let terms = self.rules().first_terms(now(), name)?;
        self.terms.assume(&terms);
        self.terms.create(&terms)?;
        // Root may run a command on the key of a service.
        let [records, file] = ["records", "terms"].map(|it| self.key_file.with_added_extension(it));
        StateFile::copy_owner(&records, &file).ok();
        log(format_args!(
            "created {} with the terms of the present members. if this key had that file before, restore it, or the terms of former members and stolen keys may lapse within 30 days",
            file.display()
        ));
        Ok(())
    }

    fn load(file: &Path) -> Result<Self, Failure> {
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

    pub(crate) fn realm(&self) -> RealmId {
        self.realm
    }

    pub(super) fn realm_name(&self) -> &str {
        &self.owner.realm_name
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

    /// The rules of membership, applied to this key and its lists.
    pub(crate) fn rules(&self) -> rules::Issuer<'_, List> {
        let terms = self.org().is_none().then_some(&self.terms);
        rules::Issuer::new(&self.key, self.realm, &self.records, terms)
    }

    /// Spares the lists from verifying these records again. A later use reports a damaged list.
    pub(crate) fn recognise(&self, verified: &[Record]) {
        let own = verified.iter().filter(|record| self.has_signed(record));
        let own = BTreeMap::from_iter(own.map(|record| (record.as_bytes(), record)));
        for list in [&self.records, &self.terms] {
            let recognise = |contents: &Contents| {
                contents.recognise(&own);
                Ok(())
            };
            list.read(recognise).ok();
        }
    }

    /// Reads all records, apart from terms.
    pub(crate) fn issued(&self) -> Result<Listed, Failure> {
        self.records.read(|list| list.all().cloned())
    }

    /// Reads the records about the `wanted` nodes, apart from terms.
    pub(crate) fn issued_to(&self, wanted: impl Fn(NodeId) -> bool) -> Result<Listed, Failure> {
        self.records.read(|list| list.about_nodes(wanted))
    }

    /// A value that changes with the lists of the records and of the terms.
    pub(crate) fn stamps(&self) -> [Option<Stamp>; 2] {
        [self.records.stamp(), self.terms.stamp()]
    }

    pub(crate) fn tombstones(&self) -> Result<Vec<Record>, Failure> {
        self.records.read(Contents::tombstones)
    }

    pub(crate) fn grants(&self) -> Result<Vec<Vec<u8>>, Failure> {
        self.records.read(|list| Ok(list.grants()))
    }

    /// Lists each grant in place of earlier ones for its node and scope. Drops those long expired.
    pub(super) fn remember_grants(&self, signed: &[Vec<u8>]) -> Result<(), Failure> {
        let (now, mut new) = (now(), BTreeMap::<_, Vec<_>>::new());
        for bytes in signed {
            let grant = Grant::decode_unverified(bytes)
                .map_err(|error| Failure::usage(format!("cannot list the grant: {error}")))?;
            new.entry(grant.audience)
                .or_default()
                .push(grant.capability);
        }
        self.records.update(|list| {
            let mut grants = list.grants();
            grants.retain(|old| {
                Grant::decode_unverified(old).is_ok_and(|old| {
                    let scopes = new.get(&old.audience);
                    !scopes.is_some_and(|scopes| scopes.contains(&old.capability))
                        && now.since(old.expires_at) < EXPIRED_GRANT_MS
                })
            });
            grants.extend_from_slice(signed);
            list.set_grants(&grants);
            Ok(true)
        })
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::usage(match refusal {
            Refusal::Life(subject) => format!(
                "cannot use --for: a {} record lasts from 1s to {}. for longer, omit --for and run tidings record renew",
                subject.type_name(),
                humantime::format_duration(Duration::from_millis(subject.max_life_ms()))
            ),
            Refusal::Stolen(node) => format!(
                "cannot admit {node}: its key was revoked as stolen. give its owner a new key"
            ),
            Refusal::Renamed(node, name) => format!(
                "cannot admit {node}: that key keeps its first name {0}, and would have the rights of that name. invite it as {0}, or invite a new key",
                shown(&name)
            ),
            Refusal::NameTaken(holder, name) => format!(
                "cannot give the name {}: the member {holder} has it. choose another name, or first revoke that member. if a restore has lost it, invite it again with that id",
                shown(&name)
            ),
            Refusal::NamePassedOn(node, name) => format!(
                "cannot admit {node}: that key keeps its first name {}, which belongs to another member. invite a new key, or first revoke that member",
                shown(&name)
            ),
            Refusal::Unsigned(error) => format!("cannot sign the record: {error}"),
        })
    }
}
