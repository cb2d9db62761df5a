//! Station processes on a `nats-server` that each test starts itself.
#![cfg(unix)]

mod access;
#[cfg(feature = "backbone")]
mod client;
mod cluster;
mod failover;
mod full_log;
mod headers;
mod history;
mod idle;
mod leaves;
mod limits;
pub(crate) mod nats;
mod nodes;
mod plaintext;
mod realm;
mod reload;
mod revocations;
mod routing;
pub(crate) mod settings;
mod sizes;
mod streams;
mod terms;
mod tls;
mod watched;
