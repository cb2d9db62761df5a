//! Bounds a client's estimate of when a received frame was sent.
//!
//! A frame was sent after the last answered ping. Its transit time is at most that ping's round
//! trip or the age of the oldest unanswered ping, plus the time the client was not reading.
//!
//! The lower bound counts all time that the client may not have been reading. The upper bound
//! counts only the certain time, and is never before the true send time.

use crate::link::connection::SILENT;
use crate::{Duration, Instant, Now};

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

/// One instant, in true time and on a client's monotonic clock.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Moment {
    pub(super) true_time: Instant,
    pub(super) mono: Instant,
}

impl Moment {
    pub(super) fn new(true_time: Instant, here: Now) -> Self {
        let mono = here.mono;
        Self { true_time, mono }
    }
}

/// One estimate of a link's transit time.
#[derive(Clone, Copy, Debug, Default)]
struct TransitEstimate {
    /// The total time not reading. `heard` is its value at the last frame, and `base` its value at
    /// the last answered ping.
    unread: Duration,
    heard: Duration,
    base: Duration,
    /// The time of the last ping, with `unread` then. `oldest` is the first unanswered ping.
    asked: (Instant, Duration),
    oldest: Option<(Instant, Duration)>,
    /// The last round trip, excluding time not reading.
    trip: Duration,
}

impl TransitEstimate {
    fn on_ping(&mut self, at: Instant) {
        self.asked = (at, self.unread);
        self.oldest.get_or_insert(self.asked);
    }

    /// Returns how long a ping has been in flight.
    fn since(&self, now: Instant, (asked, before): (Instant, Duration)) -> Duration {
        let unread = self.unread.saturating_sub(before);
        now.saturating_since(asked).saturating_sub(unread)
    }

    fn on_pong(&mut self, now: Instant) {
        self.trip = self.since(now, self.asked);
        self.base = self.asked.1;
        self.oldest = None;
    }

    /// Counts all of `time` as not reading. `before` is the total at its start.
    fn stood_still(&mut self, before: Duration, time: Duration) {
        self.unread = self.unread.max(before + time);
    }

    fn in_flight(&self, now: Instant) -> Duration {
        let waits = self.oldest.map(|asked| self.since(now, asked));
        let unread = self.unread.saturating_sub(self.base);
        self.trip.max(waits.unwrap_or_default()) + unread
    }
}

/// Bounds on a client's knowledge of a link's transit time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TransitBounds {
    most: TransitEstimate,
    sure: TransitEstimate,
    /// Lower and upper bounds on the send time of the last answered ping.
    after: [Instant; 2],
    /// The last ping: its earliest queueing time, its write time and its nonce.
    asked: Option<(Instant, Instant, [u8; 16])>,
    up: Moment,
    heard: Option<Moment>,
    /// The time of the last detected suspend.
    missed: Instant,
}

impl TransitBounds {
    pub(super) fn up(now: Moment) -> Self {
        Self {
            up: now,
            after: [now.true_time; 2],
            ..Self::default()
        }
    }

    /// Records a received handshake frame. The handshake counts as the first round trip.
    pub(super) fn on_handshake(&mut self, now: Moment) {
        self.most.trip = now.true_time.saturating_since(self.up.true_time);
        self.sure.trip = now.mono.saturating_since(self.up.mono);
        for count in [&mut self.most, &mut self.sure] {
            count.trip = count.trip.saturating_sub(count.unread);
        }
        self.after = [now.true_time; 2];
    }

    /// Records a written ping. The connection may have blocked it from `since`.
    pub(super) fn on_ping(&mut self, now: Moment, since: Instant, nonce: [u8; 16]) {
        self.asked = Some((since, now.true_time, nonce));
        self.most.on_ping(since);
        self.sure.on_ping(now.mono);
    }

    pub(super) fn on_pong(&mut self, now: Moment, nonce: [u8; 16]) {
        if let Some((asked, written, _)) = self.asked.take_if(|(.., asked)| *asked == nonce) {
            // A client that woke meanwhile may have sent a new ping before it read this answer.
            if self.missed <= written {
                self.most.on_pong(now.true_time);
                self.after[0] = asked;
            }
            self.sure.on_pong(now.mono);
            self.after[1] = written;
        }
    }

    /// Records a received frame.
    pub(super) fn on_frame(&mut self, now: Moment) {
        if let Some(heard) = self.heard.replace(now) {
            let silence = now.true_time.saturating_since(heard.true_time);
            let known = now.mono.saturating_since(heard.mono);
            // The client can detect silence only if it was reading throughout.
            let was_there = self.most.unread == self.most.heard;
            if silence > SILENT {
                self.most.stood_still(self.most.heard, silence);
            }
            if known > SILENT && was_there {
                self.sure.stood_still(self.sure.heard, known);
            }
        }
        self.most.heard = self.most.unread;
        self.sure.heard = self.sure.unread;
    }

    /// Records a pause in reading.
    pub(super) fn on_pause(&mut self, since: Moment, until: Moment) {
        self.most.unread += until.true_time.saturating_since(since.true_time);
        if self.missed < since.true_time {
            self.sure.unread += until.mono.saturating_since(since.mono);
        }
    }

    /// Records a suspend of at least `sure` and at most `most`.
    pub(super) fn on_suspend(&mut self, now: Instant, most: Duration, sure: Duration) {
        self.most.unread += most;
        self.sure.unread += sure;
        self.missed = now;
    }

    /// Returns the bounds for a frame written at `written` and received now.
    pub(super) fn send_time(&self, now: Moment, written: Instant) -> TimeBounds {
        let low = earlier(now.true_time, self.most.in_flight(now.true_time));
        let high = earlier(now.true_time, self.sure.in_flight(now.mono));
        TimeBounds {
            low: self.after[0].max(low),
            high: self.after[1].max(high).max(written),
        }
    }
}

fn earlier(at: Instant, by: Duration) -> Instant {
    Instant::from_micros(at.as_micros().saturating_sub(by.as_micros() as u64))
}
