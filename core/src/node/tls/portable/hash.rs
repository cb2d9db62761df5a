//! Gives rustls SHA-256 for its transcript hash and HMAC for its key schedule, as a part of the
//! pure-Rust TLS provider.

use alloc::boxed::Box;

use hmac::{KeyInit, Mac};
use rustls::crypto::hash::{Context, Hash, HashAlgorithm, Output};
use rustls::crypto::hmac::{Hmac, Key, Tag};
use sha2::Digest;

const OUTPUT_BYTES: usize = 32;

// An HMAC holds its key as two hash states, so the hash must wipe itself.
const _: fn(&sha2::Sha256) -> &dyn zeroize::ZeroizeOnDrop = |hash| hash;

pub(super) struct Sha256;

impl Hash for Sha256 {
    fn start(&self) -> Box<dyn Context> {
        Box::new(Transcript(sha2::Sha256::new()))
    }

    fn hash(&self, data: &[u8]) -> Output {
        Output::new(&sha2::Sha256::digest(data))
    }

    fn output_len(&self) -> usize {
        OUTPUT_BYTES
    }

    fn algorithm(&self) -> HashAlgorithm {
        HashAlgorithm::SHA256
    }
}

#[derive(Clone)]
struct Transcript(sha2::Sha256);

impl Context for Transcript {
    fn fork_finish(&self) -> Output {
        Output::new(&self.0.clone().finalize())
    }

    fn fork(&self) -> Box<dyn Context> {
        Box::new(self.clone())
    }

    fn finish(self: Box<Self>) -> Output {
        self.fork_finish()
    }

    fn update(&mut self, data: &[u8]) {
        self.0.update(data);
    }
}

impl Hmac for Sha256 {
    fn with_key(&self, key: &[u8]) -> Box<dyn Key> {
        let keyed = hmac::Hmac::new_from_slice(key).expect("HMAC takes a key of any length");
        Box::new(HmacKey(keyed))
    }

    fn hash_output_len(&self) -> usize {
        OUTPUT_BYTES
    }
}

struct HmacKey(hmac::Hmac<sha2::Sha256>);

impl Key for HmacKey {
    fn sign_concat(&self, first: &[u8], middle: &[&[u8]], last: &[u8]) -> Tag {
        let mut mac = self.0.clone();
        for part in [first].iter().chain(middle).chain(&[last]) {
            mac.update(part);
        }
        Tag::new(&mac.finalize().into_bytes())
    }

    fn tag_len(&self) -> usize {
        OUTPUT_BYTES
    }
}
