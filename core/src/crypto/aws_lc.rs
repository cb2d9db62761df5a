//! Faster hashing, encryption and signing with AWS-LC (feature `aws-lc`). The results equal those
//! of the portable code.
//!
//! AWS-LC is no faster at verifying, so every build verifies with the same code.

use alloc::boxed::Box;

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};

use super::seal::Encrypt;
use super::{Profile, SEAL_TAG, SignError, Signer};

#[cfg(target_arch = "x86_64")]
pub(super) fn sha256(message: &[u8]) -> [u8; 32] {
    use aws_lc_rs::digest::{SHA256, digest};

    let mut hash = [0; 32];
    hash.copy_from_slice(digest(&SHA256, message).as_ref());
    hash
}

/// Encrypts `text` in place, and returns the tag.
pub(crate) fn encrypt(
    key: &[u8; 32],
    nonce: [u8; 12],
    aad: &[u8],
    text: &mut [u8],
) -> Option<[u8; SEAL_TAG]> {
    encrypting(key, |encrypt| encrypt(nonce, aad, text))
}

/// Like [`encrypt`], for all the texts that `work` has under one key.
pub(super) fn encrypting<R>(
    key: &[u8; 32],
    work: impl FnOnce(&Encrypt<'_>) -> Option<R>,
) -> Option<R> {
    let cipher = cipher(key)?;
    work(&|nonce, aad, text| {
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag = cipher.seal_in_place_separate_tag(nonce, Aad::from(aad), text);
        tag.ok()?.as_ref().try_into().ok()
    })
}

/// Decrypts `ct` into `text`, which has the same length.
pub(crate) fn decrypt(
    key: &[u8; 32],
    nonce: [u8; 12],
    aad: &[u8],
    (ct, tag): (&[u8], &[u8; SEAL_TAG]),
    text: &mut [u8],
) -> Option<()> {
    let nonce = Nonce::assume_unique_for_key(nonce);
    let opened = cipher(key)?.open_separate_gather(nonce, Aad::from(aad), ct, tag, text);
    opened.ok()
}

/// AWS-LC wipes its copy of the key when the cipher is dropped.
fn cipher(key: &[u8; 32]) -> Option<LessSafeKey> {
    let key = UnboundKey::new(&CHACHA20_POLY1305, key);
    key.ok().map(LessSafeKey::new)
}

/// Returns a signer for the 32 secret bytes of RFC 8032.
pub(super) fn signer(seed: &[u8; 32]) -> Option<Box<dyn Signer>> {
    let pair = Ed25519KeyPair::from_seed_unchecked(seed).ok()?;
    let public = pair.public_key().as_ref().try_into().ok()?;
    Some(Box::new(Key { pair, public }))
}

struct Key {
    pair: Ed25519KeyPair,
    public: [u8; 32],
}

impl Signer for Key {
    fn profile(&self) -> Profile {
        Profile::ED25519
    }

    fn public_key(&self) -> [u8; 32] {
        self.public
    }

    fn sign(&self, parts: &[&[u8]]) -> Result<[u8; 64], SignError> {
        let signature = self.pair.try_sign(&parts.concat()).or(Err(SignError))?;
        signature.as_ref().try_into().or(Err(SignError))
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;
    use alloc::vec::Vec;

    use proptest::collection::vec as bytes;
    use proptest::prelude::*;
    use tidings_cipher as portable;

    use super::super::SecretKey;
    use super::*;

    proptest! {
        #[test]
        fn both_ciphers_agree_and_refuse_any_flipped_bit(
            key: [u8; 32],
            nonce: [u8; 12],
            aad in bytes(any::<u8>(), 0..700),
            plain in bytes(any::<u8>(), 0..1500),
            flipped: prop::sample::Index,
        ) {
            let (mut ct, mut expected) = (plain.clone(), plain.clone());
            let tag = encrypt(&key, nonce, &aad, &mut ct).unwrap();
            prop_assert_eq!(Some(tag), portable::encrypt(&key, nonce, &aad, &mut expected));
            prop_assert_eq!(&ct, &expected);

            let sealed = [&aad[..], &ct, &tag].concat();
            let (mut damaged, bit) = (sealed.clone(), flipped.index(8 * sealed.len()));
            damaged[bit / 8] ^= 1 << (bit % 8);
            for decrypt in [decrypt, portable::decrypt] {
                let open = |all: &[u8]| {
                    let (aad, ct) = all.split_at(aad.len());
                    let mut text = vec![0; plain.len()];
                    decrypt(&key, nonce, aad, ct.split_last_chunk()?, &mut text).map(|()| text)
                };
                prop_assert_eq!(open(&sealed), Some(plain.clone()));
                prop_assert_eq!(open(&damaged), None);
            }
        }

        #[test]
        fn both_signers_agree(seed: [u8; 32], parts in bytes(bytes(any::<u8>(), 0..300), 0..4)) {
            let key = SecretKey::from_seed(seed);
            let faster = key.faster_signer().unwrap();
            let parts = Vec::from_iter(parts.iter().map(Vec::as_slice));
            prop_assert_eq!(faster.node_id(), key.node_id());
            prop_assert_eq!(faster.sign(&parts), Ok(key.sign(&parts).unwrap()));
        }
    }
}
