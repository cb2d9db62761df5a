//! A B-tree of two levels, which needs little code for each type of key and value.
//!
//! A lookup is two binary searches. A change moves the entries of one leaf. It moves the list of
//! leaves only when a leaf splits or becomes empty, which is cheap up to 100,000 entries or so. A
//! queue of any length is cheap too, because empty leaves at the front stay in the list.
//!
//! Once the leaves are on average less than a quarter full, one pass merges them. They are then at
//! least half full, so many changes share the cost of each pass. Like a node of the standard tree,
//! a leaf holds at most about twice the memory of its entries.

use alloc::vec::Vec;
use core::borrow::Borrow;
use core::cmp::Ordering;

use super::leaf::{self, SMALL};
use super::leaves::{self, IntoIter, Iter, IterMut, Place, trim};
use super::store::Store;

/// The most entries of a leaf.
pub(super) const MAX_LEAF: usize = 64;

#[derive(Clone)]
pub(crate) struct Tree<K, V> {
    /// The leaves before `first` are empty. Another leaf is empty only if it is the only one. It
    /// stays, so that a map which is often empty does not allocate for each entry.
    pub(super) leaves: Vec<Vec<(K, V)>>,
    first: usize,
    len: usize,
}

impl<K, V> Tree<K, V> {
    /// Large entries get shorter leaves, because a change moves half a leaf.
    const LEAF: usize = match size_of::<(K, V)>() {
        0..=64 => MAX_LEAF,
        65..=128 => MAX_LEAF / 2,
        _ => MAX_LEAF / 4,
    };

    /// Merges all neighbours that fit into one leaf, and removes the empty leaves.
    #[cold]
    fn merge_leaves(&mut self) {
        let Some((mut merged, others)) = self.leaves.split_first_mut() else {
            return;
        };
        for next in others {
            if merged.len() + next.len() <= Self::LEAF {
                merged.append(next);
            } else {
                merged = next;
            }
        }
        self.first = 0;
        let kept = leaves::pack(&mut self.leaves);
        self.leaves.truncate(kept);
        leaves::shrink(&mut self.leaves);
    }

    /// Returns the last leaf that begins at or before `key`, or else the first leaf.
    ///
    /// Most maps have one leaf. Without this loop, `search` is short enough to be inlined.
    #[cfg_attr(for_speed, inline(never))]
    fn find_leaf<Q: Ord + ?Sized>(&self, key: &Q) -> usize
    where
        K: Borrow<Q>,
    {
        let (mut leaf, mut end) = (self.first, self.leaves.len());
        while leaf + 1 < end {
            let middle = (leaf + end) / 2;
            match key.cmp(self.leaves[middle][0].0.borrow()) {
                Ordering::Less => end = middle,
                _ => leaf = middle,
            }
        }
        leaf
    }
}

impl<K, V> Store<K, V> for Tree<K, V> {
    type Place = Place;
    type Iter<'a>
        = Iter<'a, (K, V)>
    where
        Self: 'a,
        (K, V): 'a;
    type IterMut<'a>
        = IterMut<'a, (K, V)>
    where
        Self: 'a,
        (K, V): 'a;
    type IntoIter = IntoIter<(K, V)>;

    const EMPTY: Self = Self {
        leaves: Vec::new(),
        first: 0,
        len: 0,
    };

    fn len(&self) -> usize {
        self.len
    }

    #[cfg_attr(for_speed, inline)]
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Place, Place>
    where
        K: Borrow<Q>,
    {
        let leaf = match self.leaves.len() {
            0 | 1 => 0,
            _ => self.find_leaf(key),
        };
        match leaf::search(self.leaves.get(leaf).ok_or((0, 0))?, key) {
            Ok(at) => Ok((leaf, at)),
            Err(at) => Err((leaf, at)),
        }
    }

    fn start(&self) -> Place {
        (self.first, 0)
    }

    fn last(&self) -> Option<Place> {
        let at = self.leaves.last()?.len().checked_sub(1)?;
        Some((self.leaves.len() - 1, at))
    }

    fn end(&self) -> Place {
        (self.leaves.len(), 0)
    }

    fn behind((leaf, at): Place) -> Place {
        (leaf, at + 1)
    }

    fn at(&self, (leaf, at): Place) -> &(K, V) {
        &self.leaves[leaf][at]
    }

    fn at_mut(&mut self, (leaf, at): Place) -> &mut (K, V) {
        &mut self.leaves[leaf][at]
    }

    fn first(&self) -> Option<&(K, V)> {
        self.leaves.get(self.first)?.first()
    }

    fn seek(&mut self, place: &mut Place) -> Option<&mut (K, V)> {
        if place.1 == self.leaves.get(place.0)?.len() {
            *place = (place.0 + 1, 0);
        }
        self.leaves.get_mut(place.0)?.get_mut(place.1)
    }

    fn iter(&self) -> Self::Iter<'_> {
        self.range(self.start(), self.end())
    }

    fn iter_mut(&mut self) -> Self::IterMut<'_> {
        IterMut::new(&mut self.leaves)
    }

    fn into_iter(self) -> Self::IntoIter {
        IntoIter::new(self.leaves)
    }

    fn range(&self, from: Place, to: Place) -> Self::Iter<'_> {
        Iter::new(&self.leaves, from, to)
    }

    fn range_mut<'a>(
        &'a mut self,
        from: Place,
        to: Place,
    ) -> impl DoubleEndedIterator<Item = &'a mut (K, V)>
    where
        (K, V): 'a,
    {
        let leaves = self.leaves.iter_mut().enumerate();
        (leaves.take(to.0 + 1).skip(from.0)).flat_map(move |(leaf, entries)| {
            let start = if leaf == from.0 { from.1 } else { 0 };
            let end = if leaf == to.0 { to.1 } else { entries.len() };
            &mut entries[start.min(end)..end]
        })
    }

    #[cfg_attr(for_size, inline(never))]
    fn insert(&mut self, (mut leaf, mut at): Place, key: K, value: V) -> &mut V {
        let is_last = leaf + 1 == self.leaves.len();
        match self.leaves.get_mut(leaf) {
            None => leaves::insert(&mut self.leaves, leaf, Vec::new()),
            Some(full) if full.len() == Self::LEAF => {
                // Ascending keys leave full leaves behind.
                let appends = is_last && at == Self::LEAF;
                let split = if appends { at } else { Self::LEAF / 2 };
                let upper = full.split_off(split);
                leaves::insert(&mut self.leaves, leaf + 1, upper);
                if appends || at > split {
                    (leaf, at) = (leaf + 1, at - split);
                }
            }
            Some(_) => {}
        }
        self.len += 1;
        &mut self.leaves[leaf].insert_mut(at, (key, value)).1
    }

    #[cfg_attr(for_size, inline(never))]
    fn remove(&mut self, (leaf, at): Place) -> (K, V) {
        let entries = &mut self.leaves[leaf];
        let entry = entries.remove(at);
        self.len -= 1;
        if self.len > SMALL {
            trim(entries);
        }
        if entries.is_empty() && self.len > 0 {
            if leaf == self.first {
                self.first += 1;
            } else {
                leaves::remove(&mut self.leaves, leaf);
            }
        }
        if self.leaves.len() > 1 + self.len / (Self::LEAF / 4) {
            self.merge_leaves();
        }
        entry
    }

    fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        for entries in &mut self.leaves {
            let len = leaf::move_to_front(entries, &mut keep);
            self.len -= entries.len() - len;
            entries.truncate(len);
            if self.len > SMALL {
                trim(entries);
            }
        }
        self.merge_leaves();
    }
}
