//! Station processes on a `nats-server` that each test starts itself.
//!
//! Without that program the tests pass with a message, unless `TIDINGS_NATS=required` is set.
#![cfg(unix)]

#[path = "../common/mod.rs"]
mod common;

mod cluster;
mod nats;
mod nodes;
mod routing;
mod settings;
mod streams;
