//! The clock that times a subscriber's wait for missing sequence numbers (gaps). It pauses while a
//! replay may still fill them.
//!
//! Live facts (messages) from one station can be far ahead of another station's replay. On the
//! monotonic clock, the lane (reorder buffer) would report the numbers between them as `Skipped`
//! while they are still coming. It therefore gives each `Order` *gap time*, which stands still
//! during a pause and never goes back. A pause ends by itself after `MAX_PAUSE` without progress,
//! so a stalled replay cannot hold facts back for ever.

use crate::base::time::{Duration, Instant};

/// The clock resumes after a replay has made no progress for this long.
pub(super) const MAX_PAUSE: Duration = Duration::from_secs(10);

/// Converts between monotonic time and gap time, which excludes pauses.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct GapClock {
    total_paused: Duration,
    /// When the current pause began, and when it times out.
    pause: Option<(Instant, Instant)>,
}

impl GapClock {
    /// Starts a pause, or extends it to [`MAX_PAUSE`] from now.
    pub(super) fn pause(&mut self, now: Instant) {
        self.advance(now);
        let since = self.pause.map_or(now, |(since, _)| since);
        self.pause = Some((since, now.saturating_add(MAX_PAUSE)));
    }

    /// Ends the pause.
    pub(super) fn resume(&mut self, now: Instant) {
        self.advance(now);
        if let Some((since, _)) = self.pause.take() {
            self.total_paused = self
                .total_paused
                .saturating_add(now.saturating_since(since));
        }
    }

    /// Ends the pause if it has timed out.
    pub(super) fn advance(&mut self, now: Instant) {
        if let Some((since, until)) = self.pause.take_if(|(_, until)| *until <= now) {
            self.total_paused = self
                .total_paused
                .saturating_add(until.saturating_since(since));
        }
    }

    /// The gap time at `now`, which must not precede the last call of `advance`.
    pub(super) fn at(&self, now: Instant) -> Instant {
        let now = self.pause.map_or(now, |(since, _)| now.min(since));
        Instant::ORIGIN
            .saturating_add(now.saturating_since(Instant::ORIGIN.saturating_add(self.total_paused)))
    }

    /// The monotonic time of the future gap time `due`, if the pause is not changed.
    pub(super) fn when(&self, due: Instant) -> Instant {
        let current_pause = self.pause.map_or(Duration::ZERO, |(since, until)| {
            until.saturating_since(since)
        });
        due.saturating_add(self.total_paused)
            .saturating_add(current_pause)
    }
}
