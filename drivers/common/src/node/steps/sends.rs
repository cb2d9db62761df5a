//! Tracks the calls of `send` that are under way, so that `finish` can wait for the earlier ones.
//!
//! The client cannot do that. It does not know of a call that still waits for room or keys, nor
//! whether anybody still awaits an outcome.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use tidings::internal::node::is_settled;
use tidings::{Client, Ticket};

use super::{Driver, lock};

#[derive(Debug, Default)]
pub(super) struct Sends {
    /// The number of each open call in ascending order, and its ticket once it has one.
    open: VecDeque<(u64, Option<Ticket>)>,
    /// How many calls have begun.
    pub(super) count: u64,
}

impl Sends {
    /// Whether each of the first `count` calls has ended, or has an outcome to take.
    pub(super) fn are_settled(&self, client: &Client, count: u64) -> bool {
        let mut earlier = self.open.iter().take_while(|(number, _)| *number <= count);
        earlier.all(|(_, ticket)| ticket.is_some_and(|ticket| is_settled(client, ticket)))
    }

    fn index_of(&self, number: u64) -> usize {
        self.open.partition_point(|(other, _)| *other < number)
    }
}

/// Makes each later `finish` wait for a call of `send`, until the result is dropped.
pub fn begin_send(node: &impl Driver) -> OpenSend {
    let sends = Arc::clone(&node.context().sends);
    let mut all = lock(&node.context().sends);
    all.count += 1;
    let number = all.count;
    all.open.push_back((number, None));
    OpenSend { sends, number }
}

/// A call of `send` that somebody awaits.
#[derive(Debug)]
#[must_use = "`finish` waits only while this exists"]
pub struct OpenSend {
    sends: Arc<Mutex<Sends>>,
    number: u64,
}

impl OpenSend {
    /// Reports that the client has taken the publication. `finish` then waits only for its outcome,
    /// and not for the caller to be polled again.
    pub fn handle_taken(&self, ticket: Ticket) {
        let mut sends = lock(&self.sends);
        let index = sends.index_of(self.number);
        sends.open[index].1 = Some(ticket);
    }
}

impl Drop for OpenSend {
    fn drop(&mut self) {
        let mut sends = lock(&self.sends);
        let index = sends.index_of(self.number);
        sends.open.remove(index);
    }
}
