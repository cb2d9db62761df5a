//! Changes and walks the list of a B-tree's leaves.
//!
//! The functions move whole leaves, and neither read nor drop an entry. Their machine code is
//! therefore the same for every type of entry, and the compiler keeps only one copy of each, as
//! long as it does not inline them.

use alloc::vec::{self, Vec};
use core::slice;

/// The index of a leaf, and an index in that leaf or at its end.
pub(super) type Place = (usize, usize);

#[inline(never)]
pub(super) fn insert<T>(leaves: &mut Vec<Vec<T>>, at: usize, leaf: Vec<T>) {
    leaves.insert(at, leaf);
}

#[inline(never)]
pub(super) fn remove<T>(leaves: &mut Vec<Vec<T>>, at: usize) -> Vec<T> {
    leaves.remove(at)
}

/// Moves the empty leaves to the end, except for the first leaf. Returns the number of the others.
#[inline(never)]
pub(super) fn pack<T>(leaves: &mut [Vec<T>]) -> usize {
    let mut kept = 1;
    for at in 1..leaves.len() {
        // `Vec::is_empty` compiles to a hint that depends on the size of an entry.
        if let [_, ..] = *leaves[at] {
            leaves.swap(kept, at);
            kept += 1;
        }
    }
    kept
}

/// Returns the memory that the list no longer needs.
#[inline(never)]
pub(super) fn shrink<T>(leaves: &mut Vec<Vec<T>>) {
    trim(leaves);
}

/// Shrinks a leaf or a list of leaves that is less than half full.
pub(super) fn trim<T>(list: &mut Vec<T>) {
    if list.capacity() > 2 * list.len() {
        list.shrink_to(list.len() + list.len() / 4);
    }
}

pub(crate) struct Iter<'a, T> {
    leaves: &'a [Vec<T>],
    from: Place,
    to: Place,
}

impl<'a, T> Iter<'a, T> {
    pub(super) fn new(leaves: &'a [Vec<T>], from: Place, to: Place) -> Self {
        Self { leaves, from, to }
    }
}

impl<T> Clone for Iter<'_, T> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

impl<'a, T> Iterator for Iter<'a, T> {
    type Item = &'a T;

    fn next(&mut self) -> Option<Self::Item> {
        while self.from < self.to {
            if let Some(entry) = self.leaves[self.from.0].get(self.from.1) {
                self.from.1 += 1;
                return Some(entry);
            }
            self.from = (self.from.0 + 1, 0);
        }
        None
    }
}

impl<T> DoubleEndedIterator for Iter<'_, T> {
    fn next_back(&mut self) -> Option<Self::Item> {
        while self.from < self.to {
            if let Some(at) = self.to.1.checked_sub(1) {
                self.to.1 = at;
                return Some(&self.leaves[self.to.0][at]);
            }
            self.to = (self.to.0 - 1, self.leaves[self.to.0 - 1].len());
        }
        None
    }
}

pub(crate) struct IterMut<'a, T> {
    leaves: slice::IterMut<'a, Vec<T>>,
    leaf: slice::IterMut<'a, T>,
}

impl<'a, T> IterMut<'a, T> {
    pub(super) fn new(leaves: &'a mut [Vec<T>]) -> Self {
        Self {
            leaves: leaves.iter_mut(),
            leaf: [].iter_mut(),
        }
    }
}

impl<'a, T> Iterator for IterMut<'a, T> {
    type Item = &'a mut T;

    fn next(&mut self) -> Option<Self::Item> {
        while self.leaf.len() == 0 {
            self.leaf = self.leaves.next()?.iter_mut();
        }
        self.leaf.next()
    }
}

pub(crate) struct IntoIter<T> {
    leaves: vec::IntoIter<Vec<T>>,
    leaf: vec::IntoIter<T>,
}

impl<T> IntoIter<T> {
    pub(super) fn new(leaves: Vec<Vec<T>>) -> Self {
        Self {
            leaves: leaves.into_iter(),
            leaf: vec::IntoIter::default(),
        }
    }
}

impl<T> Iterator for IntoIter<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        while self.leaf.len() == 0 {
            self.leaf = self.leaves.next()?.into_iter();
        }
        self.leaf.next()
    }
}
