//! In-process topics, which spread messages over a program's own tasks and collect their
//! acknowledgements. The messages come from the program itself or from network subscriptions.
//!
//! This module re-exports [`tidings_hub`]. It adds [`Feed`], which moves a subscription's facts
//! into a topic, and [`Routes`], which runs the routes of a configuration.
//!
//! ```
#![doc = include_str!("../examples/workers.rs")]
//! ```

mod checkpoints;
mod feed;
mod relay;
mod routes;
mod status;

pub use feed::{Feed, FeedError};
pub use routes::{RouteError, Routes};
pub use status::RouteStatus;
pub use tidings_hub::*;
