//! The public types that callers pass to a client or a station, and those that they get back.
//!
//! They are plain values that several parts of the core share: requests, deliveries, notices,
//! outcomes and limits.

#[cfg(feature = "alloc")]
pub(crate) mod action;
#[cfg(feature = "alloc")]
pub(crate) mod delivery;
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
