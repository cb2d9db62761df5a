//! What callers pass to a client or a station, and what they get back.

#[cfg(feature = "alloc")]
pub(crate) mod action;
#[cfg(feature = "alloc")]
pub(crate) mod delivery;
pub(crate) mod error;
// The limits of verdicts need these sizes without an allocator too.
#[path = "api/limits/fleet.rs"]
pub(crate) mod fleet;
#[cfg(feature = "alloc")]
pub(crate) mod limits;
#[cfg(feature = "alloc")]
pub(crate) mod notice;
#[cfg(feature = "alloc")]
pub(crate) mod outcome;
#[cfg(feature = "alloc")]
pub(crate) mod proof;
#[cfg(feature = "alloc")]
pub(crate) mod request;
