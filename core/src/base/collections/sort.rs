//! A sort that compiles to little code, for the client.
//!
//! The standard sort adds about three kilobytes of code for each call, which matters in a browser
//! and in firmware. The calls here all share one instance, which sorts indices.

use alloc::vec::Vec;
use core::cmp::Ordering;

/// Like [`slice::sort_by_key`].
#[inline]
pub(crate) fn by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    by(items, |one, other| key(one).cmp(&key(other)));
}

/// Like [`slice::sort_by`].
#[inline]
pub(crate) fn by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    if cfg!(for_size) {
        by_indices(items, compare);
    } else {
        items.sort_by(compare);
    }
}

/// Like [`slice::sort_unstable_by_key`].
#[inline]
pub(crate) fn unstable_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    if cfg!(for_size) {
        by_key(items, key);
    } else {
        items.sort_unstable_by_key(key);
    }
}

/// Like [`slice::select_nth_unstable_by_key`].
#[inline]
pub(crate) fn select_by_key<T, K: Ord>(items: &mut [T], index: usize, key: impl Fn(&T) -> K) {
    if cfg!(for_size) {
        by_key(items, key);
    } else {
        items.select_nth_unstable_by_key(index, key);
    }
}

fn by_indices<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    let swaps = swaps(items.len(), &|a, b| compare(&items[a], &items[b]));
    for (one, other) in swaps {
        items.swap(one, other);
    }
}

/// Returns the swaps that sort `len` items. It allocates nothing if they are in order.
#[inline(never)]
fn swaps(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<(usize, usize)> {
    let mut swaps = Vec::new();
    if (1..len).all(|at| compare(at - 1, at).is_le()) {
        return swaps;
    }
    let mut sources = Vec::from_iter(0..len);
    sources.sort_unstable_by(|a, b| compare(*a, *b).then(a.cmp(b)));
    // The first item of each cycle moves along it, and leaves the others in their places.
    for start in 0..len {
        let mut at = start;
        loop {
            let source = core::mem::replace(&mut sources[at], at);
            if source == start {
                break;
            }
            swaps.push((at, source));
            at = source;
        }
    }
    swaps
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn sorting_by_indices_equals_the_stable_sort(mut items: Vec<u8>) {
            let mut expected = items.clone();
            expected.sort_by_key(|item| item % 8);
            by_indices(&mut items, |a, b| (a % 8).cmp(&(b % 8)));
            assert_eq!(items, expected);
        }
    }
}
