//! Stations that act as one: membership, routing, outages and misbehaving peers.

mod batches;
#[path = "../common/mod.rs"]
mod common;
mod membership;
mod mock_peer;
mod outages;
mod records;
mod registry;
mod routing;
mod world;

const NOTHING: [&str; 0] = [];
