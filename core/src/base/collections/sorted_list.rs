//! A sorted list that is as small as a vector, but moves few items when one is inserted.
//!
//! Unlike a map, it is searched with a comparison, so a caller needs no owned key to find an item.

use alloc::vec::Vec;
use core::cmp::Ordering;

/// A chunk with this many items is split.
const MAX_CHUNK: usize = 64;

#[derive(Clone, Debug)]
pub(crate) struct SortedList<T> {
    /// No chunk is empty.
    chunks: Vec<Vec<T>>,
    len: usize,
}

impl<T> Default for SortedList<T> {
    fn default() -> Self {
        Self {
            chunks: Vec::new(),
            len: 0,
        }
    }
}

impl<T> SortedList<T> {
    /// Finds an item. `compare` says how an item relates to the wanted one.
    pub(crate) fn get(&self, compare: impl Fn(&T) -> Ordering) -> Option<&T> {
        let chunk = self.chunks.get(self.chunk_for(&compare))?;
        chunk.get(chunk.binary_search_by(compare).ok()?)
    }

    pub(crate) fn get_mut(&mut self, compare: impl Fn(&T) -> Ordering) -> Option<&mut T> {
        let index = self.chunk_for(&compare);
        let chunk = self.chunks.get_mut(index)?;
        let at = chunk.binary_search_by(compare).ok()?;
        chunk.get_mut(at)
    }

    /// Finds an item, or else the one after its place.
    pub(crate) fn first_from(&self, compare: impl Fn(&T) -> Ordering) -> Option<&T> {
        let index = self.chunk_for(&compare);
        let chunk = self.chunks.get(index)?;
        let own = chunk.get(chunk.partition_point(|item| compare(item).is_lt()));
        own.or_else(|| self.chunks.get(index + 1)?.first())
    }

    pub(crate) fn remove(&mut self, compare: impl Fn(&T) -> Ordering) {
        let index = self.chunk_for(&compare);
        if let Some(chunk) = self.chunks.get_mut(index)
            && let Ok(at) = chunk.binary_search_by(compare)
        {
            chunk.remove(at);
            chunk.shrink_to(2 * chunk.len());
            self.len -= 1;
            if chunk.is_empty() {
                self.chunks.remove(index);
            }
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// The allocated bytes, without those that the items own.
    pub(crate) fn memory(&self) -> usize {
        let items: usize = self.chunks.iter().map(Vec::capacity).sum();
        items * size_of::<T>() + self.chunks.capacity() * size_of::<Vec<T>>()
    }

    /// Like `get`, but adds the result of `new` if the item is absent.
    #[inline]
    pub(crate) fn get_or_insert_with(
        &mut self,
        compare: impl Fn(&T) -> Ordering,
        new: impl FnOnce() -> T,
    ) -> &mut T {
        if self.chunks.is_empty() {
            self.chunks = alloc::vec![Vec::new()];
        }
        let mut index = self.chunk_for(&compare);
        if self.chunks[index].len() == MAX_CHUNK {
            self.split(index);
            index = self.chunk_for(&compare);
        }
        let chunk = &mut self.chunks[index];
        let at = chunk.binary_search_by(compare).unwrap_or_else(|at| {
            if chunk.len() == chunk.capacity() {
                // Doubling would leave a quarter of a large list unused.
                chunk.reserve_exact(chunk.len() / 4 + 1);
            }
            chunk.insert(at, new());
            self.len += 1;
            at
        });
        &mut chunk[at]
    }

    #[inline]
    fn chunk_for(&self, compare: impl Fn(&T) -> Ordering) -> usize {
        let later = self.chunks.get(1..).unwrap_or_default();
        later.partition_point(|chunk| compare(&chunk[0]).is_le())
    }

    #[cold]
    fn split(&mut self, index: usize) {
        let upper = self.chunks[index].split_off(MAX_CHUNK / 2);
        self.chunks[index].shrink_to_fit();
        self.chunks.insert(index + 1, upper);
    }

    /// Visits the items in order, and removes those that `keep` rejects.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&T) -> bool) {
        self.chunks.retain_mut(|chunk| {
            chunk.retain(&mut keep);
            chunk.shrink_to(2 * chunk.len());
            !chunk.is_empty()
        });
        self.chunks.shrink_to(2 * self.chunks.len());
        self.len = self.chunks.iter().map(Vec::len).sum();
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> + Clone {
        self.chunks.iter().flatten()
    }

    /// The caller must not change the order of the items.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.chunks.iter_mut().flatten()
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_list_matches_a_plain_set() {
        let (mut list, mut model) = (SortedList::default(), BTreeSet::new());
        for step in 0..3000_u32 {
            let number = step * 7919 % 1009;
            let compare = |item: &u32| item.cmp(&number);
            assert_eq!(list.get(compare), model.get(&number));
            assert_eq!(*list.get_or_insert_with(compare, || number), number);
            model.insert(number);
            if step % 700 == 0 {
                list.retain(|item| item % 400 > 150);
                model.retain(|item| item % 400 > 150);
            }
        }
        assert!(list.iter().eq(&model));
        assert!(list.chunks.iter().all(|chunk| chunk.len() <= MAX_CHUNK));
    }
}
