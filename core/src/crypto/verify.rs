//! Strict Ed25519 verification, which rejects weak keys and malleable signatures. It saves time by
//! not decompressing the signature's point R.
//!
//! For canonical keys, the result equals that of `VerifyingKey::verify_strict`. Decoding rejects
//! small-order keys. Verification rejects the eight canonical small-order encodings of R. No
//! non-canonical R can pass, because ed25519-dalek compares R's bytes with a canonical encoding.

use core::fmt;

use curve25519_dalek::Scalar;
use ed25519_dalek::ed25519::signature::MultipartVerifier;
use ed25519_dalek::{Signature, VerifyingKey};

/// The canonical encodings of the points whose order divides 8.
const SMALL_ORDER: [[u8; 32]; 8] = [
    ends(0x01, 0x00, 0x00),
    ends(0xec, 0xff, 0x7f),
    ends(0x00, 0x00, 0x00),
    ends(0x00, 0x00, 0x80),
    with_last(ORDER_EIGHT_A, 0x05),
    with_last(ORDER_EIGHT_A, 0x85),
    with_last(ORDER_EIGHT_B, 0x7a),
    with_last(ORDER_EIGHT_B, 0xfa),
];

const ORDER_EIGHT_A: [u8; 32] = [
    0x26, 0xe8, 0x95, 0x8f, 0xc2, 0xb2, 0x27, 0xb0, 0x45, 0xc3, 0xf4, 0x89, 0xf2, 0xef, 0x98, 0xf0,
    0xd5, 0xdf, 0xac, 0x05, 0xd3, 0xc6, 0x33, 0x39, 0xb1, 0x38, 0x02, 0x88, 0x6d, 0x53, 0xfc, 0x05,
];
const ORDER_EIGHT_B: [u8; 32] = [
    0xc7, 0x17, 0x6a, 0x70, 0x3d, 0x4d, 0xd8, 0x4f, 0xba, 0x3c, 0x0b, 0x76, 0x0d, 0x10, 0x67, 0x0f,
    0x2a, 0x20, 0x53, 0xfa, 0x2c, 0x39, 0xcc, 0xc6, 0x4e, 0xc7, 0xfd, 0x77, 0x92, 0xac, 0x03, 0x7a,
];

const fn ends(first: u8, middle: u8, last: u8) -> [u8; 32] {
    let mut bytes = [middle; 32];
    bytes[0] = first;
    bytes[31] = last;
    bytes
}

const fn with_last(mut bytes: [u8; 32], last: u8) -> [u8; 32] {
    bytes[31] = last;
    bytes
}

/// Returns whether the y coordinate is below p = 2^255 − 19.
///
/// The only other non-canonical encodings have x = 0 with the sign bit set. They imply y = ±1, so
/// the small-order check rejects them.
fn is_reduced(bytes: &[u8; 32]) -> bool {
    let [first, middle @ .., last] = bytes;
    *first < 0xed || last & 0x7f != 0x7f || middle.iter().any(|byte| *byte != 0xff)
}

pub(super) fn decode(bytes: &[u8; 32]) -> Result<VerifyingKey, KeyError> {
    if !is_reduced(bytes) {
        return Err(KeyError::NotCanonical);
    }
    let Ok(key) = VerifyingKey::from_bytes(bytes) else {
        return Err(KeyError::NotCanonical);
    };
    if key.is_weak() {
        return Err(KeyError::SmallOrder);
    }
    Ok(key)
}

/// Returns whether s is below the group order L and R is not of small order.
///
/// ed25519-dalek skips its own check of s if any crate in the build enables its
/// `legacy_compatibility` feature. Anyone could then turn s into a second valid signature, s + L.
fn is_well_formed(signature: &Signature) -> bool {
    let canonical = Scalar::from_canonical_bytes(*signature.s_bytes()).is_some();
    bool::from(canonical) && !SMALL_ORDER.contains(signature.r_bytes())
}

// Speed varies with code placement, so all callers share one copy.
#[inline(never)]
pub(super) fn verify(key: &VerifyingKey, parts: &[&[u8]], signature: &[u8; 64]) -> bool {
    let signature = Signature::from_bytes(signature);
    is_well_formed(&signature) && key.multipart_verify(parts, &signature).is_ok()
}

/// The reason a public key is invalid (`bad_key_form`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeyError {
    /// The bytes are not the canonical encoding of a curve point.
    NotCanonical,
    /// The point has small order, so one signature would match many messages.
    SmallOrder,
}

impl fmt::Display for KeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotCanonical => "not the canonical encoding of a point",
            Self::SmallOrder => "a point of small order",
        })
    }
}

impl core::error::Error for KeyError {}

#[cfg(test)]
mod tests;
