//! Signs and verifies *grants*: permissions to fetch the keys of sealed (encrypted) groups of
//! topics (WIRE.md section 13.3).
//!
//! The node that hands out those keys checks a member's grants to decide which keys it may have. A
//! grant can let its *audience*, the node that it names, pass the permission on, so grants form
//! chains.
//!
//! A member passes its grants to [`Group::token`](crate::Group::token), concatenated. A grant is
//! not a secret, because only its audience can use it.

use alloc::vec::Vec;
use core::fmt;

use crate::crypto::{Profile, Signer};
use crate::topic::is_under;
use crate::wire::cbor::{Fields, Reader, Strict, Writer};
use crate::wire::object::{GRANT_LABEL, sign_tbs, write_object};
use crate::wire::{Object, SKEW_MS};
use crate::{KeyId, NodeId, RealmId, WallMs, topic};

/// The longest validity of a grant, in milliseconds: 30 days.
pub const MAX_LIFE_MS: u64 = 30 * 24 * 3_600_000;
/// The maximum number of grants in a token.
pub const MAX_GRANTS: usize = 4;

const MAX_BYTES: usize = 4096;
const MAX_DEPTH: u8 = 2;

/// What a grant permits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Capability<'a> {
    /// Access to all unrestricted groups of an organisation. The organisation's key grants it.
    GroupKeys {
        /// The organisation's name.
        org: &'a str,
    },
    /// Access to the restricted groups under a prefix. The realm's key grants it.
    Subscribe {
        /// The topic prefix.
        prefix: &'a str,
    },
}

impl<'a> Capability<'a> {
    fn from_fields(can: &str, with: &'a str) -> Option<Self> {
        topic::check_topic(with).ok()?;
        match can {
            "group_keys" if topic::is_topic_segment(with) => Some(Self::GroupKeys { org: with }),
            "subscribe" => Some(Self::Subscribe { prefix: with }),
            _ => None,
        }
    }

    /// The values of `can` and `with`.
    const fn fields(self) -> (&'static str, &'a str) {
        match self {
            Self::GroupKeys { org } => ("group_keys", org),
            Self::Subscribe { prefix } => ("subscribe", prefix),
        }
    }

    /// Whether this capability permits everything that `other` permits.
    pub fn covers(self, other: Capability<'_>) -> bool {
        let ((can, with), (other_can, other_with)) = (self.fields(), other.fields());
        can == other_can && is_under(other_with, with)
    }
}

/// The content of a grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Grant<'a> {
    /// The realm in which the grant applies.
    pub realm: RealmId,
    /// What the grant permits.
    pub capability: Capability<'a>,
    /// The node that may use the grant.
    pub audience: NodeId,
    /// The start of the validity.
    pub not_before: WallMs,
    /// The end of the validity, at most [`MAX_LIFE_MS`] after the start.
    pub expires_at: WallMs,
    /// How many further grants may follow this one in a chain, at most 2.
    pub depth: u8,
    /// The grant that entitles the issuer. It must have a greater `depth`.
    pub proof: Option<&'a [u8]>,
}

/// A grant whose whole chain is valid. The caller decides whether it trusts the root.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VerifiedGrant<'a> {
    /// The last grant of the chain.
    pub grant: Grant<'a>,
    /// The key that issued the first grant.
    pub root: KeyId,
    /// The nodes that passed the grant on, starting with the one nearest to the audience.
    pub delegators: Vec<NodeId>,
}

impl<'a> Grant<'a> {
    /// Creates a grant that its audience cannot pass on.
    pub const fn new(
        realm: RealmId,
        capability: Capability<'a>,
        audience: NodeId,
        not_before: WallMs,
        expires_at: WallMs,
    ) -> Self {
        Self {
            realm,
            capability,
            audience,
            not_before,
            expires_at,
            depth: 0,
            proof: None,
        }
    }

    /// Signs and encodes the grant.
    ///
    /// # Errors
    /// The signer failed, or the grant would not verify at `not_before`.
    pub fn sign(&self, signer: &dyn Signer) -> Result<Vec<u8>, GrantError> {
        let (key, tbs) = (signer.public_key(), self.encode(signer.profile()));
        let signature = sign_tbs(signer, &key, GRANT_LABEL, &tbs).or(Err(GrantError::Signer))?;
        let mut bytes = Vec::new();
        write_object(&mut bytes, &key, &tbs, &signature);
        Grant::verify(&bytes, signer.profile(), self.not_before)?;
        Ok(bytes)
    }

    fn encode(&self, profile: Profile) -> Vec<u8> {
        let (mut tbs, (can, with)) = (Vec::new(), self.capability.fields());
        let w = &mut Writer::new(&mut tbs);
        w.map(8 + usize::from(self.proof.is_some()));
        w.text("alg").text(profile.alg());
        w.text("can").text(can).text("with").text(with);
        w.text("depth").unsigned(self.depth.into());
        if let Some(proof) = self.proof {
            w.text("proof").bytes(proof);
        }
        w.text("realm").bytes(self.realm.as_bytes());
        w.text("audience").bytes(self.audience.as_bytes());
        w.text("expires_at").unsigned(self.expires_at.as_millis());
        w.text("not_before").unsigned(self.not_before.as_millis());
        tbs
    }

    /// Decodes a grant for display, without checking its signature, its validity or its chain.
    ///
    /// # Errors
    /// [`GrantError::Malformed`].
    pub fn decode_unverified(bytes: &'a [u8]) -> Result<Self, GrantError> {
        Ok(Self::parse(bytes).ok_or(GrantError::Malformed)?.0)
    }

    fn parse(bytes: &'a [u8]) -> Option<(Self, Object<'a>)> {
        let object = Object::parse(bytes).ok()?;
        let mut fields = Fields::new(object.tbs)?;
        fields.required("alg", Strict::text)?;
        let can = fields.required("can", Strict::text)?;
        let grant = Self {
            capability: Capability::from_fields(can, fields.required("with", Strict::text)?)?,
            depth: fields.required("depth", Strict::uint)?.try_into().ok()?,
            proof: fields.optional("proof", Strict::bytes)?,
            realm: RealmId::new(*fields.required("realm", Strict::array)?),
            audience: NodeId::new(*fields.required("audience", Strict::array)?),
            expires_at: WallMs::new(fields.required("expires_at", Strict::uint)?),
            not_before: WallMs::new(fields.required("not_before", Strict::uint)?),
        };
        fields.finish()?;
        (bytes.len() <= MAX_BYTES && grant.depth <= MAX_DEPTH).then_some((grant, object))
    }

    /// Verifies an encoded grant and its proofs at the time `now`.
    ///
    /// # Errors
    /// Returns the first check that fails, in the order of WIRE.md.
    pub fn verify(
        bytes: &'a [u8],
        profile: Profile,
        now: WallMs,
    ) -> Result<VerifiedGrant<'a>, GrantError> {
        let (grant, mut object) = Self::parse(bytes).ok_or(GrantError::Malformed)?;
        let (mut current, mut delegators) = (grant, Vec::new());
        // The depth grows with each proof, which bounds this loop.
        loop {
            let issuer = object
                .open(profile, GRANT_LABEL)
                .or(Err(GrantError::SignatureInvalid))?;
            current.check_time(now)?;
            let Some(proof) = current.proof else {
                let root = KeyId::of_key(profile.name(), issuer.as_bytes());
                return Ok(VerifiedGrant {
                    grant,
                    root,
                    delegators,
                });
            };
            let (proof, proof_object) = Self::parse(proof).ok_or(GrantError::Malformed)?;
            if proof.depth <= current.depth
                || !proof.permits(current.realm, issuer.node_id(), current.capability)
            {
                return Err(GrantError::BrokenChain);
            }
            delegators.push(issuer.node_id());
            (current, object) = (proof, proof_object);
        }
    }

    /// Whether a distributor may let a live membership extend this grant. It must be for an
    /// organisation's groups, last the full 30 days, and have no proof.
    pub fn is_extendable(&self) -> bool {
        matches!(self.capability, Capability::GroupKeys { .. })
            && self.proof.is_none()
            && self.expires_at.since(self.not_before) == MAX_LIFE_MS as i64
    }

    /// Like [`verify`](Self::verify), but an extendable grant does not expire.
    #[doc(hidden)]
    pub fn verify_extended(
        bytes: &'a [u8],
        profile: Profile,
        now: WallMs,
    ) -> Result<VerifiedGrant<'a>, GrantError> {
        let grant = Self::decode_unverified(bytes)?;
        match grant.is_extendable() {
            true => Self::verify(bytes, profile, now.min(grant.not_before)),
            false => Self::verify(bytes, profile, now),
        }
    }

    pub(crate) fn permits(&self, realm: RealmId, node: NodeId, needed: Capability<'_>) -> bool {
        self.realm == realm && self.audience == node && self.capability.covers(needed)
    }

    fn check_time(&self, now: WallMs) -> Result<(), GrantError> {
        if !(1..=MAX_LIFE_MS as i64).contains(&self.expires_at.since(self.not_before)) {
            Err(GrantError::Lifetime)
        } else if self.not_before > now.saturating_add(SKEW_MS) {
            Err(GrantError::NotYetValid)
        } else if now >= self.expires_at {
            Err(GrantError::Expired)
        } else {
            Ok(())
        }
    }
}

/// Splits a token into its encoded grants.
pub(crate) fn split_token(token: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut reader = Reader::new(token);
    core::iter::from_fn(move || reader.skip()).take(MAX_GRANTS)
}

/// The key that has signed a token's first grant of group keys without a proof. That is the
/// organisation's key if the grant is valid, but nothing is verified.
pub(crate) fn claimed_org_key(token: &[u8], profile: Profile) -> Option<KeyId> {
    let mut grants = split_token(token).filter_map(Grant::parse);
    let (_, object) = grants.find(|(grant, _)| {
        grant.proof.is_none() && matches!(grant.capability, Capability::GroupKeys { .. })
    })?;
    Some(KeyId::of_key(profile.name(), object.key))
}

/// Why a grant is invalid or cannot be signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GrantError {
    /// A proof does not entitle the issuer to the grant that follows it.
    BrokenChain,
    /// The grant or one of its proofs has expired.
    Expired,
    /// The validity is empty or longer than [`MAX_LIFE_MS`].
    Lifetime,
    /// The encoding or a value is invalid.
    Malformed,
    /// The validity starts more than 5 minutes from now.
    NotYetValid,
    /// A signature does not verify.
    SignatureInvalid,
    /// The signer failed.
    Signer,
}

impl GrantError {
    /// Returns the code used in WIRE.md.
    pub const fn text(self) -> &'static str {
        match self {
            Self::BrokenChain => "broken_chain",
            Self::Expired => "expired",
            Self::Lifetime => "lifetime",
            Self::Malformed => "malformed",
            Self::NotYetValid => "not_yet_valid",
            Self::SignatureInvalid => "signature_invalid",
            Self::Signer => "signer",
        }
    }
}

impl fmt::Display for GrantError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::BrokenChain => "the grant's issuer may not pass it on; ask for a direct grant",
            Self::Expired => "the grant has expired; ask its issuer for a new one",
            Self::Lifetime => "the grant's validity is out of range; choose at most 30 days",
            Self::Malformed => "this is not a well-formed grant; check its source and its names",
            Self::NotYetValid => "the grant is not valid yet; wait, or correct the clock",
            Self::SignatureInvalid => "the grant's signature does not verify; copy the grant again",
            Self::Signer => "the signer could not sign; check the device that holds the key",
        })
    }
}

impl core::error::Error for GrantError {}
