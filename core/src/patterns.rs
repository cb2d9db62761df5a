//! What applications can do beyond publishing and subscribing. All of it is optional.
//!
//! `call` has requests with replies, `latest` the current value of each topic, `presence` the
//! members that are connected, and `tally` the proofs that no fact is missing. `hub` is a bus
//! within one process. The modules are independent, so start at the one that you need.

#[cfg(feature = "alloc")]
pub mod call;
#[cfg(feature = "alloc")]
pub mod hub;
#[cfg(feature = "alloc")]
pub mod latest;
#[cfg(feature = "alloc")]
pub mod presence;
#[cfg(feature = "alloc")]
pub mod tally;
