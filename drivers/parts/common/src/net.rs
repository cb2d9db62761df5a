//! The network code that the drivers share: addresses, sockets, connection setup, and moving a
//! link's bytes between its socket and the core.

pub(crate) mod address;
pub(crate) mod connecting;
pub(crate) mod connection_limits;
pub(crate) mod connections;
pub(crate) mod counters;
pub(crate) mod io_failure;
pub(crate) mod link_io;
pub(crate) mod link_log;
pub(crate) mod peers;
mod ready_queue;
#[cfg(not(target_family = "wasm"))]
pub mod tcp;
pub(crate) mod transport;
pub(crate) mod websocket_address;
