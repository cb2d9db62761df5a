//! Stations: alone, in a mesh and on a backbone.

mod anycast;
mod backbone;
mod backpressure;
#[path = "../common/mod.rs"]
mod common;
mod dedup;
mod interests;
mod jobs;
mod limits;
mod link_verifier;
mod memory;
mod mesh;
mod narrow_replays;
mod own_calls;
mod presence;
mod publishing;
mod resume;
mod rings;
mod room;
mod scripted_nodes;
mod shares;
mod subscribers;
mod timers;
mod waiting;
