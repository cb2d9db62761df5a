//! The ordered map, on either kind of [`Store`].

use core::borrow::Borrow;
use core::marker::PhantomData;
use core::ops::{Bound, Index, RangeBounds};
use core::{fmt, iter, mem};

use super::iter::{Iter, IterMut, Keys, Values};
use super::store::Store;

/// Each method behaves like its namesake in [`alloc::collections::BTreeMap`].
#[derive(Clone)]
pub(crate) struct Map<K, V, S> {
    pub(super) store: S,
    entries: PhantomData<(K, V)>,
}

impl<K, V, S: Store<K, V>> Map<K, V, S> {
    pub(crate) const fn new() -> Self {
        Self {
            store: S::EMPTY,
            entries: PhantomData,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.store.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::new();
    }

    pub(crate) fn iter(&self) -> Iter<S::Iter<'_>> {
        Iter(self.store.iter())
    }

    pub(crate) fn iter_mut(&mut self) -> IterMut<S::IterMut<'_>> {
        IterMut(self.store.iter_mut())
    }

    pub(crate) fn keys(&self) -> Keys<S::Iter<'_>> {
        let (entries, len) = (self.store.iter(), self.len());
        Keys { entries, len }
    }

    pub(crate) fn values(&self) -> Values<S::Iter<'_>> {
        Values(self.store.iter())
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
        let (key, value) = self.store.first()?;
        Some((key, value))
    }

    pub(crate) fn last_key_value(&self) -> Option<(&K, &V)> {
        let (key, value) = self.store.at(self.store.last()?);
        Some((key, value))
    }

    pub(crate) fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V, S>> {
        let place = self.store.start();
        (!self.is_empty()).then_some(OccupiedEntry { map: self, place })
    }

    pub(crate) fn last_entry(&mut self) -> Option<OccupiedEntry<'_, K, V, S>> {
        let place = self.store.last()?;
        Some(OccupiedEntry { map: self, place })
    }

    pub(crate) fn pop_first(&mut self) -> Option<(K, V)> {
        (!self.is_empty()).then(|| self.store.remove(self.store.start()))
    }

    pub(crate) fn retain(&mut self, keep: impl FnMut(&K, &mut V) -> bool) {
        self.store.retain(keep);
    }

    fn value_at(&mut self, place: S::Place) -> &mut V {
        &mut self.store.at_mut(place).1
    }
}

impl<K: Ord, V, S: Store<K, V>> Map<K, V, S> {
    pub(crate) fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.store.search(key).is_ok()
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        Some(&self.store.at(self.store.search(key).ok()?).1)
    }

    pub(crate) fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        Some(self.value_at(self.store.search(key).ok()?))
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.store.search(&key) {
            Ok(place) => Some(mem::replace(self.value_at(place), value)),
            Err(place) => {
                self.store.insert(place, key, value);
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
        Some(self.store.remove(self.store.search(key).ok()?))
    }

    pub(crate) fn entry(&mut self, key: K) -> Entry<'_, K, V, S> {
        match self.store.search(&key) {
            Ok(place) => Entry::Occupied(OccupiedEntry { map: self, place }),
            Err(place) => Entry::Vacant(VacantEntry {
                map: self,
                place,
                key,
            }),
        }
    }

    pub(crate) fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, keys: R) -> Iter<S::Iter<'_>>
    where
        K: Borrow<Q>,
    {
        Iter(self.store.range(self.start(&keys), self.end(&keys)))
    }

    pub(crate) fn range_mut(
        &mut self,
        keys: impl RangeBounds<K>,
    ) -> impl DoubleEndedIterator<Item = (&K, &mut V)> {
        let (from, to) = (self.start(&keys), self.end(&keys));
        IterMut(self.store.range_mut(from, to))
    }

    pub(crate) fn extract_if(
        &mut self,
        keys: impl RangeBounds<K>,
        mut select: impl FnMut(&K, &mut V) -> bool,
    ) -> impl Iterator<Item = (K, V)> {
        let mut place = self.start(&keys);
        iter::from_fn(move || {
            loop {
                let (key, value) = self
                    .store
                    .seek(&mut place)
                    .filter(|it| keys.contains(&it.0))?;
                if select(key, value) {
                    let entry = self.store.remove(place);
                    place = self.before(&entry.0);
                    return Some(entry);
                }
                place = S::behind(place);
            }
        })
    }

    fn start<Q: Ord + ?Sized>(&self, keys: &impl RangeBounds<Q>) -> S::Place
    where
        K: Borrow<Q>,
    {
        match keys.start_bound() {
            Bound::Included(key) => self.before(key),
            Bound::Excluded(key) => self.after(key),
            Bound::Unbounded => self.store.start(),
        }
    }

    fn end<Q: Ord + ?Sized>(&self, keys: &impl RangeBounds<Q>) -> S::Place
    where
        K: Borrow<Q>,
    {
        match keys.end_bound() {
            Bound::Included(key) => self.after(key),
            Bound::Excluded(key) => self.before(key),
            Bound::Unbounded => self.store.end(),
        }
    }

    fn before<Q: Ord + ?Sized>(&self, key: &Q) -> S::Place
    where
        K: Borrow<Q>,
    {
        self.store.search(key).unwrap_or_else(|place| place)
    }

    fn after<Q: Ord + ?Sized>(&self, key: &Q) -> S::Place
    where
        K: Borrow<Q>,
    {
        match self.store.search(key) {
            Ok(place) => S::behind(place),
            Err(place) => place,
        }
    }
}

/// The standard map is `Unpin` with any entries, and so must be the public types that hold a map.
impl<K, V, S> Unpin for Map<K, V, S> {}

impl<K, V, S: Store<K, V>> Default for Map<K, V, S> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug, S: Store<K, V>> fmt::Debug for Map<K, V, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: PartialEq, V: PartialEq, S: Store<K, V>> PartialEq for Map<K, V, S> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().eq(other)
    }
}

impl<K: Eq, V: Eq, S: Store<K, V>> Eq for Map<K, V, S> {}

impl<K: Ord, V, S: Store<K, V>> Index<&K> for Map<K, V, S> {
    type Output = V;

    fn index(&self, key: &K) -> &V {
        self.get(key).expect("the map has the key")
    }
}

impl<K: Ord, V, S: Store<K, V>> Extend<(K, V)> for Map<K, V, S> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V, S: Store<K, V>> FromIterator<(K, V)> for Map<K, V, S> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K, V, S: Store<K, V>> IntoIterator for Map<K, V, S> {
    type Item = (K, V);
    type IntoIter = S::IntoIter;

    fn into_iter(self) -> S::IntoIter {
        self.store.into_iter()
    }
}

impl<'a, K, V, S: Store<K, V>> IntoIterator for &'a Map<K, V, S> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<S::Iter<'a>>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V, S: Store<K, V>> IntoIterator for &'a mut Map<K, V, S> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<S::IterMut<'a>>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

pub(crate) enum Entry<'a, K, V, S: Store<K, V>> {
    Occupied(OccupiedEntry<'a, K, V, S>),
    Vacant(VacantEntry<'a, K, V, S>),
}

pub(crate) struct OccupiedEntry<'a, K, V, S: Store<K, V>> {
    map: &'a mut Map<K, V, S>,
    place: S::Place,
}

pub(crate) struct VacantEntry<'a, K, V, S: Store<K, V>> {
    map: &'a mut Map<K, V, S>,
    place: S::Place,
    key: K,
}

impl<'a, K, V, S: Store<K, V>> Entry<'a, K, V, S> {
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
            Self::Vacant(VacantEntry { map, place, key }) => map.store.insert(place, key, value()),
        }
    }
}

impl<K, V, S: Store<K, V>> OccupiedEntry<'_, K, V, S> {
    pub(crate) fn key(&self) -> &K {
        &self.map.store.at(self.place).0
    }

    pub(crate) fn get(&self) -> &V {
        &self.map.store.at(self.place).1
    }

    pub(crate) fn get_mut(&mut self) -> &mut V {
        self.map.value_at(self.place)
    }

    pub(crate) fn remove(self) -> V {
        self.remove_entry().1
    }

    pub(crate) fn remove_entry(self) -> (K, V) {
        self.map.store.remove(self.place)
    }
}
