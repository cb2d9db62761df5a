//! The tree of a batch, built from some of its leaves and the hashes between them.

use alloc::vec::Vec;

use super::{MAX_PATH, Node, leaf, parent, path_len, siblings};
use crate::PublicationHash;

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

    #[inline]
    pub(in crate::wire) fn insert_leaf(
        &mut self,
        index: usize,
        hash: &PublicationHash,
    ) -> Option<()> {
        self.set(0, index, &leaf(hash))
    }

    /// Computes the nodes above the inserted ones, and returns the root.
    pub(in crate::wire) fn complete(&mut self) -> Option<Node> {
        const EVEN: u128 = u128::MAX / 3;
        for level in 0..self.count.next_power_of_two().ilog2() as usize {
            let mut lefts = self.known.get(level)? & EVEN;
            while lefts != 0 {
                let index = (lefts.trailing_zeros() as usize) << level;
                lefts &= lefts - 1;
                let [left, right] = self.nodes.get(self.place(level, index)..)?.first_chunk()?;
                let node = match index + (1 << level) < self.count {
                    true => parent(left, right),
                    false => *left,
                };
                self.set(level + 1, index, &node)?;
            }
        }
        self.nodes.get(1).copied()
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
