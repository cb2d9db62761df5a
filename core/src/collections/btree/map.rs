//! A B-tree of two levels, which needs little code for each type of key and value.
//!
//! A lookup is two binary searches. A change moves the entries of one leaf. It moves the list of
//! leaves only when a leaf splits or becomes empty, which is cheap at the sizes of a client's
//! tables.

use alloc::vec::Vec;
use core::borrow::Borrow;
use core::cmp::Ordering;
use core::ops::{Bound, Index, RangeBounds};
use core::{fmt, iter, mem, slice};

/// The most entries of a leaf.
pub(super) const MAX_LEAF: usize = 64;

/// The index of a leaf, and an index in that leaf or at its end.
type Place = (usize, usize);

/// Each method behaves like its namesake in [`alloc::collections::BTreeMap`].
#[derive(Clone)]
pub(crate) struct BTreeMap<K, V> {
    /// A leaf is empty only if it is the only one. It stays, so that a map which is often empty
    /// does not allocate for each entry.
    pub(super) leaves: Vec<Vec<(K, V)>>,
    len: usize,
}

impl<K, V> BTreeMap<K, V> {
    pub(crate) const fn new() -> Self {
        Self {
            leaves: Vec::new(),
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
        Iter {
            leaves: &self.leaves,
            from: (0, 0),
            to: (self.leaves.len(), 0),
        }
    }

    pub(crate) fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut {
            leaves: self.leaves.iter_mut(),
            leaf: [].iter_mut(),
        }
    }

    pub(crate) fn keys(&self) -> Keys<'_, K, V> {
        Keys {
            entries: self.iter(),
            len: self.len,
        }
    }

    pub(crate) fn values(&self) -> Values<'_, K, V> {
        Values(self.iter())
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    pub(crate) fn into_values(self) -> impl Iterator<Item = V> {
        self.into_iter().map(|(_, value)| value)
    }

    pub(crate) fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        let place = (0, 0);
        (self.len > 0).then_some(OccupiedEntry { map: self, place })
    }

    pub(crate) fn pop_first(&mut self) -> Option<(K, V)> {
        (self.len > 0).then(|| self.remove_at((0, 0)))
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        let mut place = (0, 0);
        while let Some((key, value)) = self.seek(&mut place) {
            match keep(key, value) {
                true => place.1 += 1,
                false => drop(self.remove_at(place)),
            }
        }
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
        const HALF: usize = MAX_LEAF / 2;
        match self.leaves.get_mut(leaf) {
            None => self.leaves.insert(leaf, Vec::new()),
            Some(full) if full.len() == MAX_LEAF => {
                let upper = full.split_off(HALF);
                self.leaves.insert(leaf + 1, upper);
                if at > HALF {
                    (leaf, at) = (leaf + 1, at - HALF);
                }
            }
            Some(_) => {}
        }
        self.len += 1;
        &mut self.leaves[leaf].insert_mut(at, (key, value)).1
    }

    /// Afterwards, `seek` finds the following entry from the same place.
    fn remove_at(&mut self, (leaf, at): Place) -> (K, V) {
        let entries = &mut self.leaves[leaf];
        let entry = entries.remove(at);
        // Leaves never merge, so each returns the memory that it no longer needs.
        if entries.capacity() > 4 * (entries.len() + 1) {
            entries.shrink_to(2 * entries.len());
        }
        self.len -= 1;
        if entries.is_empty() && self.len > 0 {
            self.leaves.remove(leaf);
        }
        entry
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

    pub(crate) fn range(&self, keys: impl RangeBounds<K>) -> Iter<'_, K, V> {
        let to = match keys.end_bound() {
            Bound::Included(key) => self.after(key),
            Bound::Excluded(key) => self.before(key),
            Bound::Unbounded => (self.leaves.len(), 0),
        };
        Iter {
            leaves: &self.leaves,
            from: self.start(&keys),
            to,
        }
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
                    return Some(self.remove_at(place));
                }
                place.1 += 1;
            }
        })
    }

    fn start(&self, keys: &impl RangeBounds<K>) -> Place {
        match keys.start_bound() {
            Bound::Included(key) => self.before(key),
            Bound::Excluded(key) => self.after(key),
            Bound::Unbounded => (0, 0),
        }
    }

    fn before(&self, key: &K) -> Place {
        self.search(key).unwrap_or_else(|place| place)
    }

    fn after(&self, key: &K) -> Place {
        match self.search(key) {
            Ok((leaf, at)) => (leaf, at + 1),
            Err(place) => place,
        }
    }

    /// Returns the place of `key`, or else the place at which to insert it.
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Place, Place>
    where
        K: Borrow<Q>,
    {
        // Each step compares `key` with one entry. The first steps choose among the leaves.
        let (mut leaf, mut low, mut high) = (None, 1, self.leaves.len());
        loop {
            if low < high {
                let middle = (low + high) / 2;
                let place = leaf.map_or((middle, 0), |leaf| (leaf, middle));
                match key.cmp(self.leaves[place.0][place.1].0.borrow()) {
                    Ordering::Less => high = middle,
                    Ordering::Equal => return Ok(place),
                    Ordering::Greater => low = middle + 1,
                }
            } else if let Some(leaf) = leaf {
                return Err((leaf, low));
            } else {
                high = self.leaves.get(low - 1).map_or(0, Vec::len);
                (leaf, low) = (Some(low - 1), 0);
            }
        }
    }
}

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
        IntoIter(self)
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
        self.map.remove_at(self.place).1
    }
}

pub(crate) struct Iter<'a, K, V> {
    leaves: &'a [Vec<(K, V)>],
    from: Place,
    to: Place,
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        while self.from < self.to {
            if let Some((key, value)) = self.leaves[self.from.0].get(self.from.1) {
                self.from.1 += 1;
                return Some((key, value));
            }
            self.from = (self.from.0 + 1, 0);
        }
        None
    }
}

pub(crate) struct Keys<'a, K, V> {
    entries: Iter<'a, K, V>,
    len: usize,
}

impl<K, V> Clone for Keys<'_, K, V> {
    fn clone(&self) -> Self {
        let entries = self.entries.clone();
        Self { entries, ..*self }
    }
}

impl<'a, K, V> Iterator for Keys<'a, K, V> {
    type Item = &'a K;

    fn next(&mut self) -> Option<&'a K> {
        let (key, _) = self.entries.next()?;
        self.len -= 1;
        Some(key)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.len, Some(self.len))
    }
}

impl<K, V> ExactSizeIterator for Keys<'_, K, V> {}

pub(crate) struct Values<'a, K, V>(Iter<'a, K, V>);

impl<K, V> Clone for Values<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<'a, K, V> Iterator for Values<'a, K, V> {
    type Item = &'a V;

    fn next(&mut self) -> Option<&'a V> {
        self.0.next().map(|(_, value)| value)
    }
}

pub(crate) struct IterMut<'a, K, V> {
    leaves: slice::IterMut<'a, Vec<(K, V)>>,
    leaf: slice::IterMut<'a, (K, V)>,
}

impl<'a, K, V> Iterator for IterMut<'a, K, V> {
    type Item = (&'a K, &'a mut V);

    fn next(&mut self) -> Option<Self::Item> {
        if self.leaf.len() == 0 {
            self.leaf = self.leaves.next()?.iter_mut();
        }
        self.leaf.next().map(|(key, value)| (&*key, value))
    }
}

pub(crate) struct IntoIter<K, V>(BTreeMap<K, V>);

impl<K, V> Iterator for IntoIter<K, V> {
    type Item = (K, V);

    fn next(&mut self) -> Option<(K, V)> {
        self.0.pop_first()
    }
}
