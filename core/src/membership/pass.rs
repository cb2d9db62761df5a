//! Signs and verifies *passes*: short-lived permissions to read, for nodes that are not members of
//! a realm, such as a web page (WIRE.md section 16).
//!
//! An *inviter* is a member whose term (its membership record) has an [`Inviter`]. It signs a pass
//! for each *holder*, and nobody stores that pass. The holder joins the inviter's group of
//! encrypted topics with a [`Token`](crate::Token) that consists of the pass and the inviter's
//! grants, which entitle it to the group's keys. Its client then shows the pass on every link, and
//! joining again replaces it. A pass is not a secret, because only its holder can use it.
//!
//! Every holder gets the group's keys, so only the stations enforce the filters of a pass.
//!
//! ```
//! use tidings::crypto::{SecretKey, Signer};
//! use tidings::pass::{Pass, PassDraft, segment};
//! use tidings::{NodeId, RealmId, WallMs};
//!
//! let (inviter, page) = (SecretKey::from_seed([1; 32]), NodeId::new([2; 32]));
//! let read = vec![format!("demo/acme/users/{}/**", segment("a/*"))];
//! let now = WallMs::new(1_790_000_000_000);
//! let signed = PassDraft::new(RealmId::of_name("demo"), page, read, now).sign(&inviter)?;
//!
//! let pass = Pass::verify(inviter.profile(), signed.as_bytes())?;
//! assert_eq!(pass.contents().read, ["demo/acme/users/a%2F%2A/**"]);
//! # Ok::<(), tidings::pass::PassError>(())
//! ```

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::{self, Write};

use crate::crypto::{Profile, Signer};
use crate::record::{Inviter, Record, Statement, are_filters, parse_filters};
use crate::wire::cbor::{Fields, Reader, Strict, Writer};
use crate::wire::object::{PASS_LABEL, sign_tbs, write_object};
use crate::wire::{Object, SKEW_MS};
use crate::{NodeId, RealmId, WallMs, topic};

/// The life of a new draft, in milliseconds: 15 minutes.
const DEFAULT_LIFE_MS: u64 = 15 * 60_000;
/// The longest life of a pass, in milliseconds: 24 hours.
pub const MAX_LIFE_MS: u64 = 24 * 3_600_000;

const MAX_BYTES: usize = 4096;
const MAX_NAME: usize = 256;

/// Turns any text into one topic segment without wildcards. Different texts give different results.
///
/// ASCII letters, digits and `-_.@` stay, except for a leading `_`. Every other byte becomes `%XX`,
/// and the empty text becomes `%`.
pub fn segment(text: &str) -> String {
    let mut segment = String::from(if text.is_empty() { "%" } else { "" });
    for (at, byte) in text.bytes().enumerate() {
        match byte.is_ascii_alphanumeric() || b"-.@".contains(&byte) || byte == b'_' && at > 0 {
            true => segment.push(byte.into()),
            false => write!(segment, "%{byte:02X}").unwrap_or_default(),
        }
    }
    segment
}

/// Whether a filter of a pass is `REALM/_presence`, which lets its holder ask who is connected.
#[doc(hidden)]
pub fn names_presence(filter: &str, realm: RealmId) -> bool {
    let parts = filter.split_once('/');
    parts.is_some_and(|(name, rest)| rest == topic::PRESENCE && RealmId::of_name(name) == realm)
}

/// The contents of a pass.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PassDraft {
    /// The realm in which the pass holds.
    pub realm: RealmId,
    /// The holder.
    pub node: NodeId,
    /// What the inviter calls the holder: any text of up to 256 bytes. No permission depends on it,
    /// but a station logs it, and counts the readers with one name together when a topic is full.
    pub name: Option<String>,
    /// The 1 to 16 filters within which the holder may subscribe. None begins with `_`.
    ///
    /// The filter `REALM/_presence` allows [presence](crate::presence), if the inviter may ask.
    pub read: Vec<String>,
    /// The holder gets no history from before this time, which must not follow `issued_at`.
    pub since: Option<WallMs>,
    /// The date of the pass.
    pub issued_at: WallMs,
    /// The end of its life, at most [`MAX_LIFE_MS`] after its date.
    pub expires_at: WallMs,
}

impl PassDraft {
    /// Creates a draft that lasts 15 minutes.
    pub fn new(realm: RealmId, node: NodeId, read: Vec<String>, now: WallMs) -> Self {
        Self {
            realm,
            node,
            name: None,
            read,
            since: None,
            issued_at: now,
            expires_at: now.saturating_add(DEFAULT_LIFE_MS),
        }
    }

    /// Signs the draft with the inviter's key.
    ///
    /// # Errors
    /// A field is outside its limits, or the signer failed.
    pub fn sign(&self, inviter: &dyn Signer) -> Result<Pass, PassError> {
        self.check()?;
        let (key, tbs) = (inviter.public_key(), self.encode(inviter.profile()));
        let signature = sign_tbs(inviter, &key, PASS_LABEL, &tbs).or(Err(PassError::Signer))?;
        let mut bytes = Vec::new();
        write_object(&mut bytes, &key, &tbs, &signature);
        Ok(Pass {
            contents: Self::parse(&bytes)?.0,
            inviter: NodeId::of_key(inviter.profile().name(), &key),
            bytes,
        })
    }

    fn encode(&self, profile: Profile) -> Vec<u8> {
        let mut tbs = Vec::new();
        let w = &mut Writer::new(&mut tbs);
        w.map(6 + usize::from(self.name.is_some()) + usize::from(self.since.is_some()));
        w.text("alg").text(profile.alg());
        if let Some(name) = &self.name {
            w.text("name").text(name);
        }
        w.text("node").bytes(self.node.as_bytes());
        w.text("read").array(self.read.len());
        for filter in &self.read {
            w.text(filter);
        }
        w.text("realm").bytes(self.realm.as_bytes());
        if let Some(since) = self.since {
            w.text("since").unsigned(since.as_millis());
        }
        w.text("issued_at").unsigned(self.issued_at.as_millis());
        w.text("expires_at").unsigned(self.expires_at.as_millis());
        tbs
    }

    fn parse(bytes: &[u8]) -> Result<(Self, Object<'_>), PassError> {
        if bytes.len() > MAX_BYTES {
            return Err(PassError::TooLarge);
        }
        let object = Object::parse(bytes).or(Err(PassError::Malformed))?;
        let draft = Self::decode(object.tbs).ok_or(PassError::Malformed)?;
        draft.check().map(|()| (draft, object))
    }

    fn decode(tbs: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(tbs)?;
        fields.required("alg", Strict::text)?;
        let draft = Self {
            name: fields.optional("name", Strict::text)?.map(String::from),
            node: NodeId::new(*fields.required("node", Strict::array)?),
            read: fields.required("read", parse_filters)?,
            realm: RealmId::new(*fields.required("realm", Strict::array)?),
            since: fields.optional("since", Strict::uint)?.map(WallMs::new),
            issued_at: WallMs::new(fields.required("issued_at", Strict::uint)?),
            expires_at: WallMs::new(fields.required("expires_at", Strict::uint)?),
        };
        fields.finish().map(|()| draft)
    }

    fn check(&self) -> Result<(), PassError> {
        if self.name.as_ref().is_some_and(|name| name.len() > MAX_NAME) {
            Err(PassError::TooLarge)
        } else if !are_filters(&self.read) {
            Err(PassError::Filters)
        } else if !(1..=MAX_LIFE_MS as i64).contains(&self.expires_at.since(self.issued_at)) {
            Err(PassError::Lifetime)
        } else if self.since > Some(self.issued_at) {
            Err(PassError::Since)
        } else {
            Ok(())
        }
    }
}

/// A well-formed pass with a valid signature. It may have ended, and its signer may be anybody.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pass {
    bytes: Vec<u8>,
    contents: PassDraft,
    inviter: NodeId,
}

impl Pass {
    /// Decodes a pass and runs every check that needs no clock and no record.
    ///
    /// # Errors
    /// The first check that fails, in the order of WIRE.md.
    pub fn verify(profile: Profile, bytes: &[u8]) -> Result<Self, PassError> {
        let (contents, object) = PassDraft::parse(bytes)?;
        let key = object.open(profile, PASS_LABEL);
        Ok(Self {
            bytes: bytes.into(),
            contents,
            inviter: key.or(Err(PassError::SignatureInvalid))?.node_id(),
        })
    }

    /// Returns the pass with which a token begins, and the grants that follow it.
    pub(crate) fn of_token(profile: Profile, token: &[u8]) -> Option<(Self, &[u8])> {
        let first = Reader::new(token).skip()?;
        Some((Self::verify(profile, first).ok()?, &token[first.len()..]))
    }

    /// The signed object.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// What the pass states.
    pub fn contents(&self) -> &PassDraft {
        &self.contents
    }

    /// The node that signed the pass.
    pub fn inviter(&self) -> NodeId {
        self.inviter
    }

    /// Checks that the pass is valid at `now`. The inviter's clock may be 5 minutes ahead.
    ///
    /// # Errors
    /// `NotYetValid` or `Expired`.
    pub fn check_time(&self, now: WallMs) -> Result<(), PassError> {
        if self.contents.issued_at > now.saturating_add(SKEW_MS) {
            Err(PassError::NotYetValid)
        } else if now >= self.contents.expires_at {
            Err(PassError::Expired)
        } else {
            Ok(())
        }
    }

    /// What the signer may pass on at `now`, if the pass is valid then. The caller has found both
    /// records under the key of the pass's realm.
    pub(crate) fn authority<'a>(
        &self,
        now: WallMs,
        term: &'a Record,
        member: &Record,
    ) -> Option<&'a Inviter> {
        let node = self.inviter;
        let holds = self.check_time(now).is_ok()
            && term.check_time(now).is_ok()
            && member.check_time(now).is_ok()
            && *member.statement() == Statement::Member { node }
            // An older term describes an earlier admission.
            && term.version() >= member.version();
        let term = term.term().filter(|term| holds && term.node == node)?;
        term.inviter.as_ref().filter(|_| term.stolen_at.is_none())
    }
}

/// Why a pass is invalid or cannot be signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PassError {
    /// The pass has ended.
    Expired,
    /// It has no filter, more than 16, an invalid one, or one that begins with `_`.
    Filters,
    /// Its life is empty or longer than [`MAX_LIFE_MS`].
    Lifetime,
    /// The encoding is invalid.
    Malformed,
    /// Its date is more than 5 minutes from now.
    NotYetValid,
    /// The signature does not verify.
    SignatureInvalid,
    /// The signer failed.
    Signer,
    /// Its `since` follows its date.
    Since,
    /// It exceeds 4096 bytes, or its name exceeds 256.
    TooLarge,
}

impl PassError {
    /// Returns the code used in WIRE.md.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Expired => "expired",
            Self::Filters => "filters",
            Self::Lifetime => "lifetime",
            Self::Malformed => "malformed",
            Self::NotYetValid => "not_yet_valid",
            Self::SignatureInvalid => "signature_invalid",
            Self::Signer => "signer",
            Self::Since => "since",
            Self::TooLarge => "too_large",
        }
    }
}

impl fmt::Display for PassError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Expired => "the pass has ended; ask its inviter for a new one",
            Self::Filters => "a pass needs 1 to 16 valid filters, and none may begin with _",
            Self::Lifetime => "the pass's life is out of range; choose 1 ms to 24 hours",
            Self::Malformed => "this is not a well-formed pass; check its source",
            Self::NotYetValid => "the pass is not valid yet; correct the clocks",
            Self::SignatureInvalid => "the pass's signature does not verify; copy the pass again",
            Self::Signer => "the signer could not sign; check the device that holds the key",
            Self::Since => "the pass's `since` lies in the future; choose a past time",
            Self::TooLarge => "the pass exceeds 4096 bytes, or its name 256; shorten them",
        })
    }
}

impl core::error::Error for PassError {}
