//! The state machines that remove duplicates from incoming publications, filter them by publisher,
//! order them and queue them for the reader.
//!
//! Each machine can be used on its own, with storage that the caller provides. `Client` combines
//! them.
//!
//! A publication meets them in this order: `dedup` drops copies, `verdicts` says whether the
//! publisher is admitted, a `lane` restores the publisher's order with one `order` for each epoch
//! (run of that publisher), and `queue` holds the result for the reader. Beside that path,
//! `continuity` reports outages of the stations, and `drop_report` counts what the node itself has
//! dropped.

pub mod continuity;
pub mod dedup;
pub mod drop_report;
pub mod epoch_guess;
pub mod lane;
pub mod order;
pub mod queue;
pub mod verdicts;

#[doc(hidden)]
pub use crate::compat::deprecated::{episode, guess, latest, ranges, sources, stream};
