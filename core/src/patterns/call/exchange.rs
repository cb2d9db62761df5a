//! The key exchange of calls, which is HPKE (RFC 9180) in base mode.
//!
//! A caller encapsulates a secret for its target's public key, which gives the bytes `enc`. The
//! target recovers that secret from `enc`. Both then hold the same HPKE context, here an
//! `Exchange`, provided that they agree on the bytes `info`.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::convert::Infallible;
use core::panic::{RefUnwindSafe, UnwindSafe};

use hpke::aead::{AeadCtxR, AeadCtxS};
use hpke::kem::{X25519HkdfSha256 as X25519, XWing};
use hpke::rand_core::{TryCryptoRng, TryRng};
use hpke::{Deserializable, Kem, OpModeR, OpModeS, Serializable};
use zeroize::Zeroizing;

use crate::Entropy;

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

/// One end of an HPKE context. It wipes its secrets on drop.
pub(super) trait Exchange: Send + Sync + UnwindSafe + RefUnwindSafe {
    /// Encrypts the next message at the caller, and decrypts it at the target.
    fn next_message(&mut self, text: &[u8]) -> Option<Vec<u8>>;

    fn export(&self, purpose: &[u8], key: &mut [u8; 32]) -> Option<()>;
}

impl<K: Kem> Exchange for AeadCtxS<Aead, Kdf, K>
where
    Self: Send + Sync + UnwindSafe + RefUnwindSafe,
{
    fn next_message(&mut self, text: &[u8]) -> Option<Vec<u8>> {
        self.seal(text, &[]).ok()
    }

    fn export(&self, purpose: &[u8], key: &mut [u8; 32]) -> Option<()> {
        Self::export(self, purpose, key).ok()
    }
}

impl<K: Kem> Exchange for AeadCtxR<Aead, Kdf, K>
where
    Self: Send + Sync + UnwindSafe + RefUnwindSafe,
{
    fn next_message(&mut self, text: &[u8]) -> Option<Vec<u8>> {
        self.open(text, &[]).ok()
    }

    fn export(&self, purpose: &[u8], key: &mut [u8; 32]) -> Option<()> {
        Self::export(self, purpose, key).ok()
    }
}

/// Returns `enc` and the caller's end, or `None` if `public` is not a valid key of the suite.
pub(super) fn begin(
    suite: Suite,
    public: &[u8],
    info: &[u8],
    entropy: &mut Entropy,
) -> Option<(Vec<u8>, Box<dyn Exchange>)> {
    match suite {
        Suite::X25519 => begin_with::<X25519>(public, info, entropy),
        Suite::XWing => begin_with::<XWing>(public, info, entropy),
    }
}

fn begin_with<K: Kem + 'static>(
    public: &[u8],
    info: &[u8],
    entropy: &mut Entropy,
) -> Option<(Vec<u8>, Box<dyn Exchange>)>
where
    AeadCtxS<Aead, Kdf, K>: Exchange,
{
    let (public, rng) = (
        K::PublicKey::from_bytes(public).ok()?,
        &mut EntropyRng(entropy),
    );
    let (enc, hpke) =
        hpke::setup_sender_with_rng::<Aead, Kdf, K>(&OpModeS::Base, &public, info, rng).ok()?;
    Some((enc.to_bytes().to_vec(), Box::new(hpke)))
}

/// A target's private key. It is boxed, so that moving it leaves no copy.
pub(super) enum Secret {
    X25519(Box<<X25519 as Kem>::PrivateKey>),
    XWing(Box<<XWing as Kem>::PrivateKey>),
}

impl Secret {
    /// Also returns the encoded public key.
    pub(super) fn derive(suite: Suite, ikm: &[u8; 32]) -> (Self, Vec<u8>) {
        match suite {
            Suite::X25519 => Self::derive_with::<X25519>(ikm, Self::X25519),
            Suite::XWing => Self::derive_with::<XWing>(ikm, Self::XWing),
        }
    }

    fn derive_with<K: Kem>(ikm: &[u8], wrap: fn(Box<K::PrivateKey>) -> Self) -> (Self, Vec<u8>) {
        let (secret, public) = K::derive_keypair(ikm);
        (wrap(Box::new(secret)), public.to_bytes().to_vec())
    }

    /// Returns the target's end.
    pub(super) fn accept(&self, info: &[u8], enc: &[u8]) -> Option<Box<dyn Exchange>> {
        match self {
            Self::X25519(secret) => accept_with::<X25519>(secret, info, enc),
            Self::XWing(secret) => accept_with::<XWing>(secret, info, enc),
        }
    }
}

fn accept_with<K: Kem + 'static>(
    secret: &K::PrivateKey,
    info: &[u8],
    enc: &[u8],
) -> Option<Box<dyn Exchange>>
where
    AeadCtxR<Aead, Kdf, K>: Exchange,
{
    let enc = K::EncappedKey::from_bytes(enc).ok()?;
    let hpke = hpke::setup_receiver::<Aead, Kdf, K>(&OpModeR::Base, secret, &enc, info).ok()?;
    Some(Box::new(hpke))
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
