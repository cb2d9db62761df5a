//! Keys of hash tables.

use crate::id::{AskId, KeyId, LinkId, NodeId, PublicationHash, RealmId, RunId, SubscriptionId};

/// What a table looks up by.
pub trait TableKey: Eq {
    /// 16 bytes that differ between most keys: the first ones of an id. Equality is decided on the whole key.
    fn prefix(&self) -> [u64; 2];
}

/// Both halves of the product: every bit of the result depends on every bit of `a` and `b`.
pub(crate) fn fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    product as u64 ^ (product >> 64) as u64
}

/// The first 16 bytes, in an order that does not depend on the machine.
fn first_words(bytes: &[u8]) -> [u64; 2] {
    let mut words = [0; 2];
    for (word, chunk) in words.iter_mut().zip(bytes.chunks_exact(8)) {
        let mut eight = [0; 8];
        eight.copy_from_slice(chunk);
        *word = u64::from_le_bytes(eight);
    }
    words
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
                spread(u64::from(self.index), u64::from(self.generation))
            }
        }
    )+};
}

bytes_key!(KeyId, NodeId, PublicationHash, RealmId, RunId);
handle_key!(AskId, LinkId, SubscriptionId, crate::id::Ticket);

/// Small numbers, spread over all bits.
fn spread(a: u64, b: u64) -> [u64; 2] {
    [a, b]
}

impl<const N: usize> TableKey for [u8; N] {
    fn prefix(&self) -> [u64; 2] {
        first_words(self)
    }
}

impl TableKey for u64 {
    fn prefix(&self) -> [u64; 2] {
        spread(*self, 0)
    }
}

impl TableKey for u32 {
    fn prefix(&self) -> [u64; 2] {
        spread(u64::from(*self), 0)
    }
}

impl TableKey for (u64, u64) {
    fn prefix(&self) -> [u64; 2] {
        spread(self.0, self.1)
    }
}
