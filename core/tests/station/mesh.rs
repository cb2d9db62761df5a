//! Stations that act as one: membership, routing, outages and misbehaving peers.

mod batches;
mod membership;
mod net;
mod outages;
mod records;
mod registry;
mod routing;
mod scripted_peer;
