//! The clients of each system, behind one interface.

pub(crate) mod calls;
pub(crate) mod mio;
pub(crate) mod mqtt;
pub(crate) mod nats;
pub(crate) mod node;
pub(crate) mod pipes;

use crate::Result;
use crate::job::Job;
use crate::load::Load;
use crate::message::Ledger;

pub(crate) const REALM: &str = "bench";
pub(crate) const GROUP: &str = "bench/load";
const TOPIC: &str = "bench/load/data";

/// The topics of a load. Several topics lie below `name`.
fn topics(name: &str, separator: char, load: Load) -> Vec<String> {
    match load.topics {
        1 => vec![name.to_owned()],
        all => (0..all)
            .map(|at| format!("{name}{separator}{at}"))
            .collect(),
    }
}

/// The filter for those topics. The wildcard is the same in tidings and NATS.
fn filter(name: &str, separator: char, load: Load) -> String {
    match load.topics {
        1 => name.to_owned(),
        _ => format!("{name}{separator}*"),
    }
}

pub(crate) trait Publisher: Sized {
    async fn connect(job: &Job) -> Result<Self>;

    /// Publishes without waiting for this message's acknowledgement.
    async fn send(&mut self, payload: String) -> Result<()>;

    /// Completes all publications.
    async fn finish(&mut self) -> Result<()>;

    /// The process that does the work.
    fn process(&self) -> u32 {
        std::process::id()
    }
}

pub(crate) trait Subscriber: Sized {
    /// Returns once the server has accepted the subscription.
    async fn connect(job: &Job) -> Result<Self>;

    /// Records the next message.
    async fn receive(&mut self, ledger: &mut Ledger) -> Result<()>;

    /// The process that does the work.
    fn process(&self) -> u32 {
        std::process::id()
    }
}
