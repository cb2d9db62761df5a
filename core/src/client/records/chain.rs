//! Answers a query about membership by following signed records from the realm key, the root of
//! trust, much as TLS follows a certificate chain.
//!
//! The realm key signs memberships, terms (periods of membership) and each organisation's
//! *directory*, which names the organisation's key. That key signs *delegations* to nodes, and a
//! delegated distributor (key service) signs its own *advertisement*. `Chain` keeps no state: it
//! evaluates a query against the records fetched so far, and returns `Halt::Fetch` if it needs
//! more. `Records` fetches those and asks again.
//!
//! Stations are not trusted, so `Evidence` takes only records that verify and belong under the
//! requested key. A tombstone, which revokes a record, is a denial by itself. The mere lack of a
//! valid record is a denial only if every asked station has answered.

use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use crate::code::{RecordRefusal, SourceRefusal};
use crate::collections::btree::BTreeMap;
use crate::crypto::{Profile, PublicKey};
use crate::record::{MAX_PER_KEY, Query, Record, RecordError, RecordKey, Statement, Subject};
use crate::wire::cbor::Reader;
use crate::{KeyId, NodeId, RealmId, WallMs};

/// What the stations hold under one key.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// The record that takes precedence, for each signer.
    records: BTreeMap<KeyId, Record>,
    /// Whether an asked station gave no usable answer.
    pub(super) incomplete: bool,
}

impl Evidence {
    /// Adds one station's answer. Returns `None` and adds nothing if any record in it is invalid.
    pub(super) fn merge(
        &mut self,
        profile: Profile,
        last_signer: &mut Option<PublicKey>,
        key: &RecordKey,
        answer: &[u8],
    ) -> Option<()> {
        let (mut reader, mut records) = (Reader::new(answer), Vec::new());
        while !reader.is_done() {
            let bytes = reader.skip().filter(|_| records.len() < MAX_PER_KEY)?;
            let copy = self.records.values().find(|held| held.as_bytes() == bytes);
            let record = copy
                .cloned()
                .or_else(|| Record::verify_next(profile, bytes, last_signer).ok());
            // The key covers the authority, the realm and the subject.
            records.push(record.filter(|record| record.key() == *key)?);
        }
        for record in records {
            let held = self.records.get(&record.signer());
            if held.is_none_or(|held| record.supersedes(held)) {
                self.records.insert(record.signer(), record);
            }
        }
        Some(())
    }

    /// Returns the valid records, or the reason why there are none.
    fn valid(&self, now: WallMs, mut reason: SourceRefusal) -> Result<Vec<Record>, RecordError> {
        let mut valid = Vec::new();
        for record in self.records.values() {
            match record.check_time(now) {
                _ if record.is_tombstone() => {
                    return Err(RecordError::Denied(SourceRefusal::Withdrawn));
                }
                Ok(()) => valid.push(record.clone()),
                Err(RecordRefusal::NotYetValid) => reason = SourceRefusal::NotYetValid,
                Err(_) => reason = SourceRefusal::Expired,
            }
        }
        match valid.is_empty() {
            false => Ok(valid),
            // The missing station may have a valid record.
            true if self.incomplete => Err(RecordError::Unanswered),
            true => Err(RecordError::Denied(reason)),
        }
    }
}

/// Why a query has no records yet.
#[derive(Debug)]
pub(super) enum Halt {
    /// These keys must be fetched first.
    Fetch(Vec<RecordKey>),
    Failed(RecordError),
}

impl From<RecordError> for Halt {
    fn from(error: RecordError) -> Self {
        Self::Failed(error)
    }
}

/// Everything that is known during one lookup.
pub(super) struct Chain<'a> {
    pub(super) now: WallMs,
    pub(super) realm_keys: &'a BTreeMap<RealmId, KeyId>,
    pub(super) fetched: &'a BTreeMap<RecordKey, Evidence>,
}

impl Chain<'_> {
    pub(super) fn answer(&self, query: &Query) -> Result<Vec<Record>, Halt> {
        match query {
            Query::Member(realm, node) => self.endorsed(*realm, &Subject::Member(*node)),
            Query::Directory(realm, org) => Ok(self.directory(*realm, org)?.0),
            Query::Delegate(realm, org, node) => {
                let (mut records, _) = self.directory(*realm, org)?;
                records.extend(self.delegation(*realm, org, *node)?);
                Ok(records)
            }
            Query::Distributors(realm, org) => self.distributors(*realm, org),
            Query::Term(realm, node) => self.term(*realm, *node),
            Query::Named(realm, node, name) => self.named(*realm, *node, name),
            Query::Key(key) => match self.evidence(*key)? {
                found if found.incomplete && found.records.is_empty() => {
                    Err(RecordError::Unanswered.into())
                }
                found => Ok(found.records.values().cloned().collect()),
            },
        }
    }

    /// Fetches the term and the membership at once, which saves a round trip for a present member.
    fn term(&self, realm: RealmId, node: NodeId) -> Result<Vec<Record>, Halt> {
        let realm_key = self.realm_keys.get(&realm).ok_or(RecordError::NoRealmKey)?;
        let keys = [Subject::Member(node), Subject::Term(node)].map(|of| of.key(realm, *realm_key));
        let [Some(member), Some(term)] = keys.map(|key| self.fetched.get(&key)) else {
            return Err(Halt::Fetch(keys.into()));
        };
        let valid = |evidence: &Evidence| evidence.valid(self.now, SourceRefusal::NotFound);
        match valid(term) {
            // The missing station may have a newer membership.
            Ok(_) if valid(member) == Err(RecordError::Unanswered) => Err(RecordError::Unanswered),
            Ok(term) => Ok(term
                .into_iter()
                .chain(member.records.values().cloned())
                .collect()),
            // Without a valid term, the membership alone decides.
            Err(RecordError::Denied(_)) => valid(member),
            Err(failure) => valid(member).or(Err(failure)),
        }
        .map_err(Halt::Failed)
    }

    /// A membership has no name, so it cannot stand in for a term that is missing or unanswered.
    fn named(&self, realm: RealmId, node: NodeId, name: &str) -> Result<Vec<Record>, Halt> {
        let found = self.term(realm, node)?;
        let terms = self.endorsed(realm, &Subject::Term(node))?;
        match terms.first().and_then(|it| it.term()?.name.as_deref()) == Some(name) {
            true => Ok(found),
            false => Err(RecordError::Denied(SourceRefusal::NotListed).into()),
        }
    }

    /// The name in a node's valid term.
    pub(super) fn name_of(&self, realm: RealmId, node: NodeId) -> Option<String> {
        let terms = self.endorsed(realm, &Subject::Term(node)).ok()?;
        terms.first()?.term()?.name.clone()
    }

    /// Checks each advertiser's current delegation, because the carried one may be withdrawn.
    fn distributors(&self, realm: RealmId, org: &str) -> Result<Vec<Record>, Halt> {
        let (_, org_key) = self.directory(realm, org)?;
        let key = Subject::Advertisement(org.into()).key(realm, org_key);
        let may_distribute = |record: &Record| {
            matches!(
                record.statement(),
                Statement::Delegation {
                    distributor: true,
                    ..
                }
            )
        };
        let (mut confirmed, mut missing) = (Vec::new(), Vec::new());
        let mut error = RecordError::Denied(SourceRefusal::NotDelegated);
        for advertisement in self.valid(key, SourceRefusal::NotFound)? {
            match self.delegation(realm, org, advertisement.signer_node()) {
                Ok(found) if found.iter().any(may_distribute) => confirmed.push(advertisement),
                Ok(_) | Err(Halt::Failed(RecordError::Denied(_))) => {}
                Err(Halt::Failed(failure)) => error = failure,
                Err(Halt::Fetch(keys)) => missing.extend(keys),
            }
        }
        if !missing.is_empty() {
            return Err(Halt::Fetch(missing));
        }
        if confirmed.is_empty() {
            return Err(error.into());
        }
        Ok(confirmed)
    }

    fn delegation(&self, realm: RealmId, org: &str, node: NodeId) -> Result<Vec<Record>, Halt> {
        let (_, org_key) = self.directory(realm, org)?;
        let key = Subject::Delegation(org.into(), node).key(realm, org_key);
        self.valid(key, SourceRefusal::NotDelegated)
    }

    fn directory(&self, realm: RealmId, org: &str) -> Result<(Vec<Record>, KeyId), Halt> {
        let records = self.endorsed(realm, &Subject::Directory(org.into()))?;
        let org_key = records.iter().find_map(Record::org_key);
        Ok((
            records,
            org_key.ok_or(RecordError::Denied(SourceRefusal::WrongType))?,
        ))
    }

    /// Returns the realm key's statement about a subject.
    fn endorsed(&self, realm: RealmId, subject: &Subject) -> Result<Vec<Record>, Halt> {
        let realm_key = self.realm_keys.get(&realm).ok_or(RecordError::NoRealmKey)?;
        self.valid(subject.key(realm, *realm_key), SourceRefusal::NotFound)
    }

    fn valid(&self, key: RecordKey, if_absent: SourceRefusal) -> Result<Vec<Record>, Halt> {
        Ok(self.evidence(key)?.valid(self.now, if_absent)?)
    }

    fn evidence(&self, key: RecordKey) -> Result<&Evidence, Halt> {
        self.fetched.get(&key).ok_or_else(|| Halt::Fetch(vec![key]))
    }
}
