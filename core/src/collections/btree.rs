//! The ordered map and set of the machines.
//!
//! They are those of `alloc`, except where the amount of code matters most: in WebAssembly, in
//! firmware, and in the instrumented build of a fuzzer. A client alone has more than fifty types of
//! tree, and each instance of the standard one adds about a kilobyte to a page's compressed
//! download. The replacements have the same behaviour, and only the most common methods. A module
//! that needs others, or has a tree in its public interface, imports the standard ones.

#[cfg(any(for_size, test))]
#[cfg_attr(
    test,
    allow(dead_code, reason = "the machines of a test use the standard trees")
)]
mod map;
#[cfg(any(for_size, test))]
#[cfg_attr(
    test,
    allow(dead_code, reason = "the machines of a test use the standard trees")
)]
mod set;
#[cfg(test)]
mod tests;

#[cfg(not(for_size))]
pub(crate) use alloc::collections::{BTreeMap, BTreeSet, btree_map::Entry};

#[cfg(for_size)]
pub(crate) use {
    map::{BTreeMap, Entry},
    set::BTreeSet,
};
