//! What the benchmark and its worker processes tell each other.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::load::{Load, System};

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Role {
    Publisher,
    Subscriber,
}

/// The instructions for one worker.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) role: Role,
    pub(crate) system: System,
    pub(crate) load: Load,
    pub(crate) address: String,
    /// The `tidings` command.
    pub(crate) command: PathBuf,
}

/// The result of one worker.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Finished {
    pub(crate) at: Duration,
    pub(crate) latency: [Duration; 2],
}
