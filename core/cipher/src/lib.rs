//! ChaCha20-Poly1305 in pure Rust, for the sealed payloads and the TLS records of `tidings`.
//!
//! The library's cipher is generic, so it is compiled with the `opt-level` of the crate that calls
//! it. At `"z"`, it takes four times as long in WebAssembly. These functions have no generics, so a
//! program can optimise this crate for speed and `tidings` for size.

#![no_std]

use chacha20poly1305::{AeadInOut, ChaCha20Poly1305, KeyInit};

/// Encrypts `text` in place, and returns the tag. Returns `None` for 256 GiB or more.
pub fn encrypt(key: &[u8; 32], nonce: [u8; 12], aad: &[u8], text: &mut [u8]) -> Option<[u8; 16]> {
    let cipher = ChaCha20Poly1305::new(key.into());
    let tag = cipher.encrypt_inout_detached(&nonce.into(), aad, text.into());
    tag.ok().map(Into::into)
}

/// Decrypts `ct` into `text`. Returns `None` if the tag is wrong.
///
/// # Panics
/// If `ct` and `text` differ in length.
pub fn decrypt(
    key: &[u8; 32],
    nonce: [u8; 12],
    aad: &[u8],
    (ct, tag): (&[u8], &[u8; 16]),
    text: &mut [u8],
) -> Option<()> {
    text.copy_from_slice(ct);
    decrypt_in_place(key, nonce, aad, text, tag)
}

/// Decrypts `text` in place. Returns `None` if the tag is wrong, and leaves `text` unchanged.
pub fn decrypt_in_place(
    key: &[u8; 32],
    nonce: [u8; 12],
    aad: &[u8],
    text: &mut [u8],
    tag: &[u8; 16],
) -> Option<()> {
    let cipher = ChaCha20Poly1305::new(key.into());
    let opened = cipher.decrypt_inout_detached(&nonce.into(), aad, text.into(), tag.into());
    opened.ok()
}
