//! Times the requests to a failing distributor while a fact or a publication waits for it.

use crate::Instant;
use crate::rules::patience::RETRY_AFTER;

#[derive(Debug, Default)]
pub(super) struct Outage {
    /// When a fact first found the distributor failing.
    since: Option<Instant>,
    retry_at: Option<Instant>,
}

impl Outage {
    /// The start of the outage, which is now if none is known.
    pub(super) fn since(&mut self, now: Instant) -> Instant {
        *self.since.get_or_insert(now)
    }

    /// Ends the outage, because the distributor has answered or no fact waits any more.
    pub(super) fn end(&mut self) {
        self.since = None;
    }

    /// Schedules one repetition of the failed requests.
    pub(super) fn retry_soon(&mut self, now: Instant) {
        self.retry_at
            .get_or_insert_with(|| now.saturating_add(RETRY_AFTER));
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.retry_at
    }

    /// Returns whether the repetition is due.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> bool {
        self.retry_at.take_if(|at| *at <= now).is_some()
    }
}
