//! The iterators of the core's compact `BTreeMap` and `BTreeSet`.
//!
//! They are written out because the standard adapters would generate more code for each type of
//! key.

use alloc::vec::{self, Vec};
use core::{fmt, slice};

use super::leaves::Place;

pub(crate) struct Iter<'a, K, V> {
    leaves: &'a [Vec<(K, V)>],
    from: Place,
    to: Place,
}

impl<'a, K, V> Iter<'a, K, V> {
    pub(super) fn new(leaves: &'a [Vec<(K, V)>], from: Place, to: Place) -> Self {
        Self { leaves, from, to }
    }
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

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        while self.from < self.to {
            if let Some(at) = self.to.1.checked_sub(1) {
                self.to.1 = at;
                let (key, value) = &self.leaves[self.to.0][at];
                return Some((key, value));
            }
            self.to = (self.to.0 - 1, self.leaves[self.to.0 - 1].len());
        }
        None
    }
}

pub(crate) struct Keys<'a, K, V> {
    entries: Iter<'a, K, V>,
    len: usize,
}

impl<'a, K, V> Keys<'a, K, V> {
    pub(super) fn new(entries: Iter<'a, K, V>, len: usize) -> Self {
        Self { entries, len }
    }
}

impl<K, V> Clone for Keys<'_, K, V> {
    fn clone(&self) -> Self {
        Self::new(self.entries.clone(), self.len)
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

impl<K, V> DoubleEndedIterator for Keys<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        let (key, _) = self.entries.next_back()?;
        self.len -= 1;
        Some(key)
    }
}

impl<K, V> ExactSizeIterator for Keys<'_, K, V> {}

impl<K: fmt::Debug, V> fmt::Debug for Keys<'_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.clone()).finish()
    }
}

/// A part of a set.
pub(crate) struct Range<'a, K>(Iter<'a, K, ()>);

impl<'a, K> Range<'a, K> {
    pub(super) fn new(entries: Iter<'a, K, ()>) -> Self {
        Self(entries)
    }
}

impl<'a, K> Iterator for Range<'a, K> {
    type Item = &'a K;

    fn next(&mut self) -> Option<&'a K> {
        self.0.next().map(|(key, ())| key)
    }
}

impl<K> DoubleEndedIterator for Range<'_, K> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.0.next_back().map(|(key, ())| key)
    }
}

pub(crate) struct Values<'a, K, V>(Iter<'a, K, V>);

impl<'a, K, V> Values<'a, K, V> {
    pub(super) fn new(entries: Iter<'a, K, V>) -> Self {
        Self(entries)
    }
}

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

impl<K, V> DoubleEndedIterator for Values<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.0.next_back().map(|(_, value)| value)
    }
}

pub(crate) struct IterMut<'a, K, V> {
    leaves: slice::IterMut<'a, Vec<(K, V)>>,
    leaf: slice::IterMut<'a, (K, V)>,
}

impl<'a, K, V> IterMut<'a, K, V> {
    pub(super) fn new(leaves: &'a mut [Vec<(K, V)>]) -> Self {
        Self {
            leaves: leaves.iter_mut(),
            leaf: [].iter_mut(),
        }
    }
}

impl<'a, K, V> Iterator for IterMut<'a, K, V> {
    type Item = (&'a K, &'a mut V);

    fn next(&mut self) -> Option<Self::Item> {
        while self.leaf.len() == 0 {
            self.leaf = self.leaves.next()?.iter_mut();
        }
        self.leaf.next().map(|(key, value)| (&*key, value))
    }
}

pub(crate) struct IntoIter<K, V> {
    leaves: vec::IntoIter<Vec<(K, V)>>,
    leaf: vec::IntoIter<(K, V)>,
}

impl<K, V> IntoIter<K, V> {
    pub(super) fn new(leaves: Vec<Vec<(K, V)>>) -> Self {
        Self {
            leaves: leaves.into_iter(),
            leaf: vec::IntoIter::default(),
        }
    }
}

impl<K, V> Iterator for IntoIter<K, V> {
    type Item = (K, V);

    fn next(&mut self) -> Option<(K, V)> {
        while self.leaf.len() == 0 {
            self.leaf = self.leaves.next()?.into_iter();
        }
        self.leaf.next()
    }
}
