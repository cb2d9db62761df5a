//! The state of a client's calls and services. A *call* is an encrypted request to one node, its
//! *target*, and that node's reply.
//!
//! Call messages are anycast publications on system topics. They bypass `Publishing` and the local
//! subscriptions, because they need neither order nor replay.
//!
//! `caller` and `responder` are the two ends of a call, and `keys` has the responder's decryption
//! keys. `sender` publishes the messages of both ends, and `mailboxes` subscribes to them.
//! `coordinator/calls.rs` passes values between these parts.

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
