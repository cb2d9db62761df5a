//! Verifies *batch signatures*, with which a publisher signs many publications at once to save CPU
//! time (WIRE.md section 6.4).
//!
//! One signature covers the root of a Merkle tree. Each publication carries the path from its own
//! leaf to that root, so a receiver can verify it without the rest of the batch.

#[cfg(feature = "alloc")]
mod memo;
#[cfg(feature = "alloc")]
mod partial;
mod roots;
#[cfg(feature = "alloc")]
mod tree;

#[cfg(feature = "alloc")]
pub(crate) use self::memo::PathMemo;
#[cfg(feature = "alloc")]
pub(super) use self::partial::PartialTree;
pub use self::roots::{RootCache, RootSlot};
#[cfg(feature = "alloc")]
pub use self::tree::{BatchTree, SignedBatch};
use crate::PublicationHash;
use crate::crypto::sha256;

/// The maximum number of publications under one signature.
pub const MAX_BATCH: usize = 128;

/// The maximum number of bytes by which a batch-signed object exceeds the singly signed one.
// The index, the count, the longest path, and one more byte for the head of `signature`.
pub const MAX_BATCH_OVERHEAD: usize = 2 + MAX_PATH * size_of::<Node>() + 1;

pub(super) const MAX_PATH: usize = MAX_BATCH.ilog2() as usize;

pub(super) type Node = [u8; 32];

/// The hashes that the receiver of a run has computed for one member. Its signature is unchecked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Proof {
    pub(crate) hash: PublicationHash,
    /// The node to which the member's path leads.
    pub(super) root: Node,
}

/// The place of a publication in its batch: well formed, not yet verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchProof<'a> {
    index: u8,
    count: u8,
    path: &'a [Node],
}

impl<'a> BatchProof<'a> {
    /// Parses the bytes that follow the first 64 of `signature`.
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (&[index, count], path) = bytes.split_first_chunk()?;
        let (path, []) = path.as_chunks() else {
            return None;
        };
        let valid = is_batch_size(count.into())
            && index < count
            && path.len() == path_len(index.into(), count.into());
        valid.then_some(Self { index, count, path })
    }

    /// Returns the publication's index in the batch, starting at 0.
    pub const fn index(&self) -> u8 {
        self.index
    }

    /// Returns the number of publications in the batch.
    pub const fn count(&self) -> u8 {
        self.count
    }

    /// Computes the root that the path leads to from the publication with this hash.
    pub fn root(&self, hash: &PublicationHash) -> [u8; 32] {
        self.root_with(hash, |_, left, right| parent(left, right))
    }

    /// Follows the path. `parent` gets the number of each step and its two nodes.
    fn root_with(
        &self,
        hash: &PublicationHash,
        mut parent: impl FnMut(usize, &Node, &Node) -> Node,
    ) -> Node {
        let steps = siblings(self.index.into(), self.count.into()).zip(self.path);
        let mut node = sha256(&leaf_input(hash));
        for (step, (sibling, other)) in steps.enumerate() {
            node = match sibling.is_left {
                true => parent(step, other, &node),
                false => parent(step, &node, other),
            };
        }
        node
    }

    /// Pairs a signature with the `root` that this path leads to.
    pub(super) fn signed_root(
        &self,
        key: &[u8; 32],
        signature: &[u8; 64],
        root: Node,
    ) -> SignedRoot {
        SignedRoot {
            root,
            count: self.count,
            key: *key,
            signature: *signature,
        }
    }
}

#[cfg(feature = "alloc")]
impl<'a> BatchProof<'a> {
    pub(super) fn new(index: u8, count: u8, path: &'a [Node]) -> Self {
        Self { index, count, path }
    }

    pub(super) fn path(&self) -> &'a [Node] {
        self.path
    }

    /// The nodes below the level `below` that cover earlier leaves, from left to right.
    pub(super) fn left_of(&self, below: usize) -> impl Iterator<Item = (usize, &'a Node)> {
        let nodes: heapless::Vec<_, MAX_PATH> = self.side(true, below).collect();
        (0..nodes.len())
            .rev()
            .filter_map(move |at| nodes.get(at).copied())
    }

    /// The nodes below the level `below` that cover later leaves, from left to right.
    pub(super) fn right_of(&self, below: usize) -> impl Iterator<Item = (usize, &'a Node)> {
        self.side(false, below)
    }

    fn side(&self, is_left: bool, below: usize) -> impl Iterator<Item = (usize, &'a Node)> {
        let steps = siblings(self.index.into(), self.count.into()).zip(self.path);
        steps.filter_map(move |(sibling, node)| {
            (sibling.is_left == is_left && sibling.level < below).then_some((sibling.level, node))
        })
    }
}

/// All inputs of a batch's signature check. Equal values therefore have the same verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SignedRoot {
    root: Node,
    count: u8,
    key: [u8; 32],
    signature: [u8; 64],
}

/// One node of a path.
struct Sibling {
    #[cfg_attr(
        not(feature = "alloc"),
        expect(dead_code, reason = "for trees and runs")
    )]
    level: usize,
    is_left: bool,
}

/// Iterates over the path of leaf `index` in a tree of `count` leaves, from the leaf upwards.
#[inline]
fn siblings(index: usize, count: usize) -> impl Iterator<Item = Sibling> {
    (0..MAX_PATH).filter_map(move |level| {
        let (other, is_left) = ((index >> level) ^ 1, (index >> level) & 1 == 1);
        // An odd last node has no sibling and moves up unchanged.
        (other << level < count).then_some(Sibling { level, is_left })
    })
}

/// The number of nodes in the path of leaf `index`, which is below `count`.
#[inline]
fn path_len(index: usize, count: usize) -> usize {
    // Above the level at which it meets the last leaf, a leaf has only siblings on its left.
    let below = usize::BITS - (index ^ (count - 1)).leading_zeros();
    (below + (index >> below).count_ones()) as usize
}

pub(super) fn is_batch_size(count: usize) -> bool {
    (2..=MAX_BATCH).contains(&count)
}

fn parent(left: &Node, right: &Node) -> Node {
    sha256(&parent_input(left, right))
}

/// The bytes whose hash is a leaf.
#[inline]
fn leaf_input(hash: &PublicationHash) -> [u8; 49] {
    let mut input = [0; 49];
    input[1..].copy_from_slice(hash.as_bytes());
    input
}

#[inline]
fn parent_input(left: &Node, right: &Node) -> [u8; 65] {
    let mut input = [1; 65];
    input[1..33].copy_from_slice(left);
    input[33..].copy_from_slice(right);
    input
}

/// Returns count ‖ root, which takes the place of `tbs` in the signed bytes.
fn signed_message(count: u8, root: &Node) -> [u8; 33] {
    let mut message = [count; 33];
    let [_, rest @ ..] = &mut message;
    *rest = *root;
    message
}
