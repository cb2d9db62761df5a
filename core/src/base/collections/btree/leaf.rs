//! A leaf, which is a sorted vector of entries. A [`Tree`](super::tree::Tree) has many, and
//! [`OneLeaf`] keeps a whole map in one.

use alloc::vec::{self, Vec};
use core::borrow::Borrow;
use core::cmp::Ordering;
use core::slice;

use super::leaves::trim;
use super::store::Store;

/// A map of up to this many entries keeps its memory, so that it does not allocate for each change.
pub(super) const SMALL: usize = 4;

/// A leaf that never splits, which needs the least code.
///
/// A change moves half of the entries on average. That is fast up to about 64 KiB, such as a
/// thousand entries of 64 bytes, for which it copies some 8,000 words.
#[derive(Clone)]
pub(crate) struct OneLeaf<K, V>(pub(super) Vec<(K, V)>);

impl<K, V> Store<K, V> for OneLeaf<K, V> {
    type Place = usize;
    type Iter<'a>
        = slice::Iter<'a, (K, V)>
    where
        Self: 'a,
        (K, V): 'a;
    type IterMut<'a>
        = slice::IterMut<'a, (K, V)>
    where
        Self: 'a,
        (K, V): 'a;
    type IntoIter = vec::IntoIter<(K, V)>;

    const EMPTY: Self = Self(Vec::new());

    fn len(&self) -> usize {
        self.0.len()
    }

    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        search(&self.0, key)
    }

    fn start(&self) -> usize {
        0
    }

    fn last(&self) -> Option<usize> {
        self.0.len().checked_sub(1)
    }

    fn end(&self) -> usize {
        self.0.len()
    }

    fn behind(place: usize) -> usize {
        place + 1
    }

    fn at(&self, place: usize) -> &(K, V) {
        &self.0[place]
    }

    fn at_mut(&mut self, place: usize) -> &mut (K, V) {
        &mut self.0[place]
    }

    fn first(&self) -> Option<&(K, V)> {
        self.0.first()
    }

    fn seek(&mut self, place: &mut usize) -> Option<&mut (K, V)> {
        self.0.get_mut(*place)
    }

    fn iter(&self) -> Self::Iter<'_> {
        self.0.iter()
    }

    fn iter_mut(&mut self) -> Self::IterMut<'_> {
        self.0.iter_mut()
    }

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }

    fn range(&self, from: usize, to: usize) -> Self::Iter<'_> {
        self.0.get(from..to).unwrap_or_default().iter()
    }

    fn range_mut<'a>(
        &'a mut self,
        from: usize,
        to: usize,
    ) -> impl DoubleEndedIterator<Item = &'a mut (K, V)>
    where
        (K, V): 'a,
    {
        self.0.get_mut(from..to).unwrap_or_default().iter_mut()
    }

    #[inline(never)]
    fn insert(&mut self, place: usize, key: K, value: V) -> &mut V {
        &mut self.0.insert_mut(place, (key, value)).1
    }

    #[inline(never)]
    fn remove(&mut self, place: usize) -> (K, V) {
        let entry = self.0.remove(place);
        shrink(&mut self.0);
        entry
    }

    fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        let len = move_to_front(&mut self.0, &mut keep);
        // This shares the code of `remove`, which also returns the memory.
        while self.0.len() > len {
            self.remove(self.0.len() - 1);
        }
    }
}

/// Returns the memory of a leaf that is less than half full. Entries of one size share this code.
#[inline(never)]
fn shrink<T>(entries: &mut Vec<T>) {
    if entries.capacity() > 2 * SMALL {
        trim(entries);
    }
}

/// Moves the entries to `keep` to the front, in their order, and returns their number.
#[inline]
pub(super) fn move_to_front<K, V>(
    entries: &mut [(K, V)],
    keep: &mut impl FnMut(&K, &mut V) -> bool,
) -> usize {
    let mut len = 0;
    for at in 0..entries.len() {
        let (key, value) = &mut entries[at];
        if keep(key, value) {
            entries.swap(len, at);
            len += 1;
        }
    }
    len
}

/// Returns the index of `key`, or else the index at which to insert it.
#[inline]
pub(super) fn search<K: Borrow<Q>, V, Q: Ord + ?Sized>(
    entries: &[(K, V)],
    key: &Q,
) -> Result<usize, usize> {
    let (mut low, mut high) = (0, entries.len());
    while low < high {
        let middle = (low + high) / 2;
        match key.cmp(entries[middle].0.borrow()) {
            Ordering::Less => high = middle,
            Ordering::Equal => return Ok(middle),
            Ordering::Greater => low = middle + 1,
        }
    }
    Err(low)
}
