//! The key exchanges X25519 and X25519MLKEM768 for the pure-Rust TLS provider. Only the client's
//! side is implemented.

use alloc::boxed::Box;
use alloc::vec::Vec;

use ml_kem::{Decapsulate, DecapsulationKey768, KeyExport};
use rustls::crypto::{ActiveKeyExchange, SecureRandom, SharedSecret, SupportedKxGroup};
use rustls::{Error, NamedGroup, PeerMisbehaved};
use x25519_dalek::{PublicKey, StaticSecret};
use zeroize::Zeroizing;

use super::System;

const BAD_SHARE: Error = Error::PeerMisbehaved(PeerMisbehaved::InvalidKeyShare);

#[derive(Debug)]
pub(super) struct X25519;

impl SupportedKxGroup for X25519 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        Ok(Box::new(Classical::generate()?))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

struct Classical {
    secret: StaticSecret,
    share: PublicKey,
}

impl Classical {
    fn generate() -> Result<Self, Error> {
        let secret = StaticSecret::from(*random()?);
        let share = PublicKey::from(&secret);
        Ok(Self { secret, share })
    }

    /// Refuses a share of small order, whose secret is all zeros (RFC 8446 section 7.4.2).
    fn agree(&self, share: &[u8]) -> Result<SharedSecret, Error> {
        let share = <[u8; 32]>::try_from(share).map_err(|_| BAD_SHARE)?;
        let secret = self.secret.diffie_hellman(&share.into());
        match secret.was_contributory() {
            true => Ok(secret.as_bytes()[..].into()),
            false => Err(BAD_SHARE),
        }
    }
}

impl ActiveKeyExchange for Classical {
    fn complete(self: Box<Self>, share: &[u8]) -> Result<SharedSecret, Error> {
        self.agree(share)
    }

    fn pub_key(&self) -> &[u8] {
        self.share.as_bytes()
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

/// In its shares and in its secret, ML-KEM's part comes first.
#[derive(Debug)]
pub(super) struct X25519MlKem768;

impl SupportedKxGroup for X25519MlKem768 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let kem = DecapsulationKey768::from_seed((*random::<64>()?).into());
        let classical = Classical::generate()?;
        let share = [&kem.encapsulation_key().to_bytes(), classical.pub_key()].concat();
        Ok(Box::new(Hybrid {
            kem,
            classical,
            share,
        }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }
}

struct Hybrid {
    kem: DecapsulationKey768,
    classical: Classical,
    share: Vec<u8>,
}

impl ActiveKeyExchange for Hybrid {
    fn complete(self: Box<Self>, share: &[u8]) -> Result<SharedSecret, Error> {
        let (ciphertext, classical) = share.split_last_chunk::<32>().ok_or(BAD_SHARE)?;
        let ciphertext = ciphertext.try_into().map_err(|_| BAD_SHARE)?;
        let first = Zeroizing::new(self.kem.decapsulate(ciphertext).0);
        let second = self.classical.agree(classical)?;
        Ok([&first[..], second.secret_bytes()].concat().into())
    }

    /// Lets a station without ML-KEM answer the first hello.
    fn hybrid_component(&self) -> Option<(NamedGroup, &[u8])> {
        Some((NamedGroup::X25519, self.classical.pub_key()))
    }

    fn complete_hybrid_component(self: Box<Self>, share: &[u8]) -> Result<SharedSecret, Error> {
        self.classical.agree(share)
    }

    fn pub_key(&self) -> &[u8] {
        &self.share
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }
}

fn random<const BYTES: usize>() -> Result<Zeroizing<[u8; BYTES]>, Error> {
    let mut bytes = Zeroizing::new([0; BYTES]);
    System.fill(&mut *bytes)?;
    Ok(bytes)
}
