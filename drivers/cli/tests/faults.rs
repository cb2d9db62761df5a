//! Everyday faults between real processes. Numbered lines go from `pub` through a station to `sub`,
//! and each test checks that they arrive once and in order.
//!
//! To add a fault, start a [`pipeline::Pipeline`], act on its relays or processes, and finish it.
//! A fault in [`scripts`] is also played against other brokers.
//!
//! Mark a test that takes longer than 20 s as ignored, with a reason. `.ci/run deep` runs those.
#![cfg(target_os = "linux")]

mod accidents;
mod backbone;
mod checks;
mod failing_disk;
mod history;
mod kept;
mod library;
mod memory;
mod mesh;
mod mixed;
mod pausing;
mod publisher;
mod replicated;
mod storage;

use tidings_faults::{commands, output, party, pipeline, relay, scripts};
