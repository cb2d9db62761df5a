//! Plays everyday faults between real processes, and counts the lines that arrive.
//!
//! A [`pipeline::Pipeline`] runs the [`commands::Commands`] of any system. The command's test
//! `faults` plays the [`scripts`] against tidings, and `benches/e2e` also against other brokers.
//! [`mixed`] draws overlapping faults from a seed.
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
