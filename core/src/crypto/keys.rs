//! The Ed25519 keys with which nodes and stations sign and are identified.

use core::fmt;

use ed25519_dalek::ed25519::signature::MultipartSigner;
use ed25519_dalek::{SigningKey, VerifyingKey};
use sha2::{Digest, Sha384};

use super::profile::Kind;
use super::{KeyError, Profile, SEPARATOR, SignError, Signer, verify};
use crate::NodeId;

/// An in-memory Ed25519 secret key. It is wiped on drop and hidden from `Debug` output.
pub struct SecretKey(SigningKey);

impl SecretKey {
    /// Creates a key from the 32 secret bytes of RFC 8032. The caller must wipe its own copy.
    pub fn from_seed(seed: [u8; 32]) -> Self {
        let seed = zeroize::Zeroizing::new(seed);
        Self(SigningKey::from_bytes(&seed))
    }

    /// Returns the node id derived from the public key.
    pub fn node_id(&self) -> NodeId {
        Signer::node_id(self)
    }

    /// Returns a copy of the key that makes the same signatures in half the time, but allocates.
    #[cfg(feature = "aws-lc")]
    #[doc(hidden)]
    pub fn faster_signer(&self) -> Option<alloc::boxed::Box<dyn Signer>> {
        super::aws_lc::signer(self.0.as_bytes())
    }
}

impl Signer for SecretKey {
    fn profile(&self) -> Profile {
        Profile::ED25519
    }

    fn public_key(&self) -> [u8; 32] {
        self.0.verifying_key().to_bytes()
    }

    fn sign(&self, parts: &[&[u8]]) -> Result<[u8; 64], SignError> {
        match self.0.try_multipart_sign(parts) {
            Ok(signature) => Ok(signature.to_bytes()),
            Err(_) => Err(SignError),
        }
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretKey")
    }
}

/// A validated public key with its curve point, hash and node id precomputed (about 320 bytes).
#[derive(Clone)]
pub struct PublicKey {
    form: Form,
    id: NodeId,
    hash: [u8; 48],
}

#[derive(Clone)]
enum Form {
    Ed25519(VerifyingKey),
    #[cfg(feature = "__sim")]
    Fake([u8; 32]),
}

impl PublicKey {
    /// Decodes a key from its wire encoding.
    ///
    /// # Errors
    /// The key is not canonical or has small order.
    pub fn decode(profile: Profile, bytes: &[u8; 32]) -> Result<Self, KeyError> {
        let form = match profile.0 {
            Kind::Ed25519 => Form::Ed25519(verify::decode(bytes)?),
            #[cfg(feature = "__sim")]
            Kind::Fake if *bytes == [0; 32] => return Err(KeyError::SmallOrder),
            #[cfg(feature = "__sim")]
            Kind::Fake => Form::Fake(*bytes),
        };
        Ok(Self {
            form,
            id: NodeId::of_key(profile.name(), bytes),
            hash: Sha384::digest(bytes).into(),
        })
    }

    /// Returns the wire encoding.
    pub fn as_bytes(&self) -> &[u8; 32] {
        match &self.form {
            Form::Ed25519(key) => key.as_bytes(),
            #[cfg(feature = "__sim")]
            Form::Fake(bytes) => bytes,
        }
    }

    /// Returns the key's profile.
    pub const fn profile(&self) -> Profile {
        match &self.form {
            Form::Ed25519(_) => Profile::ED25519,
            #[cfg(feature = "__sim")]
            Form::Fake(_) => Profile::FAKE,
        }
    }

    /// Returns the node id derived from this key.
    pub const fn node_id(&self) -> NodeId {
        self.id
    }

    /// Returns SHA-384 of the wire encoding, which every object signature covers.
    pub const fn hash(&self) -> &[u8; 48] {
        &self.hash
    }

    /// Whether `signature` signs the object `tbs` under `label` (WIRE.md section 5).
    pub fn verify(&self, label: &str, tbs: &[u8], signature: &[u8; 64]) -> bool {
        #[cfg(test)]
        crate::base::hashed::add(tbs);
        self.verify_parts(&[label.as_bytes(), SEPARATOR, &self.hash, tbs], signature)
    }

    /// Whether `signature` signs the concatenation of `parts`.
    pub fn verify_parts(&self, parts: &[&[u8]], signature: &[u8; 64]) -> bool {
        match &self.form {
            Form::Ed25519(key) => verify::verify(key, parts, signature),
            #[cfg(feature = "__sim")]
            Form::Fake(key) => Self::fake_signature(key, parts) == *signature,
        }
    }

    /// Computes the keyed hash that the fake profile uses as a signature.
    #[cfg(feature = "__sim")]
    pub(crate) fn fake_signature(key: &[u8; 32], parts: &[&[u8]]) -> [u8; 64] {
        let mut hash = sha2::Sha256::new_with_prefix(key);
        for part in parts {
            hash.update(part);
        }
        let digest: [u8; 32] = hash.finalize().into();
        let mut signature = [0; 64];
        let (first, second) = signature.split_at_mut(32);
        first.copy_from_slice(&digest);
        second.copy_from_slice(key);
        signature
    }
}

impl PartialEq for PublicKey {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Eq for PublicKey {}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PublicKey({})", self.id)
    }
}
