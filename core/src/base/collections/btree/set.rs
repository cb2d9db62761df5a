//! An ordered set on top of the core's compact `BTreeMap`. It replaces the standard set, because it
//! compiles to less code.

use core::borrow::Borrow;
use core::ops::RangeBounds;
use core::{fmt, iter};

use super::iter::{Keys, Range};
use super::map::Map;
use super::store::Store;

/// Each method behaves like its namesake in [`alloc::collections::BTreeSet`].
#[derive(Clone)]
pub(crate) struct Set<K, S>(Map<K, (), S>);

impl<K, S: Store<K, ()>> Set<K, S> {
    pub(crate) const fn new() -> Self {
        Self(Map::new())
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn iter(&self) -> Keys<S::Iter<'_>> {
        self.0.keys()
    }

    pub(crate) fn first(&self) -> Option<&K> {
        self.0.first_key_value().map(|(key, ())| key)
    }

    pub(crate) fn last(&self) -> Option<&K> {
        self.0.last_key_value().map(|(key, ())| key)
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    pub(crate) fn pop_first(&mut self) -> Option<K> {
        self.0.pop_first().map(|(key, ())| key)
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&K) -> bool) {
        self.0.retain(|key, ()| keep(key));
    }
}

impl<K: Ord, S: Store<K, ()>> Set<K, S> {
    pub(crate) fn contains<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.0.contains_key(key)
    }

    pub(crate) fn insert(&mut self, key: K) -> bool {
        self.0.insert(key, ()).is_none()
    }

    pub(crate) fn remove(&mut self, key: &K) -> bool {
        self.0.remove(key).is_some()
    }

    pub(crate) fn append(&mut self, other: &mut Self) {
        self.extend(core::mem::take(other));
    }

    pub(crate) fn range(&self, keys: impl RangeBounds<K>) -> Range<S::Iter<'_>> {
        Range(self.0.range(keys).0)
    }

    pub(crate) fn extract_if(
        &mut self,
        keys: impl RangeBounds<K>,
        mut select: impl FnMut(&K) -> bool,
    ) -> impl Iterator<Item = K> {
        let entries = self.0.extract_if(keys, move |key, ()| select(key));
        entries.map(|(key, ())| key)
    }
}

impl<K, S: Store<K, ()>> Default for Set<K, S> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: fmt::Debug, S: Store<K, ()>> fmt::Debug for Set<K, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

impl<K: PartialEq, S: Store<K, ()>> PartialEq for Set<K, S> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<K: Eq, S: Store<K, ()>> Eq for Set<K, S> {}

impl<K: Ord, S: Store<K, ()>> Extend<K> for Set<K, S> {
    fn extend<I: IntoIterator<Item = K>>(&mut self, keys: I) {
        for key in keys {
            self.insert(key);
        }
    }
}

impl<'a, K: Ord + Copy, S: Store<K, ()>> Extend<&'a K> for Set<K, S> {
    fn extend<I: IntoIterator<Item = &'a K>>(&mut self, keys: I) {
        self.extend(keys.into_iter().copied());
    }
}

impl<K: Ord, S: Store<K, ()>> FromIterator<K> for Set<K, S> {
    fn from_iter<I: IntoIterator<Item = K>>(keys: I) -> Self {
        let mut set = Self::new();
        set.extend(keys);
        set
    }
}

impl<K, S: Store<K, ()>> IntoIterator for Set<K, S> {
    type Item = K;
    type IntoIter = iter::Map<S::IntoIter, fn((K, ())) -> K>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter().map(|(key, ())| key)
    }
}

impl<'a, K, S: Store<K, ()>> IntoIterator for &'a Set<K, S> {
    type Item = &'a K;
    type IntoIter = Keys<S::Iter<'a>>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}
