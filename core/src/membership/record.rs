//! Membership *records*: signed statements about who belongs to a realm, which is a namespace of
//! topics (WIRE.md section 12). Stations and subscribers use them to decide which nodes to accept.
//!
//! A *realm key* endorses members and names the key of each organisation. An *organisation key*
//! delegates to nodes. A *tombstone* withdraws any of these records. A [`Term`] says when a node
//! was a member. Stations store and share records, but a reader trusts only the realm key that it
//! was configured with.
//!
//! ```
//! use tidings::crypto::SecretKey;
//! use tidings::record::{RecordDraft, Statement, Subject};
//! use tidings::{NodeId, RealmId, WallMs};
//!
//! let (realm, realm_key) = (RealmId::of_name("io.example"), SecretKey::from_seed([1; 32]));
//! let (node, now) = (NodeId::new([2; 32]), WallMs::new(1_790_000_000_000));
//! let member = RecordDraft::new(realm, Statement::Member { node }, now).sign(&realm_key)?;
//!
//! let revoke = Statement::Tombstone(Subject::Member(node));
//! let tombstone = RecordDraft::new(realm, revoke, now).sign(&realm_key)?;
//! assert!(tombstone.supersedes(&member));
//! # Ok::<(), tidings::record::RecordError>(())
//! ```

mod codec;
mod inviter;
mod request;
mod statement;
mod term;
mod term_draft;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

pub use self::inviter::Inviter;
pub(crate) use self::inviter::{are_filters, parse_filters};
pub use self::request::{Found, Query, RecordError, RecordRequest, Stored};
pub use self::statement::{Statement, Subject};
pub use self::term::Term;
pub use self::term_draft::TermDraft;
use crate::code::{ObjectFault, RecordRefusal};
use crate::crypto::{Profile, PublicKey, Signer};
use crate::wire::object::{RECORD_LABEL, sign_tbs, write_object};
use crate::wire::{Object, SKEW_MS};
use crate::{KeyId, NodeId, RealmId, WallMs};

/// The maximum length of an encoded record, in bytes.
pub const MAX_RECORD: usize = 4096;
/// The maximum number of records under one key. Only advertisements share a key.
pub(crate) const MAX_PER_KEY: usize = 8;

/// The hash under which stations store a record. See [`Subject::key`].
pub type RecordKey = [u8; 32];
/// A record's key, followed by its signer. A store holds one record per slot.
pub type RecordSlot = [u8; 64];

/// Returns the id by which records and readers name a realm key or an organisation key.
pub fn key_id(signer: &dyn Signer) -> KeyId {
    KeyId::of_key(signer.profile().name(), &signer.public_key())
}

pub(crate) fn slot(key: &RecordKey, signer: KeyId) -> RecordSlot {
    let mut slot = [0; 64];
    slot[..32].copy_from_slice(key);
    slot[32..].copy_from_slice(signer.as_bytes());
    slot
}

/// The contents of a record before it is signed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordDraft {
    /// The realm in which the statement holds.
    pub realm: RealmId,
    /// What the signer states.
    pub statement: Statement,
    /// Orders the records about one subject. It must be below 2^53.
    pub version: u64,
    /// The start of the record's life.
    pub issued_at: WallMs,
    /// The end of the record's life. A tombstone ignores this and always lives 31 days.
    pub expires_at: WallMs,
}

impl RecordDraft {
    /// Creates a draft with the longest possible life. Its version is the current time.
    pub fn new(realm: RealmId, statement: Statement, now: WallMs) -> Self {
        let longest = now.saturating_add(statement.max_life_ms());
        let expires_at = match &statement {
            Statement::Advertisement {
                directory,
                delegation,
                ..
            } => longest
                .min(directory.expires_at())
                .min(delegation.expires_at()),
            _ => longest,
        };
        Self {
            realm,
            statement,
            version: now.as_millis(),
            issued_at: now,
            expires_at,
        }
    }

    /// Signs the draft.
    ///
    /// # Errors
    /// [`RecordError::Signer`], or [`RecordError::Refused`] if the record would be invalid.
    pub fn sign(&self, signer: &dyn Signer) -> Result<Record, RecordError> {
        let (key, tbs) = (signer.public_key(), codec::encode(self, signer.profile()));
        let signature = sign_tbs(signer, &key, RECORD_LABEL, &tbs).or(Err(RecordError::Signer))?;
        let mut bytes = Vec::new();
        write_object(&mut bytes, &key, &tbs, &signature);
        Record::verify(signer.profile(), &bytes).map_err(RecordError::Refused)
    }

    /// Returns the key that vouches for the statement.
    fn authority(&self, signer: KeyId, signer_node: NodeId) -> Result<KeyId, RecordRefusal> {
        let Statement::Advertisement {
            org,
            directory,
            delegation,
        } = &self.statement
        else {
            return Ok(signer);
        };
        let org_key = delegation.signer();
        let chain = [
            (
                directory,
                Statement::Directory {
                    org: org.clone(),
                    org_key,
                },
            ),
            (
                delegation,
                Statement::Delegation {
                    org: org.clone(),
                    node: signer_node,
                    distributor: true,
                },
            ),
        ];
        let holds = chain.iter().all(|(record, expected)| {
            record.statement() == expected
                && record.realm() == self.realm
                && record.expires_at() >= self.expires_at
        });
        holds
            .then_some(org_key)
            .ok_or(RecordRefusal::UntrustedSigner)
    }
}

/// A well-formed record with a valid signature. Clones share its memory.
///
/// The record may have expired, and its signer may be anybody.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record(Arc<Verified>);

#[derive(Debug, PartialEq, Eq)]
struct Verified {
    bytes: Box<[u8]>,
    contents: RecordDraft,
    signer: KeyId,
    signer_node: NodeId,
    key: RecordKey,
}

impl Record {
    /// Decodes a record and runs every check that needs no clock and no realm key.
    ///
    /// # Errors
    /// The first check that fails, in the order of WIRE.md.
    pub fn verify(profile: Profile, bytes: &[u8]) -> Result<Self, RecordRefusal> {
        Self::verify_next(profile, bytes, &mut None)
    }

    /// Like [`verify`](Self::verify), for a series of records of one profile. Most have the same
    /// signer, so `last_signer` keeps its decoded key.
    pub(crate) fn verify_next(
        profile: Profile,
        bytes: &[u8],
        last_signer: &mut Option<PublicKey>,
    ) -> Result<Self, RecordRefusal> {
        // A carried record cannot carry others, which limits the signature checks to three.
        let carried = |bytes: &[u8]| Self::open(profile, bytes, &mut None, &|_| None).ok();
        Self::open(profile, bytes, last_signer, &carried)
    }

    fn open(
        profile: Profile,
        bytes: &[u8],
        last_signer: &mut Option<PublicKey>,
        open_carried: &dyn Fn(&[u8]) -> Option<Self>,
    ) -> Result<Self, RecordRefusal> {
        if bytes.len() > MAX_RECORD {
            return Err(RecordRefusal::TooLarge);
        }
        let refusal = |fault| match fault {
            ObjectFault::SignatureInvalid => RecordRefusal::SignatureInvalid,
            _ => RecordRefusal::Malformed,
        };
        let object = Object::parse(bytes).map_err(refusal)?;
        let public = match last_signer {
            Some(known) if known.as_bytes() == object.key => known,
            _ => last_signer.insert(object.decode_key(profile).map_err(refusal)?),
        };
        object.verify_with(public, RECORD_LABEL).map_err(refusal)?;
        object.check_alg(profile).map_err(refusal)?;
        Self::decode(profile, bytes, &object, public.node_id(), open_carried)
    }

    /// Decodes the bytes of a verified record again, without checking its signature. The record
    /// must carry no others.
    pub(crate) fn reopen(profile: Profile, bytes: &[u8]) -> Option<Self> {
        let object = Object::parse(bytes).ok()?;
        let signer_node = NodeId::of_key(profile.name(), object.key);
        Self::decode(profile, bytes, &object, signer_node, &|_| None).ok()
    }

    fn decode(
        profile: Profile,
        bytes: &[u8],
        object: &Object<'_>,
        signer_node: NodeId,
        open_carried: &dyn Fn(&[u8]) -> Option<Self>,
    ) -> Result<Self, RecordRefusal> {
        let contents = codec::decode(object.tbs, open_carried)?;
        let signer = KeyId::of_key(profile.name(), object.key);
        let authority = contents.authority(signer, signer_node)?;
        Ok(Self(Arc::new(Verified {
            bytes: bytes.into(),
            key: contents.statement.subject().key(contents.realm, authority),
            contents,
            signer,
            signer_node,
        })))
    }

    /// Checks that the record is valid at `now`. The issuer's clock may be 5 minutes ahead.
    ///
    /// # Errors
    /// `NotYetValid` or `Expired`.
    pub fn check_time(&self, now: WallMs) -> Result<(), RecordRefusal> {
        if self.issued_at() > now.saturating_add(SKEW_MS) {
            return Err(RecordRefusal::NotYetValid);
        }
        if now >= self.expires_at() {
            return Err(RecordRefusal::Expired);
        }
        Ok(())
    }

    /// Whether this record has the same slot as `other` and takes precedence over it.
    pub fn supersedes(&self, other: &Self) -> bool {
        self.slot() == other.slot() && self.rank() > other.rank()
    }

    fn rank(&self) -> (u64, bool, WallMs, &[u8]) {
        (
            self.version(),
            self.is_tombstone(),
            self.issued_at(),
            self.as_bytes(),
        )
    }

    /// Returns a draft that repeats the statement with the longest life from `now`.
    ///
    /// The draft keeps the version, so it cannot override a tombstone that the issuer has not seen.
    pub fn renewal(&self, now: WallMs) -> RecordDraft {
        RecordDraft {
            version: self.version(),
            ..RecordDraft::new(self.realm(), self.statement().clone(), now)
        }
    }

    /// The signed object.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0.bytes
    }

    /// The realm in which the statement holds.
    pub fn realm(&self) -> RealmId {
        self.0.contents.realm
    }

    /// What the signer states.
    pub fn statement(&self) -> &Statement {
        &self.0.contents.statement
    }

    /// Whether the record withdraws an earlier statement.
    pub fn is_tombstone(&self) -> bool {
        matches!(self.statement(), Statement::Tombstone(_))
    }

    /// What the record states, if it is a term.
    pub fn term(&self) -> Option<&Term> {
        match self.statement() {
            Statement::Term(term) => Some(term),
            _ => None,
        }
    }

    /// Orders the records about one subject.
    pub fn version(&self) -> u64 {
        self.0.contents.version
    }

    /// The start of the record's life.
    pub fn issued_at(&self) -> WallMs {
        self.0.contents.issued_at
    }

    /// The first moment at which the record is no longer valid.
    pub fn expires_at(&self) -> WallMs {
        self.0.contents.expires_at
    }

    /// When a store may forget the record. By then, the records that it replaced have expired.
    pub fn retain_until(&self) -> WallMs {
        self.issued_at()
            .saturating_add(self.statement().max_life_ms() + 2 * SKEW_MS)
    }

    /// The id of the signing key.
    pub fn signer(&self) -> KeyId {
        self.0.signer
    }

    /// The node id of the signing key. For an advertisement, this is the distributor.
    pub fn signer_node(&self) -> NodeId {
        self.0.signer_node
    }

    /// The key under which stations store the record.
    pub fn key(&self) -> RecordKey {
        self.0.key
    }

    /// The slot for which the record competes.
    pub fn slot(&self) -> RecordSlot {
        slot(&self.0.key, self.0.signer)
    }

    /// The key under which the organisation's distributors advertise, if this is a directory.
    pub(crate) fn advertisements_key(&self) -> Option<RecordKey> {
        let Statement::Directory { org, org_key } = self.statement() else {
            return None;
        };
        Some(Subject::Advertisement(org.clone()).key(self.realm(), *org_key))
    }

    /// The organisation's key, if this is a directory.
    pub(crate) fn org_key(&self) -> Option<KeyId> {
        match self.statement() {
            Statement::Directory { org_key, .. } => Some(*org_key),
            _ => None,
        }
    }
}
