//! Sealed groups: sealing, decryption, and the calls that fetch keys from a distributor.

mod calls;
mod commits;
#[path = "../common/mod.rs"]
mod common;
mod distributor;
mod member;
mod opening;
mod published_vectors;
mod publishing;
mod rules;
mod sealed_batches;
#[path = "../common/worker.rs"]
mod worker;
mod working;
