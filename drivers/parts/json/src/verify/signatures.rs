//! Verifies the signatures of stored publications, for the checks of an exported file and of a
//! station's log. Publications that were signed as one batch share a signature, which is checked
//! only once.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;

use tidings::PublicationHash;
use tidings::code::ObjectFault;
use tidings::crypto::{Profile, PublicKey};
use tidings::wire::{Publication, RootCache, RootSlot};

/// The most decoded keys. At this number the cache starts again.
const MAX_KEYS: usize = 4096;
const ROOTS: usize = 1024;

/// Verifies publications. The check of a station's log shares it.
pub struct Signatures {
    keys: BTreeMap<[u8; 32], PublicKey>,
    roots: RootCache<Vec<RootSlot>>,
}

impl Default for Signatures {
    fn default() -> Self {
        Self {
            keys: BTreeMap::new(),
            roots: RootCache::new(vec![RootSlot::EMPTY; ROOTS]),
        }
    }
}

impl fmt::Debug for Signatures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Signatures").finish_non_exhaustive()
    }
}

impl Signatures {
    /// Runs every check of WIRE.md section 6 except freshness.
    pub fn check<'a>(
        &mut self,
        bytes: &'a [u8],
    ) -> Result<(Publication<'a>, PublicationHash), String> {
        let invalid = |fault| format!("its signed bytes are no valid publication ({fault})");
        let publication = Publication::parse(bytes, Profile::ED25519).map_err(invalid)?;
        if self.keys.len() == MAX_KEYS {
            self.keys.clear();
        }
        let key = match self.keys.entry(*publication.key) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(slot) => {
                let key = PublicKey::decode(Profile::ED25519, publication.key);
                slot.insert(key.map_err(|_| invalid(ObjectFault::BadKeyForm))?)
            }
        };
        if key.node_id() != publication.publisher {
            return Err(invalid(ObjectFault::KeyIdMismatch));
        }
        let hash = publication.hash();
        match publication.verify_cached(key, &hash, &mut self.roots) {
            true => Ok((publication, hash)),
            false => Err(invalid(ObjectFault::SignatureInvalid)),
        }
    }
}
