//! Runs the test vectors that check behaviour over time, such as ordering, timeouts and
//! reconnecting.
//!
//! Such a vector is a *trace*: a list of steps for a state machine, with the output that is
//! expected after each step. Most submodules run the JSON file of their name in `vectors/`.

pub(crate) mod announcements;
pub(crate) mod backoff;
pub(crate) mod continuity;
pub(crate) mod dedup;
mod exchange;
pub(crate) mod hub;
pub(crate) mod jobs;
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
