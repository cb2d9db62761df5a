//! The parts of a node (client) that all drivers share, such as opening, sending, reading and
//! getting keys. A *driver* gives the sans-IO core its sockets and clocks, and with these parts it
//! behaves like the others.
//!
//! This module serves the drivers of this project. It is not part of the public interface.

#[cfg(all(feature = "files", feature = "json"))]
pub mod audit;
pub(crate) mod calls;
pub(crate) mod distributor;
pub(crate) mod error;
pub(crate) mod handlers;
pub mod line;
pub mod requests;
pub(crate) mod resolver;
pub(crate) mod shared_keys;
pub(crate) mod static_resolver;
#[cfg(feature = "files")]
pub(crate) mod steps;

pub use error::link_failure;
#[cfg(feature = "files")]
pub use steps::*;

/// The contents of a node's files, for a driver that stores them itself.
pub mod stored {
    #[cfg(feature = "checkpoint-file")]
    pub use crate::files::checkpoint_file::{checkpoint_text, parse_checkpoint};
    pub use crate::files::epoch::{BLOCK, next_block, parse_epoch};
    #[cfg(feature = "files")]
    pub use crate::files::key::parse_key;
}
