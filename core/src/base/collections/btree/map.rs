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
use core::ops::{Bound, Index, RangeBounds};
use core::{fmt, iter, mem};

use super::iter::{IntoIter, Iter, IterMut, Keys, Values};
use super::leaves::{self, Place, trim};

/// The most entries of a leaf.
pub(super) const MAX_LEAF: usize = 64;

/// A map of up to this many entries keeps its memory, so that it does not allocate for each change.
const SMALL: usize = 4;

/// Each method behaves like its namesake in [`alloc::collections::BTreeMap`].
#[derive(Clone)]
pub(crate) struct BTreeMap<K, V> {
    /// The leaves before `first` are empty. Another leaf is empty only if it is the only one. It
    /// stays, so that a map which is often empty does not allocate for each entry.
    pub(super) leaves: Vec<Vec<(K, V)>>,
    first: usize,
    len: usize,
}

impl<K, V> BTreeMap<K, V> {
    /// Large entries get shorter leaves, because a change moves half a leaf.
    const LEAF: usize = match size_of::<(K, V)>() {
        0..=64 => MAX_LEAF,
        65..=128 => MAX_LEAF / 2,
        _ => MAX_LEAF / 4,
    };

    pub(crate) const fn new() -> Self {
        Self {
            leaves: Vec::new(),
            first: 0,
            len: 0,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::new();
    }

    pub(crate) fn iter(&self) -> Iter<'_, K, V> {
        Iter::new(&self.leaves, (self.first, 0), (self.leaves.len(), 0))
    }

    pub(crate) fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut::new(&mut self.leaves)
    }

    pub(crate) fn keys(&self) -> Keys<'_, K, V> {
        Keys::new(self.iter(), self.len)
    }

    pub(crate) fn values(&self) -> Values<'_, K, V> {
        Values::new(self.iter())
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    pub(crate) fn into_keys(self) -> impl Iterator<Item = K> {
        self.into_iter().map(|(key, _)| key)
    }

    pub(crate) fn into_values(self) -> impl Iterator<Item = V> {
        self.into_iter().map(|(_, value)| value)
    }

    pub(crate) fn first_key_value(&self) -> Option<(&K, &V)> {
        let (key, value) = self.leaves.get(self.first)?.first()?;
        Some((key, value))
    }

    pub(crate) fn last_key_value(&self) -> Option<(&K, &V)> {
        let (key, value) = self.leaves.last()?.last()?;
        Some((key, value))
    }

    pub(crate) fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        let place = (self.first, 0);
        (self.len > 0).then_some(OccupiedEntry { map: self, place })
    }

    pub(crate) fn last_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        let at = self.leaves.last()?.len().checked_sub(1)?;
        let place = (self.leaves.len() - 1, at);
        Some(OccupiedEntry { map: self, place })
    }

    pub(crate) fn pop_first(&mut self) -> Option<(K, V)> {
        (self.len > 0).then(|| self.remove_at((self.first, 0)))
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        for entries in &mut self.leaves {
            let mut len = 0;
            for at in 0..entries.len() {
                let (key, value) = &mut entries[at];
                if keep(key, value) {
                    entries.swap(len, at);
                    len += 1;
                }
            }
            self.len -= entries.len() - len;
            entries.truncate(len);
            if self.len > SMALL {
                trim(entries);
            }
        }
        self.merge_leaves();
    }

    /// Returns the entry at `place`. From the end of a leaf, `place` first moves to the next one.
    fn seek(&mut self, place: &mut Place) -> Option<&mut (K, V)> {
        if place.1 == self.leaves.get(place.0)?.len() {
            *place = (place.0 + 1, 0);
        }
        self.leaves.get_mut(place.0)?.get_mut(place.1)
    }

    fn value_at(&mut self, (leaf, at): Place) -> &mut V {
        &mut self.leaves[leaf][at].1
    }

    fn insert_at(&mut self, (mut leaf, mut at): Place, key: K, value: V) -> &mut V {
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

    /// Afterwards, any other entry may have a new place.
    fn remove_at(&mut self, (leaf, at): Place) -> (K, V) {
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
}

impl<K: Ord, V> BTreeMap<K, V> {
    pub(crate) fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.search(key).is_ok()
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let (leaf, at) = self.search(key).ok()?;
        Some(&self.leaves[leaf][at].1)
    }

    pub(crate) fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        Some(self.value_at(self.search(key).ok()?))
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.search(&key) {
            Ok(place) => Some(mem::replace(self.value_at(place), value)),
            Err(place) => {
                self.insert_at(place, key, value);
                None
            }
        }
    }

    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.remove_entry(key).map(|(_, value)| value)
    }

    pub(crate) fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        Some(self.remove_at(self.search(key).ok()?))
    }

    pub(crate) fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        match self.search(&key) {
            Ok(place) => Entry::Occupied(OccupiedEntry { map: self, place }),
            Err(place) => Entry::Vacant(VacantEntry {
                map: self,
                place,
                key,
            }),
        }
    }

    pub(crate) fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, keys: R) -> Iter<'_, K, V>
    where
        K: Borrow<Q>,
    {
        Iter::new(&self.leaves, self.start(&keys), self.end(&keys))
    }

    pub(crate) fn range_mut(
        &mut self,
        keys: impl RangeBounds<K>,
    ) -> impl DoubleEndedIterator<Item = (&K, &mut V)> {
        let (from, to) = (self.start(&keys), self.end(&keys));
        let leaves = self.leaves.iter_mut().enumerate();
        let entries = (leaves.take(to.0 + 1).skip(from.0)).flat_map(move |(leaf, entries)| {
            let start = if leaf == from.0 { from.1 } else { 0 };
            let end = if leaf == to.0 { to.1 } else { entries.len() };
            &mut entries[start.min(end)..end]
        });
        entries.map(|(key, value)| (&*key, value))
    }

    pub(crate) fn extract_if(
        &mut self,
        keys: impl RangeBounds<K>,
        mut select: impl FnMut(&K, &mut V) -> bool,
    ) -> impl Iterator<Item = (K, V)> {
        let mut place = self.start(&keys);
        iter::from_fn(move || {
            loop {
                let (key, value) = self.seek(&mut place).filter(|it| keys.contains(&it.0))?;
                if select(key, value) {
                    let entry = self.remove_at(place);
                    place = self.before(&entry.0);
                    return Some(entry);
                }
                place.1 += 1;
            }
        })
    }

    fn start<Q: Ord + ?Sized>(&self, keys: &impl RangeBounds<Q>) -> Place
    where
        K: Borrow<Q>,
    {
        match keys.start_bound() {
            Bound::Included(key) => self.before(key),
            Bound::Excluded(key) => self.after(key),
            Bound::Unbounded => (self.first, 0),
        }
    }

    fn end<Q: Ord + ?Sized>(&self, keys: &impl RangeBounds<Q>) -> Place
    where
        K: Borrow<Q>,
    {
        match keys.end_bound() {
            Bound::Included(key) => self.after(key),
            Bound::Excluded(key) => self.before(key),
            Bound::Unbounded => (self.leaves.len(), 0),
        }
    }

    fn before<Q: Ord + ?Sized>(&self, key: &Q) -> Place
    where
        K: Borrow<Q>,
    {
        self.search(key).unwrap_or_else(|place| place)
    }

    fn after<Q: Ord + ?Sized>(&self, key: &Q) -> Place
    where
        K: Borrow<Q>,
    {
        match self.search(key) {
            Ok((leaf, at)) => (leaf, at + 1),
            Err(place) => place,
        }
    }

    /// Returns the place of `key`, or else the place at which to insert it.
    #[cfg_attr(for_speed, inline)]
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Place, Place>
    where
        K: Borrow<Q>,
    {
        let leaf = match self.leaves.len() {
            0 | 1 => 0,
            _ => self.find_leaf(key),
        };
        let entries = self.leaves.get(leaf).ok_or((0, 0))?;
        let (mut low, mut high) = (0, entries.len());
        while low < high {
            let middle = (low + high) / 2;
            match key.cmp(entries[middle].0.borrow()) {
                Ordering::Less => high = middle,
                Ordering::Equal => return Ok((leaf, middle)),
                Ordering::Greater => low = middle + 1,
            }
        }
        Err((leaf, low))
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

/// The standard map is `Unpin` with any entries, and so must be the public types that hold a map.
impl<K, V> Unpin for BTreeMap<K, V> {}

impl<K, V> Default for BTreeMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for BTreeMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for BTreeMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other)
    }
}

impl<K: Eq, V: Eq> Eq for BTreeMap<K, V> {}

impl<K: Ord, V> Index<&K> for BTreeMap<K, V> {
    type Output = V;

    fn index(&self, key: &K) -> &V {
        self.get(key).expect("the map has the key")
    }
}

impl<K: Ord, V> Extend<(K, V)> for BTreeMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for BTreeMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K, V> IntoIterator for BTreeMap<K, V> {
    type Item = (K, V);
    type IntoIter = IntoIter<K, V>;

    fn into_iter(self) -> IntoIter<K, V> {
        IntoIter::new(self.leaves)
    }
}

impl<'a, K, V> IntoIterator for &'a BTreeMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut BTreeMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

pub(crate) enum Entry<'a, K, V> {
    Occupied(OccupiedEntry<'a, K, V>),
    Vacant(VacantEntry<'a, K, V>),
}

pub(crate) struct OccupiedEntry<'a, K, V> {
    map: &'a mut BTreeMap<K, V>,
    place: Place,
}

pub(crate) struct VacantEntry<'a, K, V> {
    map: &'a mut BTreeMap<K, V>,
    place: Place,
    key: K,
}

impl<'a, K, V> Entry<'a, K, V> {
    pub(crate) fn and_modify(mut self, modify: impl FnOnce(&mut V)) -> Self {
        if let Self::Occupied(entry) = &mut self {
            modify(entry.get_mut());
        }
        self
    }

    pub(crate) fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }

    pub(crate) fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    pub(crate) fn or_insert_with(self, value: impl FnOnce() -> V) -> &'a mut V {
        match self {
            Self::Occupied(OccupiedEntry { map, place }) => map.value_at(place),
            Self::Vacant(VacantEntry { map, place, key }) => map.insert_at(place, key, value()),
        }
    }
}

impl<K, V> OccupiedEntry<'_, K, V> {
    pub(crate) fn key(&self) -> &K {
        &self.map.leaves[self.place.0][self.place.1].0
    }

    pub(crate) fn get(&self) -> &V {
        &self.map.leaves[self.place.0][self.place.1].1
    }

    pub(crate) fn get_mut(&mut self) -> &mut V {
        self.map.value_at(self.place)
    }

    pub(crate) fn remove(self) -> V {
        self.remove_entry().1
    }

    pub(crate) fn remove_entry(self) -> (K, V) {
        self.map.remove_at(self.place)
    }
}
