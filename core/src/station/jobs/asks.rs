//! Records which workers have asked a station for a job.
//!
//! One request allows one offer. A worker can withdraw its request, and an offer can cross that, so
//! each offer names its request by number. An entry ends with its subscription, so the limits on
//! subscriptions bound the table.

use crate::LinkId;
use crate::collections::btree::BTreeMap;

/// A link and the id of a subscription.
type Worker = (LinkId, u64);

#[derive(Debug, Default)]
struct Ask {
    /// How many `job_wanted` frames the worker has sent.
    number: u64,
    is_open: bool,
}

#[derive(Debug, Default)]
pub(in crate::station) struct Asks(BTreeMap<Worker, Ask>);

impl Asks {
    /// Counts a request. It allows no second offer if the worker `has_offer`.
    pub(in crate::station) fn add(&mut self, worker: Worker, has_offer: bool) {
        let ask = self.0.entry(worker).or_default();
        (ask.number, ask.is_open) = (ask.number + 1, !has_offer);
    }

    pub(in crate::station) fn is_open(&self, worker: Worker) -> bool {
        self.0.get(&worker).is_some_and(|ask| ask.is_open)
    }

    /// Ends the worker's request, and returns its number if it was open.
    pub(in crate::station) fn take(&mut self, worker: Worker) -> Option<u64> {
        let ask = self.0.get_mut(&worker)?;
        core::mem::take(&mut ask.is_open).then_some(ask.number)
    }

    pub(in crate::station) fn remove(&mut self, worker: Worker) {
        self.0.remove(&worker);
    }

    pub(super) fn memory(&self) -> usize {
        self.0.len() * 64
    }
}
