//! Bounded containers that the state machines are built on.

#[cfg(feature = "alloc")]
pub(crate) mod arena;
pub(crate) mod growth;
pub(crate) mod hash_index;
#[cfg(feature = "alloc")]
pub(crate) mod interner;
