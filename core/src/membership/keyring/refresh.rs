//! Decides when a member's keyring requests the current encryption key of its group of topics from
//! the distributor, the node that hands out keys.
//!
//! Each key encrypts for one *period* of time, and a member should have the next key before the
//! present period ends. So each answer schedules the next request at a random time in the last
//! third of the newest period, which also spreads the members' requests. It is at least
//! `shortest_wait` away, in case the distributor does not have the next key yet. At most one
//! request is pending.
//!
//! After a failure, the next request follows a growing backoff, and `failed` has the reason until
//! one succeeds. A request that reaches its deadline fails as `NoDistributor`. During a *rest*,
//! when nobody needs the keys, the schedule starts no request.

use super::schedule::{PULL_PATIENCE, backoff, repull_between, shortest_wait};
use crate::base::rng::Rng;
use crate::base::time::{Duration, Instant, Now, WallMs, soonest};
use crate::code::UnopenedReason;

/// The assumed length of a key period until the first answer arrives.
pub(super) const DEFAULT_ROTATION_MS: u64 = 900_000;

/// The time that the schedule tries to leave between a request and the end of the period, so that
/// the answer arrives before then. For a short period, it leaves only `shortest_wait`.
const ANSWER_MS: u64 = 2000;

pub(super) struct Refresh {
    rng: Rng,
    rotation_ms: u64,
    /// The deadline of the pending request.
    deadline: Option<Instant>,
    /// Whether `poll` has yet to return that request.
    unsent: bool,
    /// The time of the next request.
    next_at: Option<Instant>,
    /// The earliest time for an unscheduled request.
    not_before: Instant,
    failures: u32,
    failed: Option<UnopenedReason>,
    /// Whether the next request waits beyond its time, because nobody needs the keys.
    pub(super) is_resting: bool,
}

impl Refresh {
    pub(super) fn new(rng: Rng) -> Self {
        Self {
            rng,
            rotation_ms: DEFAULT_ROTATION_MS,
            deadline: None,
            unsent: false,
            next_at: None,
            not_before: Instant::ORIGIN,
            failures: 0,
            failed: None,
            is_resting: false,
        }
    }

    /// Queues a request unless one is pending. Returns whether it did.
    pub(super) fn request(&mut self, now: Instant) -> bool {
        if self.is_pending() {
            return false;
        }
        self.deadline = Some(now.saturating_add(PULL_PATIENCE));
        (self.unsent, self.next_at) = (true, None);
        true
    }

    /// Returns the deadline of a request that is yet to be sent.
    pub(super) fn poll(&mut self) -> Option<Instant> {
        self.deadline.filter(|_| core::mem::take(&mut self.unsent))
    }

    /// Ends the pending request with a period of this length. The caller then calls `schedule`.
    pub(super) fn complete(&mut self, rotation_ms: Option<u64>) {
        self.rotation_ms = rotation_ms.unwrap_or(DEFAULT_ROTATION_MS);
        self.clear();
    }

    /// Schedules the request for the period after the newest one, given as its start and end.
    pub(super) fn schedule(&mut self, now: Now, newest: Option<(WallMs, WallMs)>) {
        let wait = shortest_wait(self.rotation_ms);
        self.not_before = now.mono.saturating_add(wait);
        let (draw, margin) = (self.rng.next_u64(), ANSWER_MS.min(wait.as_millis() as u64));
        let at = newest.map(|(issued_at, publish_until)| {
            let latest = publish_until.saturating_sub(margin);
            let at = repull_between(issued_at, publish_until, draw).min(latest);
            u64::try_from(at.since(now.wall)).unwrap_or(0)
        });
        let at = now.mono.saturating_add_millis(at.unwrap_or(0));
        self.next_at = Some(at.max(self.not_before));
    }

    /// Ends the pending request, and schedules a retry.
    pub(super) fn fail(&mut self, now: Instant, reason: UnopenedReason) {
        (self.deadline, self.unsent) = (None, false);
        self.failures = self.failures.saturating_add(1);
        self.failed = Some(reason);
        self.next_at = Some(now.saturating_add(backoff(self.failures, self.rotation_ms)));
    }

    /// Fails an overdue request. Returns whether there was one.
    pub(super) fn expire(&mut self, now: Instant) -> bool {
        let is_overdue = self.deadline.is_some_and(|deadline| deadline <= now);
        if is_overdue {
            self.fail(now, UnopenedReason::NoDistributor);
        }
        is_overdue
    }

    pub(super) fn reset_backoff(&mut self) {
        self.failures = 0;
    }

    /// Forgets the pending request, the next one and all failures.
    pub(super) fn clear(&mut self) {
        (self.deadline, self.unsent, self.next_at) = (None, false, None);
        (self.failures, self.failed) = (0, None);
    }

    pub(super) fn is_pending(&self) -> bool {
        self.deadline.is_some()
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        !self.is_resting && self.next_at.is_some_and(|next| next <= now)
    }

    /// The earliest time for an unscheduled request. `None` while one is pending or backs off, and
    /// during a rest.
    pub(super) fn idle_from(&self) -> Option<Instant> {
        (!self.is_pending() && self.failed.is_none() && !self.is_resting).then_some(self.not_before)
    }

    pub(super) fn is_idle(&self, now: Instant) -> bool {
        self.idle_from().is_some_and(|from| from <= now)
    }

    pub(super) fn failed(&self) -> Option<UnopenedReason> {
        self.failed
    }

    pub(super) fn rotation(&self) -> Duration {
        Duration::from_millis(self.rotation_ms)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        soonest(self.deadline, self.next_at.filter(|_| !self.is_resting))
    }
}

#[cfg(feature = "alloc")]
impl Refresh {
    /// Awaits the answer to a request that has been sent, until `deadline`.
    pub(super) fn await_until(&mut self, deadline: Instant) {
        (self.deadline, self.unsent, self.next_at) = (Some(deadline), false, None);
    }

    /// Makes the next request due, unless one is pending.
    pub(super) fn make_due(&mut self, now: Instant) {
        self.next_at = (!self.is_pending()).then_some(now);
    }

    /// Adds jitter to the time of the next request.
    pub(super) fn spread(&mut self, now: Instant) {
        if let Some(at) = &mut self.next_at {
            *at = now.saturating_add(super::jittered(at.saturating_since(now), &mut self.rng));
        }
    }
}
