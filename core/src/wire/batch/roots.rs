//! Checks the signature of a batch's root, and remembers the roots that have passed.

use super::{SignedRoot, signed_message};
use crate::crypto::PublicKey;
use crate::wire::object::BATCH_LABEL;

impl SignedRoot {
    pub(crate) fn verify(&self, key: &PublicKey) -> bool {
        let message = signed_message(self.count, &self.root);
        *key.as_bytes() == self.key && key.verify(BATCH_LABEL, &message, &self.signature)
    }
}

/// Storage for one entry of a [`RootCache`] (130 bytes).
#[derive(Clone, Copy, Debug, Default)]
pub struct RootSlot(Option<SignedRoot>);

impl RootSlot {
    /// An unused slot.
    pub const EMPTY: Self = Self(None);
}

/// Remembers verified batch signatures, so that the rest of a batch costs only hashing.
///
/// `S` is an array or a `Vec` of [`RootSlot`]. Each root maps to one slot and replaces the previous
/// entry there. A miss costs one signature check and never changes a verdict.
#[derive(Debug, Default)]
pub struct RootCache<S> {
    slots: S,
}

impl<S: AsRef<[RootSlot]> + AsMut<[RootSlot]>> RootCache<S> {
    /// Creates a cache in `slots`. Use it with one signature profile only.
    pub const fn new(slots: S) -> Self {
        Self { slots }
    }

    /// Returns the number of slots.
    pub fn capacity(&self) -> usize {
        self.slots.as_ref().len()
    }

    /// Checks the signature unless it is cached, and caches it if it is valid.
    pub(in crate::wire) fn verify(&mut self, root: &SignedRoot, key: &PublicKey) -> bool {
        if self.contains(root) {
            return *key.as_bytes() == root.key;
        }
        let valid = root.verify(key);
        if valid {
            self.insert(*root);
        }
        valid
    }

    pub(crate) fn contains(&self, root: &SignedRoot) -> bool {
        let slot = self.slots.as_ref().get(self.index_of(root));
        slot.is_some_and(|slot| slot.0.as_ref() == Some(root))
    }

    /// Caches a root whose signature the caller has verified.
    pub(crate) fn insert(&mut self, root: SignedRoot) {
        let index = self.index_of(&root);
        if let Some(slot) = self.slots.as_mut().get_mut(index) {
            slot.0 = Some(root);
        }
    }

    fn index_of(&self, root: &SignedRoot) -> usize {
        let [a, b, c, d, ..] = root.root;
        u32::from_le_bytes([a, b, c, d]) as usize % self.capacity().max(1)
    }
}
