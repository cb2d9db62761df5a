//! Rebuilds the Merkle tree of a batch from some of its leaves and the hashes between them.
//!
//! A frame with several publications of one batch omits the hashes that the receiver can compute.
//! This tree restores the full path of each publication.

use alloc::vec::Vec;

use super::{MAX_PATH, Node, leaf_input, parent_input, path_len, siblings};
use crate::PublicationHash;
use crate::crypto::sha256_all;

/// The caller covers every leaf exactly once, and then calls [`complete`](Self::complete).
#[derive(Clone, Debug, Default)]
pub(in crate::wire) struct PartialTree {
    count: usize,
    /// The root is node 1, and the children of node `n` are `2n` and `2n + 1`.
    nodes: Vec<Node>,
    /// For each level, one bit per node that has its value.
    known: [u128; MAX_PATH + 1],
}

impl PartialTree {
    /// Begins a tree of `count` leaves, which must be the size of a batch.
    pub(in crate::wire) fn reset(&mut self, count: usize) {
        (self.count, self.known) = (count, Default::default());
        self.nodes
            .resize(2 * count.next_power_of_two(), Node::default());
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    /// Sets the node at `level` whose first leaf is `index`. Returns the leaf after its last one.
    #[inline]
    pub(in crate::wire) fn insert(
        &mut self,
        level: u64,
        index: usize,
        node: &Node,
    ) -> Option<usize> {
        let level = usize::try_from(level).ok().filter(|at| *at < MAX_PATH)?;
        let leaves = 1 << level;
        if !index.is_multiple_of(leaves) || leaves >= self.count {
            return None;
        }
        self.set(level, index, node)?;
        Some(index + leaves)
    }

    /// Sets the leaves of publications, whose indices are below the count.
    pub(in crate::wire) fn insert_leaves<'a>(
        &mut self,
        leaves: impl Iterator<Item = (usize, &'a PublicationHash)>,
    ) -> Option<()> {
        let mut result = Some(());
        sha256_all(
            leaves.map(|(index, hash)| (index, leaf_input(hash))),
            |index, leaf| result = self.set(0, index, &leaf).and(result),
        );
        result
    }

    /// Computes the nodes above the inserted ones, and returns the root.
    pub(in crate::wire) fn complete(&mut self) -> Option<Node> {
        for level in 0..self.count.next_power_of_two().ilog2() as usize {
            self.complete_above(level)?;
        }
        self.nodes.get(1).copied()
    }

    /// Computes the parents of the known nodes at `level`.
    fn complete_above(&mut self, level: usize) -> Option<()> {
        const EVEN: u128 = u128::MAX / 3;
        let mut lefts = self.known.get(level)? & EVEN;
        let (first, last) = (self.place(level, 0), (self.count - 1) >> level);
        // A last node without a sibling moves up unchanged.
        if lefts & 1 << last != 0 {
            lefts ^= 1 << last;
            let node = *self.nodes.get(first + last)?;
            self.set(level + 1, last << level, &node)?;
        }
        let (above, children) = self.nodes.split_at_mut_checked(first)?;
        let known = self.known.get_mut(level + 1)?;
        let inputs = core::iter::from_fn(|| {
            let at = lefts.trailing_zeros() as usize;
            lefts &= lefts.checked_sub(1)?;
            let [left, right] = children.get(at..)?.first_chunk()?;
            Some((at / 2, parent_input(left, right)))
        });
        sha256_all(inputs, |at, parent| {
            if let Some(node) = above.get_mut(first / 2 + at) {
                *node = parent;
                *known |= 1 << at;
            }
        });
        Some(())
    }

    /// The path of a leaf in a complete tree.
    #[inline]
    pub(in crate::wire) fn path(&self, index: usize) -> impl Iterator<Item = &Node> {
        let levels = siblings(index, self.count).map(|sibling| sibling.level);
        levels.filter_map(move |level| self.nodes.get(self.place(level, index) ^ 1))
    }

    /// The length of a leaf's path, in bytes.
    #[inline]
    pub(in crate::wire) fn path_len(&self, index: usize) -> usize {
        path_len(index, self.count) * size_of::<Node>()
    }

    /// Overwrites the end of `object` with the path of a leaf.
    #[inline]
    pub(in crate::wire) fn write_path(&self, index: usize, object: &mut [u8]) -> Option<()> {
        let start = object.len().checked_sub(self.path_len(index))?;
        let mut room = object.get_mut(start..)?.as_chunks_mut().0.iter_mut();
        self.path(index)
            .try_for_each(|node| room.next().map(|place| *place = *node))
    }

    #[inline]
    fn set(&mut self, level: usize, index: usize, node: &Node) -> Option<()> {
        let place = self.place(level, index);
        *self.nodes.get_mut(place)? = *node;
        *self.known.get_mut(level)? |= 1 << (index >> level);
        Some(())
    }

    /// The number of the node at `level` that covers the leaf `index`.
    #[inline]
    fn place(&self, level: usize, index: usize) -> usize {
        (self.nodes.len() / 2 + index) >> level
    }

    pub(in crate::wire) fn memory(&self) -> usize {
        self.nodes.capacity() * size_of::<Node>()
    }
}
