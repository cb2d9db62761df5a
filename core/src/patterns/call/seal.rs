//! The encryption of calls: HPKE for a request, and a key from its exporter for the reply.
//!
//! A call is a request from one node, the *caller*, to another, the *target*. The stations that
//! relay it must not be able to read it. So the caller encrypts the request for the target's
//! `CallKey`, which gives an encapsulated key (`enc`) and a ciphertext (`ct`). Both sides derive
//! the same `ReplyKey` from that exchange. Decryption fails unless they also agree on the
//! `CallContext`.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::convert::Infallible;
use core::fmt;

use chacha20poly1305::aead::AeadInOut;
use chacha20poly1305::{ChaCha20Poly1305, KeyInit};
use hpke::kem::{X25519HkdfSha256 as X25519, XWing};
use hpke::rand_core::{TryCryptoRng, TryRng};
use hpke::{Deserializable, Kem, OpModeR, OpModeS, Serializable};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use crate::crypto::{SEAL_TAG, SEPARATOR};
use crate::wire::object::{REPLY_LABEL, REQUEST_LABEL};
use crate::{Entropy, NodeId, RealmId, WallMs};

type Aead = hpke::aead::ChaCha20Poly1305;
type Kdf = hpke::kdf::HkdfSha256;

/// The key exchange of a call. Every target supports all suites.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Suite {
    /// X25519 alone. It saves 1 KiB per request, but does not resist a quantum computer.
    X25519,
    /// X25519 combined with ML-KEM-768.
    #[default]
    XWing,
}

impl Suite {
    /// Returns the suite's number on the wire.
    pub const fn number(self) -> u64 {
        match self {
            Self::X25519 => 1,
            Self::XWing => 2,
        }
    }

    /// Looks a suite up by its number.
    pub const fn from_number(number: u64) -> Option<Self> {
        match number {
            1 => Some(Self::X25519),
            2 => Some(Self::XWing),
            _ => None,
        }
    }
}

/// The values to which the encryption of a call is bound.
#[derive(Clone, Copy, Debug)]
pub struct CallContext<'a> {
    /// The realm of the call.
    pub realm: RealmId,
    /// The procedure's name.
    pub procedure: &'a str,
    /// The node that signs the request.
    pub caller: NodeId,
    /// The node that receives it.
    pub target: NodeId,
    /// The request's id.
    pub id: &'a [u8; 16],
    /// The sum of `published_at` and `ttl_ms` of the request's publication.
    pub deadline: WallMs,
}

impl CallContext<'_> {
    fn info(&self) -> Vec<u8> {
        [
            REQUEST_LABEL.as_bytes(),
            SEPARATOR,
            self.realm.as_bytes(),
            self.procedure.as_bytes(),
            self.caller.as_bytes(),
            self.target.as_bytes(),
            self.id,
            &self.deadline.as_millis().to_be_bytes(),
        ]
        .concat()
    }
}

/// Boxed, so that moving a key leaves no copy of it.
enum Secret {
    X25519(Box<<X25519 as Kem>::PrivateKey>),
    XWing(Box<<XWing as Kem>::PrivateKey>),
}

/// A key pair with which a target decrypts requests.
pub struct CallKey {
    secret: Secret,
    public: Vec<u8>,
    id: [u8; 8],
}

impl CallKey {
    /// Derives a key pair from secret random bytes with HPKE's `DeriveKeyPair`.
    pub fn derive(suite: Suite, ikm: &[u8; 32]) -> Self {
        match suite {
            Suite::X25519 => Self::derive_with::<X25519>(ikm, Secret::X25519),
            Suite::XWing => Self::derive_with::<XWing>(ikm, Secret::XWing),
        }
    }

    fn derive_with<K: Kem>(ikm: &[u8], wrap: fn(Box<K::PrivateKey>) -> Secret) -> Self {
        let (secret, public) = K::derive_keypair(ikm);
        let public = public.to_bytes().to_vec();
        Self {
            secret: wrap(Box::new(secret)),
            id: key_id(&public),
            public,
        }
    }

    /// Returns the encoded public key.
    pub fn public(&self) -> &[u8] {
        &self.public
    }

    /// Returns the id by which requests name this key.
    pub const fn id(&self) -> [u8; 8] {
        self.id
    }

    /// Decrypts a request. Returns its body and the key for the reply.
    pub fn open(
        &self,
        context: &CallContext<'_>,
        enc: &[u8],
        ct: &[u8],
    ) -> Option<(Vec<u8>, ReplyKey)> {
        match &self.secret {
            Secret::X25519(secret) => open_with::<X25519>(secret, &context.info(), enc, ct),
            Secret::XWing(secret) => open_with::<XWing>(secret, &context.info(), enc, ct),
        }
    }
}

impl fmt::Debug for CallKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CallKey")
    }
}

fn open_with<K: Kem>(
    secret: &K::PrivateKey,
    info: &[u8],
    enc: &[u8],
    ct: &[u8],
) -> Option<(Vec<u8>, ReplyKey)> {
    let enc = K::EncappedKey::from_bytes(enc).ok()?;
    let mut hpke = hpke::setup_receiver::<Aead, Kdf, K>(&OpModeR::Base, secret, &enc, info).ok()?;
    let body = hpke.open(ct, &[]).ok()?;
    Some((
        body,
        ReplyKey::export(|label, key| hpke.export(label, key))?,
    ))
}

pub(crate) fn key_id(public: &[u8]) -> [u8; 8] {
    let hash = Sha256::digest(public);
    core::array::from_fn(|index| hash[index])
}

pub(crate) struct SealedRequest {
    pub(crate) enc: Vec<u8>,
    pub(crate) ct: Vec<u8>,
    pub(crate) reply_key: ReplyKey,
}

/// Encrypts a request. Returns `None` if `public` is not a valid key of the suite.
pub(crate) fn seal_request(
    suite: Suite,
    public: &[u8],
    context: &CallContext<'_>,
    body: &[u8],
    entropy: &mut Entropy,
) -> Option<SealedRequest> {
    let seal = match suite {
        Suite::X25519 => seal_with::<X25519>,
        Suite::XWing => seal_with::<XWing>,
    };
    seal(public, &context.info(), body, &mut EntropyRng(entropy))
}

fn seal_with<K: Kem>(
    public: &[u8],
    info: &[u8],
    body: &[u8],
    rng: &mut EntropyRng<'_>,
) -> Option<SealedRequest> {
    let public = K::PublicKey::from_bytes(public).ok()?;
    let (enc, mut hpke) =
        hpke::setup_sender_with_rng::<Aead, Kdf, K>(&OpModeS::Base, &public, info, rng).ok()?;
    Some(SealedRequest {
        enc: enc.to_bytes().to_vec(),
        ct: hpke.seal(body, &[]).ok()?,
        reply_key: ReplyKey::export(|label, key| hpke.export(label, key))?,
    })
}

/// The key of one reply. It is wiped on drop.
pub struct ReplyKey(Box<Zeroizing<[u8; 32]>>);

impl ReplyKey {
    fn export<E>(exporter: impl FnOnce(&[u8], &mut [u8]) -> Result<(), E>) -> Option<Self> {
        let mut key = Self(Box::default());
        exporter(REPLY_LABEL.as_bytes(), &mut key.0[..]).ok()?;
        Some(key)
    }

    /// Encrypts a reply and appends the tag.
    ///
    /// # Panics
    /// If `plain` exceeds the cipher's limit of 256 GiB.
    pub fn seal(&self, nonce: &[u8; 12], plain: &[u8]) -> Vec<u8> {
        let mut text = plain.to_vec();
        let tag =
            self.cipher()
                .encrypt_inout_detached(nonce.into(), &[], text.as_mut_slice().into());
        text.extend_from_slice(&tag.expect("a reply is within the cipher's limit"));
        text
    }

    /// Decrypts a reply.
    pub fn open(&self, nonce: &[u8; 12], ct: &[u8]) -> Option<Vec<u8>> {
        let (text, tag) = ct.split_last_chunk::<SEAL_TAG>()?;
        let mut text = text.to_vec();
        self.cipher()
            .decrypt_inout_detached(nonce.into(), &[], text.as_mut_slice().into(), tag.into())
            .ok()?;
        Some(text)
    }

    fn cipher(&self) -> ChaCha20Poly1305 {
        ChaCha20Poly1305::new((&**self.0).into())
    }
}

impl fmt::Debug for ReplyKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ReplyKey")
    }
}

/// Draws `N` random bytes.
pub(crate) fn draw<const N: usize>(entropy: &mut Entropy) -> [u8; N] {
    let mut bytes = [0; N];
    let Ok(()) = EntropyRng(entropy).try_fill_bytes(&mut bytes);
    bytes
}

struct EntropyRng<'a>(&'a mut Entropy);

impl TryRng for EntropyRng<'_> {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(u32::from_le_bytes(draw(self.0)))
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(u64::from_le_bytes(draw(self.0)))
    }

    fn try_fill_bytes(&mut self, out: &mut [u8]) -> Result<(), Infallible> {
        for chunk in out.chunks_mut(32) {
            chunk.copy_from_slice(&Zeroizing::new(self.0.draw())[..chunk.len()]);
        }
        Ok(())
    }
}

impl TryCryptoRng for EntropyRng<'_> {}
