//! The clocks of one host, as functions of the bed's true time.

use crate::{Duration, Instant, Now, WallMs};

/// The true date at the bed's start.
const START: WallMs = WallMs::new(1_790_000_000_000);

/// What a correct wall clock shows at the bed's time.
pub(super) fn true_date(time: Instant) -> WallMs {
    START.saturating_add(time.as_micros() / 1000)
}

#[derive(Debug, Default)]
pub(super) struct Clock {
    /// How far the wall clock is ahead of the true date, in milliseconds.
    error: i64,
    /// The length of all earlier suspends, by which the monotonic clock lags.
    slept: Duration,
    suspended_at: Option<Instant>,
}

impl Clock {
    pub(super) fn now(&self, time: Instant) -> Now {
        let running = self.suspended_at.unwrap_or(time);
        let awake = running.saturating_since(Instant::ORIGIN) - self.slept;
        let date = true_date(time).as_millis();
        Now::new(
            Instant::ORIGIN.saturating_add(awake),
            WallMs::new(date.saturating_add_signed(self.error)),
        )
    }

    /// The true time at which the monotonic clock reaches `deadline`, without a further suspend.
    pub(super) fn true_time(&self, deadline: Instant) -> Instant {
        deadline.saturating_add(self.slept)
    }

    pub(super) fn step(&mut self, millis: i64) {
        self.error = self.error.saturating_add(millis);
    }

    pub(super) fn is_suspended(&self) -> bool {
        self.suspended_at.is_some()
    }

    pub(super) fn suspend(&mut self, time: Instant) {
        self.suspended_at.get_or_insert(time);
    }

    pub(super) fn wake(&mut self, time: Instant) {
        if let Some(since) = self.suspended_at.take() {
            self.slept += time.saturating_since(since);
        }
    }
}
