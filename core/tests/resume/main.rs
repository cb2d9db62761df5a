//! Resuming a subscription from a position, and the limits of a station.

mod batches;
mod bounds;
#[path = "../common/mod.rs"]
mod common;
mod model;
mod rules;
mod world;
