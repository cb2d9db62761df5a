//! Sealed groups in the client: decryption, its notices, and sealing.

#[path = "../common/mod.rs"]
mod common;
mod opening;
mod publishing;
mod rig;
mod rules;
