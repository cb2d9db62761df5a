//! Encrypts and decrypts payloads with ChaCha20-Poly1305 in pure Rust, for builds without AWS-LC.

use chacha20poly1305::aead::AeadInOut;
use chacha20poly1305::{ChaCha20Poly1305, KeyInit};

use super::SEAL_TAG;

/// Encrypts `text` in place, and returns the tag.
pub(super) fn encrypt(
    key: &[u8; 32],
    nonce: [u8; 12],
    aad: &[u8],
    text: &mut [u8],
) -> Option<[u8; SEAL_TAG]> {
    let cipher = ChaCha20Poly1305::new(key.into());
    let tag = cipher.encrypt_inout_detached(&nonce.into(), aad, text.into());
    tag.ok().map(Into::into)
}

/// Decrypts `ct` into `text`, which has the same length.
pub(super) fn decrypt(
    key: &[u8; 32],
    nonce: [u8; 12],
    aad: &[u8],
    (ct, tag): (&[u8], &[u8; SEAL_TAG]),
    text: &mut [u8],
) -> Option<()> {
    text.copy_from_slice(ct);
    let cipher = ChaCha20Poly1305::new(key.into());
    let opened = cipher.decrypt_inout_detached(&nonce.into(), aad, text.into(), tag.into());
    opened.ok()
}
