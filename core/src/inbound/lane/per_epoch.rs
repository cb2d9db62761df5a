//! A small vector with one entry for each epoch (run of a publisher) that a lane (reorder buffer)
//! orders.
//!
//! The first two entries are stored inline, so that a lane works without an allocator.

#[cfg(feature = "alloc")]
use alloc::vec::Vec;
use core::ops::{Index, IndexMut};

/// Two entries that need no allocation, and those that a growing lane has added.
#[derive(Debug)]
pub(super) struct PerEpoch<E> {
    fixed: [E; 2],
    #[cfg(feature = "alloc")]
    added: Vec<E>,
}

impl<E> PerEpoch<E> {
    pub(super) fn new(fixed: [E; 2]) -> Self {
        Self {
            fixed,
            #[cfg(feature = "alloc")]
            added: Vec::new(),
        }
    }

    #[cfg(feature = "alloc")]
    pub(super) fn len(&self) -> usize {
        self.fixed.len() + self.added().len()
    }

    #[inline]
    pub(super) fn iter(&self) -> impl Iterator<Item = &E> {
        self.fixed.iter().chain(self.added())
    }

    #[inline]
    fn added(&self) -> &[E] {
        #[cfg(feature = "alloc")]
        return &self.added;
        #[cfg(not(feature = "alloc"))]
        &[]
    }

    #[cfg(feature = "alloc")]
    pub(super) fn push(&mut self, entry: E) {
        self.added.push(entry);
    }

    /// The allocated bytes.
    pub(super) fn memory(&self) -> usize {
        #[cfg(feature = "alloc")]
        return self.added.capacity() * size_of::<E>();
        #[cfg(not(feature = "alloc"))]
        0
    }
}

impl<E> Index<usize> for PerEpoch<E> {
    type Output = E;

    #[inline]
    fn index(&self, index: usize) -> &E {
        match index.checked_sub(self.fixed.len()) {
            Some(added) => &self.added()[added],
            None => &self.fixed[index],
        }
    }
}

impl<E> IndexMut<usize> for PerEpoch<E> {
    #[inline]
    fn index_mut(&mut self, index: usize) -> &mut E {
        #[cfg(feature = "alloc")]
        if let Some(added) = index.checked_sub(self.fixed.len()) {
            return &mut self.added[added];
        }
        &mut self.fixed[index]
    }
}
