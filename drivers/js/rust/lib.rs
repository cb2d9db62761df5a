//! The WebAssembly module of the npm package `tidings`.
//!
//! It runs an `Endpoint`, and the steps of `tidings_common::node`. The TypeScript in `src` owns
//! the sockets and the timers, and polls the steps.

#![cfg(feature = "bindings")]
#![allow(
    missing_debug_implementations,
    unnameable_types,
    unreachable_pub,
    reason = "wasm-bindgen exports only `pub` items, and no Rust program uses them"
)]

mod bridge;
mod calls;
mod driver;
mod errors;
mod facts;
mod invite;
mod key;
mod latest;
mod node;
mod payload;
mod presence;
mod reader;
mod renewal;
mod sockets;
mod step;
mod target;
mod view;
