//! Addresses, sockets and connections: what moves a link's bytes.

pub(crate) mod address;
pub(crate) mod connecting;
pub(crate) mod connection_limits;
pub(crate) mod connections;
pub(crate) mod counters;
pub(crate) mod link_io;
pub(crate) mod link_log;
pub(crate) mod peers;
mod ready_queue;
pub mod tcp;
pub(crate) mod transport;
pub(crate) mod websocket_address;
