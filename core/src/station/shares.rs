//! Tracks which node uses how much of a shared limit, so that the largest user gives way first.
//!
//! The station uses this for the filters that it still records after their last subscriber has
//! left, and for the subscriptions of a crowded filter, among others. `Shares` only counts and
//! sorts. Its owner enforces the limit.

use crate::NodeId;
use crate::collections::btree::{BTreeMap, BTreeSet};

/// Items of type `K`, each charged to one node.
#[derive(Debug)]
pub(super) struct Shares<K> {
    items: BTreeMap<NodeId, BTreeSet<K>>,
    by_count: BTreeSet<(usize, NodeId)>,
    len: usize,
}

impl<K> Default for Shares<K> {
    fn default() -> Self {
        Self {
            items: BTreeMap::new(),
            by_count: BTreeSet::new(),
            len: 0,
        }
    }
}

impl<K: Ord> Shares<K> {
    pub(super) fn insert(&mut self, node: NodeId, item: K) {
        self.update(node, |items| items.insert(item));
    }

    pub(super) fn remove(&mut self, node: NodeId, item: &K) {
        self.update(node, |items| items.remove(item));
    }

    fn update(&mut self, node: NodeId, change: impl FnOnce(&mut BTreeSet<K>) -> bool) {
        let mut items = self.items.remove(&node).unwrap_or_default();
        self.by_count.remove(&(items.len(), node));
        self.len -= items.len();
        change(&mut items);
        self.len += items.len();
        if !items.is_empty() {
            self.by_count.insert((items.len(), node));
            self.items.insert(node, items);
        }
    }

    /// The number of items charged to `node`.
    pub(super) fn count(&self, node: &NodeId) -> usize {
        self.items.get(node).map_or(0, BTreeSet::len)
    }

    /// Every item with the count of its node: the largest node first, its items in order.
    pub(super) fn largest_first(&self) -> impl Iterator<Item = (usize, &K)> {
        let nodes = self.by_count.iter().rev();
        let sets = nodes.filter_map(|(_, node)| self.items.get(node));
        sets.flat_map(|items| items.iter().map(|item| (items.len(), item)))
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn memory(&self) -> usize {
        self.len * 2 * size_of::<K>() + self.items.len() * 192
    }
}
