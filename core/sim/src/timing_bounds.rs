//! Bounds a client's estimate of when a received frame was sent.
//!
//! The estimate may be as early as the last answered ping. It is never after the true send time,
//! however the delay of the link has changed.

use tidings::{Duration, Instant};

/// The timeout of an external signature check.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// The range of acceptable estimates for a send time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TimeBounds {
    pub(super) low: Instant,
    pub(super) high: Instant,
}

impl TimeBounds {
    pub(super) fn at(at: Instant) -> Self {
        Self { low: at, high: at }
    }

    /// Moves both bounds back by `millis`.
    pub(super) fn before(self, millis: u64) -> Self {
        let by = Duration::from_millis(millis);
        Self {
            low: earlier(self.low, by),
            high: earlier(self.high, by),
        }
    }
}

/// What a client knows about the send times of one link's frames.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TransitBounds {
    /// A lower bound on the time of the last answered ping.
    after: Instant,
    /// The last ping: its earliest queueing time, its write time and its nonce.
    asked: Option<(Instant, Instant, [u8; 16])>,
    /// The time of the last suspend or clock step.
    missed: Instant,
}

impl TransitBounds {
    /// Records a received handshake frame. The handshake counts as the first answered ping.
    pub(super) fn on_handshake(&mut self, now: Instant) {
        self.after = now;
    }

    /// Records a written ping. The connection may have blocked it from `since`.
    pub(super) fn on_ping(&mut self, now: Instant, since: Instant, nonce: [u8; 16]) {
        self.asked = Some((since, now, nonce));
    }

    pub(super) fn on_pong(&mut self, nonce: [u8; 16]) {
        // A client that woke meanwhile may have sent a new ping before it read this answer.
        if let Some((asked, written, _)) = self.asked.take_if(|(.., asked)| *asked == nonce)
            && self.missed <= written
        {
            self.after = asked;
        }
    }

    pub(super) fn on_suspend(&mut self, now: Instant) {
        self.missed = now;
    }

    /// Returns the bounds for a frame that was written at `written`.
    pub(super) fn send_time(&self, written: Instant) -> TimeBounds {
        TimeBounds {
            low: self.after,
            high: written,
        }
    }
}

fn earlier(at: Instant, by: Duration) -> Instant {
    Instant::from_micros(at.as_micros().saturating_sub(by.as_micros() as u64))
}
