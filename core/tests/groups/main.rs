//! Sealed groups: sealing, decryption, and the calls that fetch keys from a distributor.

mod calls;
#[path = "../common/mod.rs"]
mod common;
mod distributor;
mod opening;
mod publishing;
mod rig;
mod rules;
