//! The WebAssembly module of the npm package `tidings`, which lets JavaScript programs use the Rust
//! core as their client.
//!
//! It runs an `Endpoint`, which is a whole client without I/O. The TypeScript in `src` owns the
//! sockets and the timers. Each call that can wait is a *step* from `tidings_common::node`, which
//! TypeScript polls until it has a result.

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
mod memory;
mod node;
mod open_view;
mod payload;
mod presence;
mod reader;
mod renewal;
mod sockets;
mod step;
mod target;
mod view;
