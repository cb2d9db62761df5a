//! A C interface to [`tidings::Endpoint`], a client without I/O, so that a C program can
//! publish and subscribe from its own event loop. It has caller-owned buffers and no callbacks.
//!
//! `include/tidings.h` is generated from these sources. Its first comment states the contract that
//! makes the `unsafe` functions sound.

#![allow(
    clippy::missing_safety_doc,
    reason = "all functions share the header's contract"
)]

mod api;
mod boundary;
mod failure;
mod setup;
mod state;
mod stream;
mod types;

pub use api::*;
pub use boundary::TidingsClient;
pub use types::*;
