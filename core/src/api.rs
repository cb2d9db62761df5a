//! What callers pass to a client or a station, and what they get back.

#[cfg(feature = "alloc")]
pub(crate) mod action;
#[cfg(feature = "alloc")]
pub(crate) mod delivery;
pub(crate) mod error;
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
