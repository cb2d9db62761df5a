//! The tree of a batch, rebuilt from some of its leaves and the hashes between them.

use alloc::vec::Vec;

use super::{MAX_BATCH, MAX_PATH, Node, leaf, parent, path_len, siblings};
use crate::PublicationHash;

/// The caller covers every leaf exactly once, and then calls [`complete`](Self::complete).
#[derive(Debug, Default)]
pub(in crate::wire) struct PartialTree {
    count: usize,
    /// All levels, starting with the leaves.
    nodes: Vec<Node>,
    /// For each level, one bit per node that has its value.
    known: [u128; MAX_PATH + 1],
}

impl PartialTree {
    /// Begins a tree of `count` leaves.
    pub(in crate::wire) fn reset(&mut self, count: usize) {
        (self.count, self.known) = (count, Default::default());
        self.nodes.resize(2 * MAX_BATCH, Node::default());
    }

    /// Sets the node at `level` whose first leaf is `index`. Returns the leaf after its last one.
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
        let start: usize = (0..level).map(|below| self.width(below)).sum();
        *self.nodes.get_mut(start + (index >> level))? = *node;
        *self.known.get_mut(level)? |= 1 << (index >> level);
        Some(index + leaves)
    }

    pub(in crate::wire) fn insert_leaf(
        &mut self,
        index: usize,
        hash: &PublicationHash,
    ) -> Option<()> {
        self.insert(0, index, &leaf(hash)).map(drop)
    }

    /// Computes the nodes above the inserted ones, and returns the root.
    pub(in crate::wire) fn complete(&mut self) -> Option<Node> {
        const EVEN: u128 = u128::MAX / 3;
        let (mut level, mut start) = (0, 0);
        while self.width(level) > 1 {
            let (end, mut lefts) = (start + self.width(level), self.known.get(level)? & EVEN);
            while lefts != 0 {
                let left = lefts.trailing_zeros() as usize;
                lefts &= lefts - 1;
                let node = match self.nodes.get(start + left..end)? {
                    [left, right, ..] => parent(left, right),
                    odd => *odd.first()?,
                };
                *self.nodes.get_mut(end + left / 2)? = node;
                *self.known.get_mut(level + 1)? |= 1 << (left / 2);
            }
            (level, start) = (level + 1, end);
        }
        self.nodes.get(start).copied()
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
        let (path, _) = object.get_mut(start..)?.as_chunks_mut();
        for (node, sibling) in path.iter_mut().zip(siblings(index, self.count)) {
            *node = *self.nodes.get(sibling.position)?;
        }
        Some(())
    }

    fn width(&self, level: usize) -> usize {
        self.count.div_ceil(1 << level)
    }

    pub(in crate::wire) fn memory(&self) -> usize {
        self.nodes.capacity() * size_of::<Node>()
    }
}
