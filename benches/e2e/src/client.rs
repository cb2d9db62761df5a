//! The clients of each system, behind one interface.

pub(crate) mod mio;
pub(crate) mod mqtt;
pub(crate) mod nats;
pub(crate) mod node;
pub(crate) mod pipes;

use crate::Result;
use crate::job::Job;
use crate::message::Ledger;

pub(crate) const REALM: &str = "bench";
const TOPIC: &str = "bench/load/data";
/// The most unacknowledged messages per publisher, for every system.
pub(crate) const WINDOW: usize = 1024;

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
