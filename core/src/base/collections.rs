//! Bounded containers that the state machines are built on.
//!
//! They take the place of the standard ones where the core needs a fixed limit, a repeatable order,
//! less generated code, or storage without an allocator.

#[cfg(feature = "alloc")]
pub(crate) mod arena;
#[cfg(feature = "alloc")]
pub(crate) mod btree;
#[cfg(feature = "alloc")]
pub(crate) mod bulk;
pub(crate) mod cache;
pub(crate) mod growth;
pub(crate) mod hash_index;
#[cfg(feature = "alloc")]
pub(crate) mod interner;
pub(crate) mod key;
pub mod list;
#[cfg(feature = "alloc")]
pub(crate) mod name_map;
pub mod ring;
#[cfg(feature = "alloc")]
pub(crate) mod sort;
#[cfg(feature = "alloc")]
pub(crate) mod sorted_list;
#[cfg(feature = "alloc")]
pub(crate) mod templates;

#[cfg(feature = "alloc")]
pub use hash_index::HashIndex;
pub use key::TableKey;
