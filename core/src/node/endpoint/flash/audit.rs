//! Logs an outbox's requests and their answers for the test bed's audit. Only the feature `testbed`
//! compiles this.

use alloc::vec::Vec;

use super::format::{SlotValue, Unreadable};
use super::{Outbox, Work};
use crate::endpoint::driver_log::{OutboxCall, StoreAnswer, StoreRequest};
use crate::{Endpoint, Now};

/// `slots` has the bytes that the driver has passed, and `values` what the outbox makes of them.
pub(super) fn log_opened(
    node: &mut Endpoint,
    slots: Vec<Vec<u8>>,
    values: &[Result<SlotValue, Unreadable>],
) {
    use Unreadable::{OtherNode, OtherVersion};
    let is_foreign = (values.iter()).any(|it| matches!(it, Err(OtherNode | OtherVersion)));
    log_call!(node.log, outbox(OutboxCall::Opened { slots, is_foreign }));
}

pub(super) fn log_work(node: &mut Endpoint, work: &Work<'_>) {
    let Some(log) = &mut node.log else { return };
    log.outbox(OutboxCall::Asked(match work {
        Work::Append(key, bytes) => StoreRequest::Append(*key, bytes.clone()),
        Work::Next(after) => StoreRequest::Next(*after),
        Work::Put(slot, bytes) => StoreRequest::Put(*slot, bytes.clone()),
        Work::Remove(key) => StoreRequest::Remove(*key),
        _ => return,
    }));
}

impl Outbox {
    /// The methods that answer a request do not get the node, so the next poll logs the answer.
    pub(super) fn note_answer(&mut self, answer: StoreAnswer) {
        self.answer.get_or_insert(answer);
    }

    pub(super) fn log_poll(&mut self, node: &mut Endpoint, now: Now) {
        let call = OutboxCall::Polled {
            answer: self.answer.take(),
            is_quiet: self.is_started && self.slots.is_quiet() && !self.is_empty(),
        };
        log_call!(node.log, polled(now));
        log_call!(node.log, outbox(call));
    }
}
