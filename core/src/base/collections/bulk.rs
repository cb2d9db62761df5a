//! A short-lived vector that returns its memory to the operating system, for data that may take
//! megabytes, such as a subscriber's saved progress through many publishers.
//!
//! glibc maps each large block separately, so that it grows in place and returns to the system when
//! it is freed. But once such a block has been freed, glibc serves every smaller one from the heap
//! of the calling thread, where a growing table leaves its old copies resident. A [`Bulk`] shrinks
//! before it is freed, which leaves that threshold alone.

use alloc::vec::Vec;
use core::ops::{Deref, DerefMut};

/// Smaller blocks are cheaper to reuse from the heap than to map again.
const LARGE_BYTES: usize = 1 << 20;

/// A vector that returns a large buffer to the system when it is dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bulk<T>(pub Vec<T>);

impl<T> Default for Bulk<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> Deref for Bulk<T> {
    type Target = Vec<T>;

    fn deref(&self) -> &Vec<T> {
        &self.0
    }
}

impl<T> DerefMut for Bulk<T> {
    fn deref_mut(&mut self) -> &mut Vec<T> {
        &mut self.0
    }
}

impl<T> Drop for Bulk<T> {
    fn drop(&mut self) {
        if self.capacity() * size_of::<T>() > LARGE_BYTES {
            self.clear();
            self.shrink_to(1);
            // The optimiser may otherwise remove a reallocation that nothing uses.
            core::hint::black_box(self.as_ptr());
        }
    }
}
