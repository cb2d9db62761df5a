//! Runs a client, a station or an embedded node, and plays its peers and its store.

mod answers;
pub mod application;
pub mod device;
pub mod disk;
pub mod hostile;
pub mod peer;
pub mod receiver;
mod trace;
