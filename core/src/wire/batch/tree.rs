//! Builds and signs the Merkle tree of a batch, so that one signature covers many publications.
//!
//! Each publication then gets the signature and its own path to the root, and can be verified
//! alone.

use alloc::vec::Vec;

use super::{Node, PartialTree, is_batch_size, signed_message};
use crate::PublicationHash;
use crate::crypto::{SignError, Signer};
use crate::wire::cbor::Sink;
use crate::wire::object::{BATCH_LABEL, object_len, sign_tbs, write_batch_signature, write_front};

/// The Merkle tree over a batch of publications.
#[derive(Clone, Debug)]
pub struct BatchTree {
    nodes: PartialTree,
    root: Node,
}

impl BatchTree {
    /// Builds the tree. Returns `None` unless there are 2 to 128 hashes.
    pub fn new(hashes: impl IntoIterator<Item = PublicationHash>) -> Option<Self> {
        let (hashes, mut nodes) = (Vec::from_iter(hashes), PartialTree::default());
        is_batch_size(hashes.len()).then(|| nodes.reset(hashes.len()))?;
        nodes.insert_leaves(hashes.iter().enumerate())?;
        let root = nodes.complete()?;
        Some(Self { nodes, root })
    }

    /// Signs the root.
    ///
    /// # Errors
    /// The signer failed.
    pub fn sign(self, signer: &dyn Signer) -> Result<SignedBatch, SignError> {
        let key = signer.public_key();
        let message = signed_message(self.nodes.count() as u8, &self.root);
        Ok(SignedBatch {
            signature: sign_tbs(signer, &key, BATCH_LABEL, &message)?,
            key,
            tree: self.nodes,
        })
    }
}

/// A signed tree, from which each publication of the batch gets its object.
#[derive(Clone, Debug)]
pub struct SignedBatch {
    tree: PartialTree,
    key: [u8; 32],
    signature: [u8; 64],
}

impl SignedBatch {
    /// Appends the object of one publication. It verifies only if leaf `index` is the hash of
    /// `tbs`.
    pub fn write_object<S: Sink + ?Sized>(&self, index: usize, tbs: &[u8], out: &mut S) {
        write_front(out, &self.key, tbs.len());
        out.put(tbs);
        let place = [index, self.tree.count()];
        write_batch_signature(out, &self.signature, place, self.tree.path_len(index));
        self.tree.path(index).for_each(|node| out.put(node));
    }

    /// Returns the number of bytes that [`write_object`](Self::write_object) appends.
    pub fn object_len(&self, index: usize, tbs_len: usize) -> usize {
        let path_len = self.tree.path_len(index);
        object_len(tbs_len, self.signature.len() + 2 + path_len)
    }
}
