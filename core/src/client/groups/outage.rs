//! Schedules the retries of key requests to a failing distributor (key service), while an incoming
//! message (a *fact*) or an outgoing publication waits for its key.
//!
//! The keyring's own backoff grows too long for a waiting reader or publisher. Each time one of
//! them meets a temporary failure, it asks for a retry. At most one is scheduled, with a jittered
//! backoff up to `LONGEST_RETRY`. Facts can wait for days, so their retries become rarer as the
//! outage goes on, and so do all retries while the clock is wrong. They stop when nothing asks for
//! another. `Outage` never gives up by itself. It records when the failures began, from which
//! `Groups::wait_out` decides whether a reader still waits.

use crate::base::rng::Rng;
use crate::rules::patience::{LONGEST_RETRY, PullRetries};
use crate::{Duration, Instant};

/// The longest time between two requests while the clock is wrong. They cannot succeed then.
const LONGEST_WITH_WRONG_CLOCK: Duration = Duration::from_secs(600);
/// The longest time between two requests for a fact. With the pull itself, it fits into a minute.
const LONGEST_FOR_FACT: Duration = Duration::from_secs(50);

#[derive(Debug)]
pub(super) struct Outage {
    /// When a fact first found the distributor failing.
    since: Option<Instant>,
    retry_at: Option<Instant>,
    /// When the last repetition began.
    retried_at: Instant,
    backoff: PullRetries,
    rng: Rng,
}

impl Outage {
    pub(super) fn new(rng: Rng) -> Self {
        Self {
            since: None,
            retry_at: None,
            retried_at: Instant::ORIGIN,
            backoff: PullRetries::default(),
            rng,
        }
    }

    /// The start of the outage, which is now if none is known.
    pub(super) fn since(&mut self, now: Instant) -> Instant {
        *self.since.get_or_insert(now)
    }

    /// Ends the outage, because the distributor has answered or no fact waits any more. Returns
    /// whether a fact has met it.
    pub(super) fn end(&mut self) -> bool {
        self.backoff = PullRetries::default();
        self.since.take().is_some()
    }

    /// Schedules one repetition of the failed requests, which delays the waiting facts by at most a
    /// further quarter of the outage. The first retries have already spread the members.
    pub(super) fn retry_for_fact(&mut self, now: Instant, has_wrong_clock: bool) {
        let interval = LONGEST_FOR_FACT.min(now.saturating_since(self.since(now)) / 4);
        // A request that has timed out has used up some of the interval.
        let at = self.retried_at.saturating_add(interval);
        match has_wrong_clock || at <= now.saturating_add(LONGEST_RETRY) {
            true => self.retry_soon(now, has_wrong_clock),
            false => _ = self.retry_at.get_or_insert(at),
        }
    }

    /// Schedules one repetition of the failed requests, in time for a caller that waits.
    pub(super) fn retry_soon(&mut self, now: Instant, has_wrong_clock: bool) {
        let longest = match has_wrong_clock {
            true => LONGEST_WITH_WRONG_CLOCK,
            false => LONGEST_RETRY,
        };
        if (self.retry_at).is_none_or(|at| at > now.saturating_add(longest)) {
            self.retry_at = Some(self.backoff.next(now, longest, &mut self.rng));
        }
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
        let due = self.retry_at.take_if(|at| *at <= now);
        self.retried_at = due.unwrap_or(self.retried_at);
        due.is_some()
    }
}
