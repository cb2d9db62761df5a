//! Changes the list of a B-tree's leaves.
//!
//! These functions move whole leaves, and neither read nor drop an entry. Their machine code is
//! therefore the same for every type of entry, and the compiler keeps only one copy of each, as
//! long as it does not inline them.

use alloc::vec::Vec;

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
