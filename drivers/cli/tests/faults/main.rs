//! Everyday faults between real processes. Numbered lines go from `pub` through a station to `sub`,
//! and each test checks that they arrive once and in order.
//!
//! To add a fault, start a [`pipeline::Pipeline`], act on its relays or processes, and finish it.
//! Mark a test that takes longer than 20 s as ignored, with a reason. `.ci/run deep` runs those.
#![cfg(unix)]

#[path = "../common/mod.rs"]
mod common;
mod pipeline;
mod publisher;
mod relay;
