//! Supplies rustls with the cryptography for a TLS client in pure Rust, from the RustCrypto crates
//! that the core links anyway.
//!
//! This provider needs no C compiler, and so serves targets that AWS-LC does not build for. It
//! implements no primitive itself, and needs only `core`, `alloc` and a backend of `getrandom`.

mod exchange;
mod hash;
mod records;

use alloc::sync::Arc;
use alloc::vec;

use rustls::crypto::tls13::HkdfUsingHmac;
use rustls::crypto::{
    CipherSuiteCommon, CryptoProvider, GetRandomFailed, KeyProvider, SecureRandom,
    WebPkiSupportedAlgorithms,
};
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::SigningKey;
use rustls::{CipherSuite, Error, SupportedCipherSuite, Tls13CipherSuite};

pub(crate) static SUITE: Tls13CipherSuite = Tls13CipherSuite {
    common: CipherSuiteCommon {
        suite: CipherSuite::TLS13_CHACHA20_POLY1305_SHA256,
        hash_provider: &hash::Sha256,
        // The record number wraps before this cipher reaches a limit (RFC 8446 section 5.5).
        confidentiality_limit: u64::MAX,
    },
    hkdf_provider: &HkdfUsingHmac(&hash::Sha256),
    aead_alg: &records::ChaCha20Poly1305,
    quic: None,
};

/// One cipher, and the key exchanges of WIRE.md section 8.1, best first.
pub(crate) fn provider() -> CryptoProvider {
    CryptoProvider {
        cipher_suites: vec![SupportedCipherSuite::Tls13(&SUITE)],
        kx_groups: vec![&exchange::X25519MlKem768, &exchange::X25519],
        // The crate's own verifier checks Ed25519 signatures.
        signature_verification_algorithms: WebPkiSupportedAlgorithms {
            all: &[],
            mapping: &[],
        },
        secure_random: &System,
        key_provider: &System,
    }
}

#[derive(Debug)]
struct System;

impl SecureRandom for System {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), GetRandomFailed> {
        getrandom::fill(bytes).map_err(|_| GetRandomFailed)
    }
}

impl KeyProvider for System {
    fn load_private_key(&self, _: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        Err(Error::General("only a node's signer can sign".into()))
    }
}

#[cfg(all(test, feature = "tls-aws-lc"))]
mod tests;
