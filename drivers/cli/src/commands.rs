//! The subcommands of the `tidings` program, each with its own flags. `cli` lists them, and
//! `monitor` is the HTTP server that `station` runs and `top` reads.

pub(crate) mod bench;
pub(crate) mod cli;
pub(crate) mod config;
pub(crate) mod conformance;
pub(crate) mod data;
pub(crate) mod demo;
pub(crate) mod distributor;
pub(crate) mod explain;
pub(crate) mod group;
mod help;
pub(crate) mod invite;
pub(crate) mod manual;
pub(crate) mod membership;
mod monitor;
pub(crate) mod outbox;
pub(crate) mod publish;
pub(crate) mod station;
pub(crate) mod subscribe;
#[cfg(feature = "top")]
pub(crate) mod top;
pub(crate) mod up;
pub(crate) mod verify;
pub(crate) mod who;
