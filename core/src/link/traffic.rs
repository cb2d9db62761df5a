//! Tells a slow link from a dead one (WIRE.md section 9.14).
//!
//! Every wait on a link follows one rule. When its timeout has passed, it gets a millisecond for
//! each byte that has crossed the link meanwhile, but never more than one timeout after the last
//! of those bytes. A link therefore lives while it carries 1,000 bytes a second, and a silent one
//! ends after the plain timeout. A link whose timeout has grown is known to stall, so any advance
//! gives a wait the whole timeout there.
//!
//! [`Traffic`] counts the bytes of a link, and each wait keeps an [`Extension`].

use super::ProbeAnswer;
use super::answer_timer::STATION_TIMEOUT;
use crate::base::time::{Duration, Instant};
use crate::wire::DEFAULT_MAX_FRAME;

/// Fewer bytes extend no wait, so the small frames of an idle link leave its deadlines alone.
pub(super) const MIN_ADVANCE: u64 = 1000;

/// A station that waits for memory repeats its byte count to show that it is alive. Each repeat
/// counts as this many arriving bytes, which extends a wait until after the next repeat.
const HOLD_BYTES: u64 = 20_000;

/// A probe that is answered within this time has not waited behind a backlog.
pub(super) const PROMPT_ANSWER: Duration = Duration::from_secs(5);

/// The time that the slowest supported link needs for this many bytes.
const fn transfer_time(bytes: u64) -> Duration {
    Duration::from_millis(bytes)
}

/// A number of bytes, and when it last rose.
#[derive(Clone, Copy, Debug, Default)]
struct Count {
    bytes: u64,
    at: Instant,
}

/// The bytes that have crossed a link with the capability `slow_links`, in both directions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Traffic {
    arrived: Count,
    /// The bytes of this side that the peer has reported as received.
    confirmed: Count,
    /// How long the latest bytes may have taken to arrive. TLS releases only whole records, so a
    /// slow link seems silent for this long at a time.
    stride: Duration,
    /// The time between the latest bytes and those before them.
    silence: Duration,
    /// Until when the slowest link would be busy with the arrived bytes, for one timeout at most.
    busy_until: Instant,
    round_trip: Duration,
    /// When the last probe was due that was answered promptly.
    clear_at: Option<Instant>,
    max_frame: u32,
    /// How long the peer may be silent while it owes a frame.
    pub(super) timeout: Duration,
}

impl Traffic {
    pub(super) fn new(now: Instant, round_trip: Duration, max_frame: u32) -> Self {
        let nothing = Count { bytes: 0, at: now };
        Self {
            arrived: nothing,
            confirmed: nothing,
            stride: Duration::ZERO,
            silence: Duration::ZERO,
            busy_until: now,
            round_trip,
            clear_at: None,
            max_frame,
            timeout: STATION_TIMEOUT,
        }
    }

    /// Returns the new deadline of a wait that has already been extended for the first `used`
    /// bytes of `count`. Returns `None` if the further bytes are too few or too old for that.
    fn earns(&self, now: Instant, count: Count, used: u64, timeout: Duration) -> Option<Instant> {
        let gained = count.bytes.saturating_sub(used);
        let mut deadline = count.at.saturating_add(timeout);
        if !self.has_grown() {
            deadline = deadline.min(now.saturating_add(transfer_time(gained)));
        }
        (gained >= MIN_ADVANCE && deadline > now).then_some(deadline)
    }

    /// When the peer's count last rose.
    pub(crate) fn confirmed_at(&self) -> Option<Instant> {
        (self.confirmed.bytes > 0).then_some(self.confirmed.at)
    }

    pub(super) fn handle_arrived(&mut self, now: Instant, bytes: u64) {
        if now > self.arrived.at {
            self.silence = now.saturating_since(self.arrived.at);
            self.stride = Duration::ZERO;
        }
        let needed = self.stride.saturating_add(transfer_time(bytes));
        self.stride = needed.min(self.silence);
        let busy_for = self
            .busy_until
            .saturating_since(now)
            .saturating_add(transfer_time(bytes));
        self.busy_until = now.saturating_add(busy_for.min(self.timeout));
        let bytes = self.arrived.bytes.saturating_add(bytes);
        self.arrived = Count { bytes, at: now };
    }

    /// Handles the peer's count, and returns by how much it has risen.
    pub(super) fn handle_confirmed(&mut self, now: Instant, bytes: u64) -> u64 {
        let rise = bytes.saturating_sub(self.confirmed.bytes);
        if rise > 0 {
            self.confirmed = Count { bytes, at: now };
        }
        rise
    }

    /// Notes that the station waits for memory before it reads on.
    pub(super) fn handle_held(&mut self, now: Instant) {
        self.handle_arrived(now, HOLD_BYTES);
    }

    pub(super) fn handle_probe_answered(&mut self, probe: ProbeAnswer) {
        if probe.round_trip() < PROMPT_ANSWER {
            self.clear_at = Some(probe.asked.mono);
        }
    }

    /// How many of this side's first `sent` bytes the peer has not reported yet.
    pub(super) fn unconfirmed(&self, sent: u64) -> u64 {
        sent.saturating_sub(self.confirmed.bytes)
    }

    /// Lengthens a short timeout to the time that this link may need for a first sign of progress,
    /// if `unanswered` bytes are on their way to the peer.
    fn stretch(&self, timeout: Duration, unanswered: u64) -> Duration {
        let delays = self.round_trip.saturating_add(self.stride);
        let needed = transfer_time(unanswered).saturating_add(delays.saturating_mul(2));
        timeout.max(needed.min(STATION_TIMEOUT))
    }

    /// Like `stretch`, for the wait for an answer. On a link that is known to stall, a shorter wait
    /// than the link's own would fail each time.
    pub(super) fn stretch_wait(&self, timeout: Duration, unanswered: u64) -> Duration {
        match self.has_grown() {
            true => timeout.max(self.timeout),
            false => self.stretch(timeout, unanswered),
        }
    }

    fn has_grown(&self) -> bool {
        self.timeout > STATION_TIMEOUT
    }

    /// When the next bytes of a transfer from the peer should have arrived.
    pub(crate) fn next_arrival_by(&self) -> Instant {
        let wait = self.stretch(Duration::ZERO, 0);
        self.arrived.at.saturating_add(wait)
    }

    /// Whether bytes are arriving, behind which an answer that became overdue at `since` can be
    /// queued. The small frames of an idle link do not count. The bytes may pause for the link's
    /// timeout if a frame `is_incomplete`, or if they have already held that answer up.
    pub(crate) fn has_backlog(&self, now: Instant, since: Instant, is_incomplete: bool) -> bool {
        let is_arriving = match is_incomplete || since < now {
            true => now.saturating_since(self.arrived.at) < self.timeout,
            false => self.busy_until.saturating_since(now) >= transfer_time(MIN_ADVANCE),
        };
        is_arriving && self.may_delay_answer(now, since)
    }

    /// Whether an answer that became overdue at `since` can still be queued behind the arriving
    /// bytes. It cannot if the longest frame has had time to arrive, or if a later probe was
    /// answered promptly.
    fn may_delay_answer(&self, now: Instant, since: Instant) -> bool {
        let longest = transfer_time(self.max_frame.max(DEFAULT_MAX_FRAME).into());
        now.saturating_since(since) < longest && self.clear_at.is_none_or(|at| at < since)
    }
}

/// The part of a link's traffic that one wait has used up.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Extension {
    arrived: u64,
    confirmed: u64,
    /// The peer has read the request once it has confirmed this many bytes.
    request_end: u64,
    /// Since when only arriving bytes have extended the wait.
    overdue_since: Option<Instant>,
}

impl Extension {
    /// Starts a wait. `request_end` is 0 if the peer has no request to read first.
    #[inline]
    pub(crate) fn new(traffic: Option<&Traffic>, request_end: u64) -> Self {
        Self {
            arrived: traffic.map_or(0, |traffic| traffic.arrived.bytes),
            confirmed: traffic.map_or(0, |traffic| traffic.confirmed.bytes),
            request_end,
            overdue_since: None,
        }
    }

    /// Returns the next deadline of a wait whose time is up, or `None` if the wait has failed.
    pub(crate) fn extend(
        &mut self,
        now: Instant,
        traffic: &Traffic,
        timeout: Duration,
    ) -> Option<Instant> {
        let was_unread = self.confirmed < self.request_end;
        let by_sending = traffic.earns(now, traffic.confirmed, self.confirmed, timeout);
        let by_sending = by_sending.filter(|_| was_unread);
        if by_sending.is_some() {
            self.overdue_since = None;
        }
        let since = *self.overdue_since.get_or_insert(now);
        let by_receiving = traffic.earns(now, traffic.arrived, self.arrived, timeout);
        let by_receiving = by_receiving.filter(|_| traffic.may_delay_answer(now, since));
        (self.arrived, self.confirmed) = (traffic.arrived.bytes, traffic.confirmed.bytes);
        by_sending.max(by_receiving)
    }
}
