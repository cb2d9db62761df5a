//! Families that drive a state machine step by step and check its output after each step.

pub(crate) mod backoff;
pub(crate) mod continuity;
pub(crate) mod dedup;
mod exchange;
pub(crate) mod hub;
pub(crate) mod key_history;
pub(crate) mod links;
pub(crate) mod liveness;
pub(crate) mod mesh;
pub(crate) mod node;
pub(crate) mod order;
pub(crate) mod outcomes;
pub(crate) mod paced;
mod party;
pub(crate) mod passes;
pub(crate) mod peer_logs;
pub(crate) mod permissions;
pub(crate) mod resume;
pub(crate) mod ring;
pub(crate) mod sequences;
pub(crate) mod slow_links;
pub(crate) mod sources;
pub(crate) mod station;
pub(crate) mod tallies;
pub(crate) mod terms;
