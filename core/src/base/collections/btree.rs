//! An ordered map and set that compile to less code than the standard ones.
//!
//! The core has more than a hundred types of tree. With the standard B-tree, they would be half of
//! its generated code, and each would add about a kilobyte to a page's compressed download. The
//! replacements have the same behaviour, and only the methods that the core uses.
//!
//! Two kinds of table keep the standard tree. One is a part of the public interface, and imports it
//! from `alloc`. The other is a [`LargeMap`] or a [`LargeSet`].

#![allow(
    dead_code,
    reason = "the features and the target decide which methods the core uses"
)]

mod iter;
mod leaves;
mod map;
mod set;
#[cfg(test)]
mod tests;

pub(crate) use map::{BTreeMap, Entry};
pub(crate) use set::BTreeSet;

/// A map that peers can grow beyond 100,000 entries. At ten times that size, our map is slower than
/// the standard one. WebAssembly, firmware and the fuzzers prefer the smaller code.
#[cfg(not(for_size))]
pub(crate) type LargeMap<K, V> = alloc::collections::BTreeMap<K, V>;
#[cfg(for_size)]
pub(crate) type LargeMap<K, V> = BTreeMap<K, V>;

/// The set that goes with [`LargeMap`].
#[cfg(not(for_size))]
pub(crate) type LargeSet<K> = alloc::collections::BTreeSet<K>;
#[cfg(for_size)]
pub(crate) type LargeSet<K> = BTreeSet<K>;
