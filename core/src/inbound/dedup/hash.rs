//! The keyed hashes by which the duplicate table finds a publication and its publisher's quota. The
//! keys are secret, so that a peer cannot choose colliding inputs.
//!
//! Publisher and signature are hashed with NH, as in UMAC. Of the 128-bit sum, 112 bits are kept:
//! the XOR of both halves, and 48 bits of the high half. Two inputs chosen without the key have the
//! same sum with a probability of at most 2⁻⁶⁴. A new signature matches one of 2²² entries by
//! accident with a probability of 2⁻⁹⁰.
//!
//! NH is not a cryptographic hash, but it is sufficient here. No output leaves the process, so an
//! attacker cannot search for collisions. The table holds only verified signatures.
//!
//! The other 16 bits select the quota. They are a multiply-shift hash of the publisher's part of
//! the sum. Two publishers get the same bits with a probability of at most about 2⁻¹⁵.

use core::fmt;

use super::quota::SHARE_BITS;
use super::{BY_ID, BY_SIGNATURE, SignatureKey};
use crate::base::rng::Rng;
use crate::collections::hash_index::HashKey;
use crate::collections::key::{KeyedHash, TableKey, fold};

/// The secret hash keys of one table.
#[derive(Clone)]
pub(super) struct Hashes {
    id: KeyedHash,
    signature: [u64; 12],
    /// The odd multiplier of the quota hash.
    share: u64,
}

impl Hashes {
    pub(super) fn new(rng: &mut Rng) -> Self {
        Self {
            id: KeyedHash::new(rng),
            signature: core::array::from_fn(|_| rng.next_u64()),
            share: rng.next_u64() | 1,
        }
    }

    /// The index hash of a key. A signature key is already a keyed hash.
    #[inline]
    pub(super) fn of(&self, way: usize, key: [u64; 2]) -> u64 {
        if way == BY_SIGNATURE {
            return key[0];
        }
        self.id.of(key)
    }

    /// The hashes of an entry in both indexes.
    #[inline]
    pub(super) fn both(&self, keys: [[u64; 2]; 2]) -> [HashKey; 2] {
        let hash_key = |way| HashKey {
            way,
            hash: self.of(way, keys[way]),
        };
        [hash_key(BY_ID), hash_key(BY_SIGNATURE)]
    }

    #[inline]
    pub(super) fn signature(&self, publisher: &[u8; 32], signature: &[u8; 64]) -> SignatureKey {
        let (of_publisher, of_signature) = self.signature.split_at(4);
        let first = products(0, publisher, of_publisher);
        let sum = products(first, signature, of_signature);
        let share = fold(first).wrapping_mul(self.share) >> (64 - SHARE_BITS);
        let high = ((sum >> 64) as u64) << SHARE_BITS;
        SignatureKey([fold(sum), high | share])
    }
}

/// Adds the NH hash of `bytes` to `sum`.
#[inline]
fn products(sum: u128, bytes: &[u8], keys: &[u64]) -> u128 {
    let (pairs, _) = bytes.as_chunks::<16>();
    let (keys, _) = keys.as_chunks::<2>();
    pairs.iter().zip(keys).fold(sum, |sum, (pair, [a, b])| {
        let a = pair.prefix()[0].wrapping_add(*a);
        let b = pair.prefix()[1].wrapping_add(*b);
        sum.wrapping_add(u128::from(a) * u128::from(b))
    })
}

impl fmt::Debug for Hashes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hashes")
    }
}
