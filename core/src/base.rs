//! Ids, clocks and randomness, which every other layer uses.

#[cfg(feature = "alloc")]
pub(crate) mod deadlines;
pub(crate) mod id;
pub(crate) mod rng;
#[cfg(feature = "alloc")]
pub(crate) mod settled_clock;
pub(crate) mod time;
