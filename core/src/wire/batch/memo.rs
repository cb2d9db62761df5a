//! Caches the hashes of a batch's Merkle tree, so that neighbouring publications are verified with
//! less hashing.
//!
//! A publisher signs the Merkle root of a batch, and each member carries its path to that root.
//! The verifier keeps one memo for the members that arrive in frames of their own. It needs none
//! for a *run*, a frame with several members whose root the receiver has already computed.

use super::{MAX_PATH, Node, SignedRoot, parent};
use crate::PublicationHash;
use crate::wire::Publication;

/// The last hash at each step of a path, as `[left, right, parent]`.
///
/// Outside a run, a batch in order then costs about one node hash per member. A result is reused
/// only for identical inputs, so unverified paths cannot change a root.
#[derive(Debug, Default)]
pub(crate) struct PathMemo([Option<[Node; 3]>; MAX_PATH]);

impl PathMemo {
    /// Returns the same as [`Publication::signed_root`].
    pub(crate) fn signed_root(
        &mut self,
        publication: &Publication<'_>,
        hash: &PublicationHash,
    ) -> Option<SignedRoot> {
        // Only a member of a run has this field, which holds its root. The path is in `batch`.
        if publication.proof.is_some() {
            return publication.signed_root(hash);
        }
        let proof = publication.batch?;
        let root = proof.root_with(hash, |step, left, right| match self.0.get_mut(step) {
            Some(Some([a, b, known])) if a == left && b == right => *known,
            Some(slot) => slot.insert([*left, *right, parent(left, right)])[2],
            None => parent(left, right),
        });
        Some(proof.signed_root(publication.key, publication.raw_signature(), root))
    }
}
