//! The ordered map and set of a client.
//!
//! They are those of `alloc`, except in WebAssembly. A client has more than fifty types of tree,
//! and each instance of the standard one adds about a kilobyte to a page's compressed download.
//! The replacements have the same behaviour, and only the methods that the client calls.

#[cfg(any(target_family = "wasm", test))]
#[cfg_attr(test, allow(dead_code, reason = "only WebAssembly calls every method"))]
mod map;
#[cfg(any(target_family = "wasm", test))]
#[cfg_attr(test, allow(dead_code, reason = "only WebAssembly calls every method"))]
mod set;
#[cfg(test)]
mod tests;

#[cfg(not(target_family = "wasm"))]
pub(crate) use alloc::collections::{BTreeMap, BTreeSet, btree_map::Entry};

#[cfg(target_family = "wasm")]
pub(crate) use {
    map::{BTreeMap, Entry},
    set::BTreeSet,
};
