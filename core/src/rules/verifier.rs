//! Verifies the signatures of publications, for clients and stations.
//!
//! Decoding a key and checking a signature are both slow, so the verifier has two caches. One holds
//! the decoded key of each publisher. The other holds verified *roots*: a batch has one signature
//! over the root of a hash tree, so its further publications need only be hashed.
//!
//! Nothing enters either cache before a valid signature, so forgeries cannot evict useful entries.
//! A full cache evicts an entry, which costs time later but changes no result. The caller gets an
//! `ObjectFault` for an invalid publication, and decides how to report it.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::base::rng::Rng;
use crate::code::ObjectFault;
use crate::collections::cache::{Cache, CacheSlot, Links};
use crate::collections::growth::Growth;
use crate::crypto::{Profile, PublicKey};
use crate::wire::{Object, PathMemo, Publication, RootCache, RootSlot, SignedRoot};
use crate::{NodeId, PublicationHash};

/// The number of sweeps that an unused key survives.
const MAX_IDLE_SWEEPS: u8 = 20;

/// The bounds of the root cache, which has about two slots for each key. The publications of a
/// batch arrive close together, so it is small.
const MIN_ROOTS: usize = 16;
const MAX_ROOTS: usize = 256;

#[derive(Debug, Default)]
struct KeySlot {
    links: Links<3>,
    idle_sweeps: u8,
    /// Shared with the checks that the driver runs.
    key: Option<Arc<PublicKey>>,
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
    /// Allocated with the first valid batch.
    roots: RootCache<Vec<RootSlot>>,
    paths: PathMemo,
    /// The last invalid batch signature. Without it, one short frame with a forged batch would cost
    /// a signature check for each of its publications.
    forged: Option<SignedRoot>,
    /// The last key that was decoded but not cached, with `None` if it is malformed. A forged batch
    /// thus also costs only one decoding.
    stranger: Option<([u8; 32], Option<PublicKey>)>,
}

impl Verifier {
    pub(crate) fn new(profile: Profile, capacity: usize, rng: &mut Rng) -> Self {
        let keys = Cache::new(Vec::new(), Growth::heap(capacity), rng);
        Self {
            profile,
            keys,
            roots: RootCache::default(),
            paths: PathMemo::default(),
            forged: None,
            stranger: None,
        }
    }

    /// Checks the key's form, its id and the signature.
    pub(crate) fn verify(&mut self, publication: &Publication<'_>) -> Result<(), ObjectFault> {
        match publication.batch {
            Some(_) => self.verify_hashed(publication, &publication.hash()),
            None => self.verify_with(publication, |key| publication.verify(key)),
        }
    }

    /// Like [`verify`](Self::verify), for a publication that is not parsed yet.
    pub(crate) fn verify_object(&mut self, object: &[u8]) -> Result<(), ObjectFault> {
        self.verify(&Publication::parse(object, self.profile)?)
    }

    /// Like [`verify`](Self::verify), for a caller that has the publication's hash.
    pub(crate) fn verify_hashed(
        &mut self,
        publication: &Publication<'_>,
        hash: &PublicationHash,
    ) -> Result<(), ObjectFault> {
        let Some(root) = self.signed_root(publication, hash) else {
            return self.verify_with(publication, |key| publication.verify(key));
        };
        if self.has_root(&root) {
            return self.verify_with(publication, |_| true);
        }
        let is_forged = self.forged == Some(root);
        let verdict = self.verify_with(publication, |key| !is_forged && root.verify(key));
        match verdict {
            Ok(()) => self.cache_root(root),
            Err(ObjectFault::SignatureInvalid) => self.forged = Some(root),
            Err(_) => {}
        }
        verdict
    }

    /// Computes the root of a batch-signed publication, which is not verified yet.
    pub(crate) fn signed_root(
        &mut self,
        publication: &Publication<'_>,
        hash: &PublicationHash,
    ) -> Option<SignedRoot> {
        self.paths.signed_root(publication, hash)
    }

    /// Whether this batch signature is known to be valid.
    pub(crate) fn has_root(&self, root: &SignedRoot) -> bool {
        self.roots.contains(root)
    }

    /// Caches a batch signature that was verified.
    pub(crate) fn cache_root(&mut self, root: SignedRoot) {
        if self.roots.capacity() == 0 {
            let slots = self
                .capacity()
                .saturating_mul(2)
                .clamp(MIN_ROOTS, MAX_ROOTS);
            self.roots = RootCache::new(alloc::vec![RootSlot::EMPTY; slots]);
        }
        self.roots.insert(root);
    }

    /// Checks the key, and then the signature with `is_valid`. A key is cached only after a valid
    /// signature, so forgeries cannot evict other keys.
    fn verify_with(
        &mut self,
        publication: &Publication<'_>,
        is_valid: impl FnOnce(&PublicKey) -> bool,
    ) -> Result<(), ObjectFault> {
        if let Some(cached) = self.get(&publication.publisher) {
            // An id is the hash of its key, so a different key cannot be valid.
            if cached.as_bytes() != publication.key {
                return Err(ObjectFault::KeyIdMismatch);
            }
            return match is_valid(cached) {
                true => Ok(()),
                false => Err(ObjectFault::SignatureInvalid),
            };
        }
        // WIRE.md section 6 requires checking the form before the id.
        self.stranger.take_if(|(bytes, _)| bytes != publication.key);
        let decode = || {
            (
                *publication.key,
                PublicKey::decode(self.profile, publication.key).ok(),
            )
        };
        let (_, key) = self.stranger.get_or_insert_with(decode);
        let key = key.as_ref().ok_or(ObjectFault::BadKeyForm)?;
        if key.node_id() != publication.publisher {
            return Err(ObjectFault::KeyIdMismatch);
        }
        if !is_valid(key) {
            return Err(ObjectFault::SignatureInvalid);
        }
        if let Some((_, Some(key))) = self.stranger.take() {
            self.cache(key);
        }
        Ok(())
    }

    /// The encoded key of a publisher, if it is cached.
    pub(crate) fn key_of(&mut self, publisher: &NodeId) -> Option<&[u8; 32]> {
        self.get(publisher).map(|key| key.as_bytes())
    }

    /// Looks a key up and marks it as used.
    pub(crate) fn get(&mut self, publisher: &NodeId) -> Option<&Arc<PublicKey>> {
        let slot = self.keys.mark_used(self.keys.find(publisher)?);
        slot.idle_sweeps = 0;
        slot.key.as_ref()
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
            self.keys.insert(|slot| slot.key = Some(Arc::new(key)));
        }
    }

    /// Removes keys that have not been used for a while. The owner calls this periodically.
    pub(crate) fn sweep(&mut self) {
        self.keys.retain(|slot| {
            slot.idle_sweeps += 1;
            slot.idle_sweeps <= MAX_IDLE_SWEEPS
        });
        self.keys.shrink(|_| ());
        if self.is_empty() {
            self.roots = RootCache::default();
        }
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
        self.keys.memory()
            + self.len() * size_of::<([usize; 2], PublicKey)>()
            + self.roots.capacity() * size_of::<RootSlot>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Seed;
    use crate::crypto::{SecretKey, Signer};
    use crate::wire::{BatchTree, Body, Draft};
    use crate::{RealmId, WallMs};

    #[test]
    fn a_forged_root_is_remembered_and_spares_the_genuine_one() {
        let key = SecretKey::from_seed([1; 32]);
        let tbs = [1, 2, 3].map(|seq| {
            let (mut tbs, body) = (Vec::new(), Body::Payload(&[0]));
            let draft = Draft {
                realm: RealmId::of_name("a"),
                topic: "a/b",
                publisher: key.node_id(),
                epoch: None,
                seq,
                published_at: WallMs::new(1),
                ttl_ms: None,
                one: false,
                body,
            };
            draft.encode_tbs(key.profile(), &mut tbs);
            tbs
        });
        let tree = BatchTree::new(tbs[..2].iter().map(|tbs| PublicationHash::of_tbs(tbs)));
        let batch = tree.unwrap().sign(&key).unwrap();
        let [mut genuine, mut forged] = [Vec::new(), Vec::new()];
        batch.write_object(0, &tbs[0], &mut genuine);
        batch.write_object(0, &tbs[2], &mut forged);

        let mut verifier = Verifier::new(key.profile(), 4, &mut Seed::new([2; 32]).fork("keys"));
        let invalid = Err(ObjectFault::SignatureInvalid);
        assert_eq!(verifier.verify_object(&forged), invalid);
        let parsed = Publication::parse(&forged, key.profile()).unwrap();
        assert_eq!(verifier.forged, parsed.signed_root(&parsed.hash()));
        assert!(verifier.stranger.is_some() && verifier.is_empty());
        assert_eq!(verifier.verify_object(&genuine), Ok(()));
        assert_eq!(verifier.verify_object(&forged), invalid);
    }
}
