//! Stations that act as one: membership, routing, outages and misbehaving peers.

#[path = "../common/mod.rs"]
mod common;
mod membership;
mod mock_peer;
mod outages;
mod registry;
mod routing;
mod world;

const NOTHING: [&str; 0] = [];
