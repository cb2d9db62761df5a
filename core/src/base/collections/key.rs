//! The keys of the core's own hash tables, and the function that hashes them.
//!
//! Most keys are ids that are already hashes, so a table hashes only 16 bytes of each, called its
//! *prefix*. The hash function takes its secret from the owner's random generator, so the same seed
//! gives the same table.

use crate::base::id::{
    AskId, KeyId, LinkId, NodeId, PublicationHash, RealmId, RunId, SubscriptionId,
};
use crate::base::rng::Rng;

/// A key of a hash table.
pub trait TableKey: Eq {
    /// The 16 bytes to hash, such as the start of an id. Equality uses the whole key.
    fn prefix(&self) -> [u64; 2];
}

/// A multiplicative hash of a key's prefix. Its secret keeps peers from choosing colliding ids.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyedHash([u64; 2]);

impl KeyedHash {
    pub(crate) fn new(rng: &mut Rng) -> Self {
        Self([rng.next_u64(), rng.next_u64()])
    }

    #[inline]
    pub(crate) fn of(self, [a, b]: [u64; 2]) -> u64 {
        fold(u128::from(a ^ self.0[0]) * u128::from(b ^ self.0[1]))
    }

    /// A hash of any number of bytes.
    #[cfg(feature = "alloc")]
    #[inline]
    pub(crate) fn of_bytes(self, bytes: &[u8]) -> u64 {
        let absorb = |hash: u64, [a, b]: [u64; 2]| self.of([a ^ hash, b]);
        let (chunks, rest) = bytes.as_chunks::<16>();
        let (blocks, chunks) = chunks.as_chunks::<4>();
        let mut last = [0; 16];
        last[..rest.len()].copy_from_slice(rest);
        let start = self.of([bytes.len() as u64, 0]);
        // Four chains keep the multiplier busy, where one would wait for each product.
        let mut chains = [start; 4];
        for block in blocks {
            for (chain, chunk) in chains.iter_mut().zip(block) {
                *chain = absorb(*chain, chunk.prefix());
            }
        }
        let [a, b, c, d] = chains;
        let hash = absorb(absorb(start, [a, b]), [c, d]);
        let chunks = chunks.iter().chain([&last]);
        chunks.fold(hash, |hash, chunk| absorb(hash, chunk.prefix()))
    }

    /// Maps `key` to an index below `slots`, or to 0 if there are no slots.
    pub(crate) fn slot(self, key: &impl TableKey, slots: usize) -> usize {
        ((u128::from(self.of(key.prefix())) * slots as u128) >> 64) as usize
    }
}

/// The XOR of both halves of a product, which depends on every bit of the factors.
#[inline]
pub(crate) fn fold(product: u128) -> u64 {
    product as u64 ^ (product >> 64) as u64
}

/// The first 16 bytes as little-endian words.
#[inline]
fn first_words(bytes: &[u8]) -> [u64; 2] {
    match *bytes.as_chunks().0 {
        [] => [0, 0],
        [first] => [u64::from_le_bytes(first), 0],
        [first, second, ..] => [u64::from_le_bytes(first), u64::from_le_bytes(second)],
    }
}

macro_rules! bytes_key {
    ($($id:ty),+) => {$(
        impl TableKey for $id {
            fn prefix(&self) -> [u64; 2] {
                first_words(self.as_bytes())
            }
        }
    )+};
}

macro_rules! handle_key {
    ($($id:ty),+) => {$(
        impl TableKey for $id {
            fn prefix(&self) -> [u64; 2] {
                [u64::from(self.index), u64::from(self.generation)]
            }
        }
    )+};
}

bytes_key!(KeyId, NodeId, PublicationHash, RealmId, RunId);
handle_key!(AskId, LinkId, SubscriptionId, crate::base::id::Ticket);

impl<const N: usize> TableKey for [u8; N] {
    fn prefix(&self) -> [u64; 2] {
        first_words(self)
    }
}

impl TableKey for u64 {
    fn prefix(&self) -> [u64; 2] {
        [*self, 0]
    }
}

impl TableKey for u32 {
    fn prefix(&self) -> [u64; 2] {
        [u64::from(*self), 0]
    }
}

impl TableKey for (u64, u64) {
    fn prefix(&self) -> [u64; 2] {
        [self.0, self.1]
    }
}

#[cfg(all(test, feature = "alloc"))]
mod tests {
    use alloc::collections::BTreeSet;
    use alloc::vec::Vec;

    use super::KeyedHash;

    #[test]
    fn the_length_and_the_place_of_each_byte_change_the_hash() {
        let hash = KeyedHash([0x9e37_79b9_7f4a_7c15, 0xc2b2_ae3d_27d4_eb4f]);
        let mut seen = BTreeSet::new();
        for length in 0..200 {
            // The place `length` leaves all bytes zero.
            for place in 0..=length {
                let bytes = Vec::from_iter((0..length).map(|at| u8::from(at == place)));
                assert!(seen.insert(hash.of_bytes(&bytes)), "{place} of {length}");
            }
        }
    }
}
