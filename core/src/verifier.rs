//! Verifies the signatures of publications and caches the decoded public keys.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::NodeId;
use crate::code::ObjectFault;
use crate::collections::cache::{Cache, CacheSlot, Links};
use crate::collections::growth::Growth;
use crate::crypto::{Profile, PublicKey};
use crate::rng::Rng;
use crate::wire::{Object, Publication};

/// The number of sweeps that an unused key survives.
const MAX_IDLE_SWEEPS: u8 = 20;

#[derive(Debug, Default)]
struct KeySlot {
    links: Links<3>,
    idle_sweeps: u8,
    /// Boxed, so that a free slot is small.
    key: Option<Box<PublicKey>>,
}

impl CacheSlot<3> for KeySlot {
    type Key = NodeId;

    fn key(&self) -> Option<NodeId> {
        self.key.as_ref().map(|cached| cached.node_id())
    }

    fn vacate(&mut self) {
        (self.key, self.idle_sweeps) = (None, 0);
    }

    fn links(&self) -> &Links<3> {
        &self.links
    }

    fn links_mut(&mut self) -> &mut Links<3> {
        &mut self.links
    }
}

/// Decoded keys by publisher. An evicted key is decoded again with its next publication.
#[derive(Debug)]
pub(crate) struct Verifier {
    profile: Profile,
    keys: Cache<KeySlot, Vec<KeySlot>, 3>,
}

impl Verifier {
    pub(crate) fn new(profile: Profile, capacity: usize, rng: &mut Rng) -> Self {
        let keys = Cache::new(Vec::new(), Growth::heap(capacity), rng);
        Self { profile, keys }
    }

    /// Checks the key's form, its id and the signature. A key is cached only after a valid
    /// signature, so forgeries cannot evict other keys.
    pub(crate) fn verify(&mut self, publication: &Publication<'_>) -> Result<(), ObjectFault> {
        if let Some(cached) = self.get(&publication.publisher) {
            // An id is the hash of its key, so a different key cannot be valid.
            if cached.as_bytes() != publication.key {
                return Err(ObjectFault::KeyIdMismatch);
            }
            return match publication.verify(cached) {
                true => Ok(()),
                false => Err(ObjectFault::SignatureInvalid),
            };
        }
        // WIRE.md section 6 requires checking the form before the id.
        let key = PublicKey::decode(self.profile, publication.key)
            .map_err(|_| ObjectFault::BadKeyForm)?;
        if key.node_id() != publication.publisher {
            return Err(ObjectFault::KeyIdMismatch);
        }
        if !publication.verify(&key) {
            return Err(ObjectFault::SignatureInvalid);
        }
        self.cache(key);
        Ok(())
    }

    /// The encoded key of a publisher, if it is cached.
    pub(crate) fn key_of(&mut self, publisher: &NodeId) -> Option<&[u8; 32]> {
        self.get(publisher).map(PublicKey::as_bytes)
    }

    /// Looks a key up and marks it as used.
    fn get(&mut self, publisher: &NodeId) -> Option<&PublicKey> {
        let slot = self.keys.mark_used(self.keys.find(publisher)?);
        slot.idle_sweeps = 0;
        slot.key.as_deref()
    }

    /// Caches the key of an object that was verified elsewhere, if the key belongs to `publisher`.
    pub(crate) fn cache_verified(
        &mut self,
        object: &[u8],
        publisher: &NodeId,
    ) -> Result<(), ObjectFault> {
        let key = Object::parse(object)?.decode_key(self.profile)?;
        if key.node_id() != *publisher {
            return Err(ObjectFault::KeyIdMismatch);
        }
        self.cache(key);
        Ok(())
    }

    /// Caches a key that has made a valid signature.
    fn cache(&mut self, key: PublicKey) {
        if self.get(&key.node_id()).is_none() {
            self.keys.evict_if_full(|_| true);
            self.keys.insert(|slot| slot.key = Some(Box::new(key)));
        }
    }

    /// Removes keys that have not been used for a while. The owner calls this periodically.
    pub(crate) fn sweep(&mut self) {
        self.keys.retain(|slot| {
            slot.idle_sweeps += 1;
            slot.idle_sweeps <= MAX_IDLE_SWEEPS
        });
        self.keys.shrink(|_| ());
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn len(&self) -> usize {
        self.keys.len()
    }

    pub(crate) fn capacity(&self) -> usize {
        self.keys.capacity()
    }

    pub(crate) fn memory(&self) -> usize {
        self.keys.memory() + self.len() * size_of::<PublicKey>()
    }
}
