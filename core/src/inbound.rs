//! The state machines that a publication passes between the link and the reader.
//!
//! Each machine can be used on its own, with storage that the caller provides. `Client` combines
//! them.

pub mod continuity;
pub mod dedup;
pub mod drop_report;
pub mod epoch_guess;
pub mod lane;
pub mod order;
pub mod queue;
pub mod verdicts;

#[doc(hidden)]
pub use crate::deprecated::{episode, guess, latest, ranges, sources, stream};
