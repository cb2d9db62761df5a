//! A test harness that shows whether a pub/sub system loses, repeats or reorders messages under
//! everyday faults, such as crashes, restarts and frozen connections.
//!
//! A [`pipeline::Pipeline`] runs a publisher, servers and a subscriber as real processes, and sends
//! numbered lines of text through them. It starts them with the [`commands::Commands`] of any
//! system. The test `faults` of the `tidings` command plays the fixed [`scripts`] against tidings,
//! and `benches/e2e` also against other brokers. [`mixed`] draws overlapping faults from a seed.
#![cfg(unix)]
#![allow(
    missing_docs,
    missing_debug_implementations,
    clippy::exhaustive_enums,
    reason = "test code that is not published"
)]

pub mod commands;
pub mod mixed;
pub mod output;
pub mod party;
pub mod pipeline;
pub mod relay;
pub mod scripts;
