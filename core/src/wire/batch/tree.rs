//! Building and signing the Merkle tree of a batch.

use alloc::vec::Vec;

use super::{Node, is_batch_size, leaf, parent, path_len, siblings, signed_message};
use crate::PublicationHash;
use crate::crypto::{SignError, Signer};
use crate::wire::cbor::Sink;
use crate::wire::object::{BATCH_LABEL, object_len, sign_tbs, write_batch_signature, write_front};

/// The Merkle tree over a batch of publications.
#[derive(Clone, Debug)]
pub struct BatchTree {
    /// All levels below the root, starting with the leaves.
    nodes: Vec<Node>,
    root: Node,
    count: u8,
}

impl BatchTree {
    /// Builds the tree. Returns `None` unless there are 2 to 128 hashes.
    pub fn new(hashes: impl IntoIterator<Item = PublicationHash>) -> Option<Self> {
        let mut nodes: Vec<Node> = hashes.into_iter().map(|hash| leaf(&hash)).collect();
        let count = is_batch_size(nodes.len()).then_some(nodes.len() as u8)?;
        let mut level = 0..nodes.len();
        while level.len() > 1 {
            for left in level.clone().step_by(2) {
                nodes.push(match nodes.get(left..level.end)? {
                    [left, right, ..] => parent(left, right),
                    odd => *odd.first()?,
                });
            }
            level = level.end..nodes.len();
        }
        let root = nodes.pop()?;
        Some(Self { nodes, root, count })
    }

    /// Signs the root.
    ///
    /// # Errors
    /// The signer failed.
    pub fn sign(self, signer: &dyn Signer) -> Result<SignedBatch, SignError> {
        let key = signer.public_key();
        let message = signed_message(self.count, &self.root);
        Ok(SignedBatch {
            signature: sign_tbs(signer, &key, BATCH_LABEL, &message)?,
            key,
            tree: self,
        })
    }

    fn path(&self, index: usize) -> impl Iterator<Item = &Node> {
        siblings(index, self.count.into()).filter_map(|sibling| self.nodes.get(sibling.position))
    }
}

/// A signed tree, from which each publication of the batch gets its object.
#[derive(Clone, Debug)]
pub struct SignedBatch {
    tree: BatchTree,
    key: [u8; 32],
    signature: [u8; 64],
}

impl SignedBatch {
    /// Appends the object of one publication. It verifies only if leaf `index` is the hash of
    /// `tbs`.
    pub fn write_object<S: Sink + ?Sized>(&self, index: usize, tbs: &[u8], out: &mut S) {
        write_front(out, &self.key, tbs.len());
        out.put(tbs);
        let place = [index, self.tree.count.into()];
        write_batch_signature(out, &self.signature, place, self.path_len(index));
        for node in self.tree.path(index) {
            out.put(node);
        }
    }

    /// Returns the number of bytes that [`write_object`](Self::write_object) appends.
    pub fn object_len(&self, index: usize, tbs_len: usize) -> usize {
        object_len(tbs_len, self.signature.len() + 2 + self.path_len(index))
    }

    fn path_len(&self, index: usize) -> usize {
        path_len(index, self.tree.count.into()) * size_of::<Node>()
    }
}
