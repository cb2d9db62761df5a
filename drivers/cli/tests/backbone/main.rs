//! Station processes on a `nats-server` that each test starts itself.
//!
//! Without that program the tests pass with a message, unless `TIDINGS_NATS=required` is set.
#![cfg(unix)]

#[path = "../common/mod.rs"]
mod common;

mod access;
mod cluster;
mod history;
mod leaves;
mod limits;
mod nats;
mod nodes;
mod reload;
mod revocations;
mod routing;
mod settings;
mod streams;
mod watched;
