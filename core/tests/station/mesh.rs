//! Stations that act as one: membership, routing, outages and misbehaving peers.

mod backlog;
mod batches;
mod credit;
pub(crate) mod kept;
mod membership;
pub(crate) mod net;
mod outages;
mod records;
mod registry;
mod routing;
mod scripted_peer;
mod store;
