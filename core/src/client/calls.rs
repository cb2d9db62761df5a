//! The state of a client's calls and services.
//!
//! Call messages are anycast publications on system topics. They bypass `Publishing` and the local
//! subscriptions, because they need neither order nor replay.

mod caller;
mod keys;
mod mailboxes;
mod responder;
mod sender;
mod types;

use self::caller::Caller;
pub(super) use self::mailboxes::{Address, Mailboxes};
pub(super) use self::responder::{Received, Responder};
use self::sender::Sender;
pub(super) use self::types::{FrameSink, MAX_OPEN};
use crate::{Instant, MemoryReport};

#[derive(Debug, Default)]
pub(super) struct Calls {
    pub(super) caller: Caller,
    pub(super) responder: Responder,
    pub(super) mailboxes: Mailboxes,
    pub(super) sender: Sender,
    /// The earliest deadline of the parts. `update_calls` computes it.
    pub(super) deadline: Option<Instant>,
    /// The copies of answers that did not reach their caller.
    pub(super) answers_lost: u64,
}

impl Calls {
    pub(super) fn is_connected(&self) -> bool {
        self.sender.is_connected()
    }

    pub(super) fn report_memory(&self, report: &mut MemoryReport) {
        let bytes = self.caller.memory()
            + self.responder.memory()
            + self.mailboxes.memory()
            + self.sender.memory();
        report.add(
            "calls",
            self.caller.len() + self.responder.len(),
            2 * MAX_OPEN,
            bytes,
        );
    }
}
