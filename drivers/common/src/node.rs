//! The parts of a node that all drivers share.
//!
//! This module serves the drivers of this project. It is not part of the public interface.

pub(crate) mod calls;
pub(crate) mod distributor;
pub(crate) mod error;
pub(crate) mod handlers;
pub mod requests;
pub(crate) mod resolver;
pub(crate) mod shared_keys;
pub(crate) mod static_resolver;
#[cfg(feature = "files")]
mod steps;

#[cfg(feature = "files")]
pub use steps::*;
