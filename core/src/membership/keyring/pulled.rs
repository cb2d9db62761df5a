//! Lets a client adjust when its keyring, which holds the encryption keys of a group of topics,
//! requests keys.
//!
//! These methods serve a client that *pulls* the keys itself, by calling the node that distributes
//! them. Such a client knows more than the keyring's own schedule does, for example that received
//! publications are waiting for a key, or that nobody needs the keys at present. With these methods
//! it brings requests forward, gives them more time or suspends them.

use super::requests::RequestStatus;
use super::{HeapKeyring, KeyPeriod, KeySelector, PULL_PATIENCE, Wanted};
use crate::call::MAX_TIMEOUT;
use crate::code::UnopenedReason;
use crate::{NodeId, Now, WallMs};

impl HeapKeyring {
    /// Requests the current key ahead of its schedule, unless a request is pending.
    pub(crate) fn pull_now(&mut self, now: Now) {
        let now = self.advance(now);
        self.request_current(now.mono);
        self.update_deadlines();
    }

    /// Repeats the requests whose failure may pass, ahead of their backoff.
    pub(crate) fn retry(&mut self, now: Now) {
        let now = self.advance(now);
        self.stats.pulls += self.requests.retry(now.mono.saturating_add(PULL_PATIENCE));
        if self.failed().is_some_and(UnopenedReason::is_passing) {
            self.request_current(now.mono);
        }
        self.update_deadlines();
    }

    /// Explains an `UnknownPeriod` for a key that was never requested. If another request for this
    /// publisher has failed for a temporary reason, and so may have used up its quota, this returns
    /// that reason.
    pub(crate) fn unasked_because(
        &self,
        wanted: Wanted,
        publisher: &NodeId,
    ) -> Option<UnopenedReason> {
        let is_unasked = self.requests.status(self.clock, &wanted) == RequestStatus::Unknown;
        is_unasked.then(|| self.requests.passing_failure_of(publisher))?
    }

    /// Prefers the periods that a distributor has just supplied when it selects the key to seal
    /// with. After a restart, the distributor may have lost the other periods, even later ones, and
    /// subscribers could then not get their keys.
    pub(crate) fn prefer(&mut self, now: Now, periods: &[KeyPeriod]) {
        self.periods.prefer(periods);
        self.refresh.schedule(now, self.periods.newest());
        self.update_deadlines();
    }

    /// Keeps a request open for longer than any pull lasts, also after a failure that may pass.
    /// Returns false if the keyring has no use for an answer.
    pub(crate) fn keep_open(&mut self, now: Now, which: KeySelector, is_history: bool) -> bool {
        let deadline = now.mono.saturating_add(MAX_TIMEOUT + PULL_PATIENCE);
        let is_open = match which {
            KeySelector::Current => {
                self.refresh.await_until(deadline);
                true
            }
            KeySelector::One(id) => self.requests.await_until(&id, is_history, deadline),
        };
        self.update_deadlines();
        is_open
    }

    /// Adds jitter to the backoff after a failed request for the current key.
    pub(crate) fn spread_retry(&mut self, now: Now) {
        self.refresh.spread(now.mono);
        self.update_deadlines();
    }

    /// Starts or ends a rest, during which the keyring requests no current key by itself. A request
    /// that has become due meanwhile starts at the end.
    pub(crate) fn set_resting(&mut self, now: Now, is_resting: bool) {
        if core::mem::replace(&mut self.refresh.is_resting, is_resting) != is_resting {
            self.update_deadlines();
            self.advance(now);
        }
    }

    pub(crate) fn is_resting(&self) -> bool {
        self.refresh.is_resting
    }

    /// Requests the current key now, or at the end of a rest.
    pub(crate) fn pull_unless_resting(&mut self, now: Now) {
        self.refresh.make_due(now.mono);
        self.update_deadlines();
        self.advance(now);
    }

    /// The times of the publications for which requests for history are pending.
    pub(crate) fn pending_history(&self) -> impl Iterator<Item = WallMs> + Clone {
        self.requests.pending_history()
    }
}
