//! What the benchmark and its worker processes tell each other.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::load::{Load, System};

/// The file of a NATS server's certificate, in the servers' folder.
pub(crate) const CERTIFICATE: &str = "server.pem";

/// The name of a client's member in a private realm. Its files are in the servers' folder.
pub(crate) fn member(client: usize) -> String {
    format!("member{client}")
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Role {
    Publisher,
    Subscriber,
}

/// The instructions for one worker.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) role: Role,
    pub(crate) system: System,
    pub(crate) load: Load,
    pub(crate) address: String,
    /// The `tidings` command.
    pub(crate) command: PathBuf,
    /// The servers' folder.
    pub(crate) folder: PathBuf,
    /// The number of the worker's first client. No two clients of a run have the same.
    pub(crate) client: usize,
}

/// The result of one worker.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Finished {
    pub(crate) at: Duration,
    pub(crate) latency: [Duration; 2],
}
