//! Times the requests to a failing distributor while a fact or a publication waits for it.
//!
//! The keyring's own backoff grows too long for a waiting reader or publisher. Each time one of
//! them meets a temporary failure, the group calls `retry_soon`. At most one retry is scheduled,
//! with a jittered backoff up to `LONGEST_RETRY`, or longer while the clock is wrong. These retries
//! stop when nothing asks for another. `Outage` never gives up by itself. It records when the
//! failures began, from which `Groups::wait_out` decides whether a reader still waits.

use crate::base::rng::Rng;
use crate::rules::patience::{LONGEST_RETRY, PullRetries};
use crate::{Duration, Instant};

/// The longest time between two requests while the clock is wrong. They cannot succeed then.
const LONGEST_WITH_WRONG_CLOCK: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(super) struct Outage {
    /// When a fact first found the distributor failing.
    since: Option<Instant>,
    retry_at: Option<Instant>,
    backoff: PullRetries,
    rng: Rng,
}

impl Outage {
    pub(super) fn new(rng: Rng) -> Self {
        Self {
            since: None,
            retry_at: None,
            backoff: PullRetries::default(),
            rng,
        }
    }

    /// The start of the outage, which is now if none is known.
    pub(super) fn since(&mut self, now: Instant) -> Instant {
        *self.since.get_or_insert(now)
    }

    /// Ends the outage, because the distributor has answered or no fact waits any more.
    pub(super) fn end(&mut self) {
        (self.since, self.backoff) = (None, PullRetries::default());
    }

    /// Schedules one repetition of the failed requests.
    pub(super) fn retry_soon(&mut self, now: Instant, has_wrong_clock: bool) {
        let longest = match has_wrong_clock {
            true => LONGEST_WITH_WRONG_CLOCK,
            false => LONGEST_RETRY,
        };
        self.retry_at
            .get_or_insert_with(|| self.backoff.next(now, longest, &mut self.rng));
    }

    /// Brings a scheduled repetition forward to `at`, because the cause may be gone.
    pub(super) fn reset_backoff(&mut self, at: Instant) {
        self.retry_at = self.retry_at.map(|retry_at| retry_at.min(at));
        self.backoff = PullRetries::default();
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.retry_at
    }

    /// Returns whether the repetition is due.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> bool {
        self.retry_at.take_if(|at| *at <= now).is_some()
    }
}
