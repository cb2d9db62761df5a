//! Counts the bytes that arrive on a link, and decides when to report them with `received`.
//!
//! A sender cannot see how far its bytes have come, because its kernel accepts them long before
//! they arrive. Without these reports it would take a slow link for a dead one.
//!
//! Each report has the total since the link began. One is due when `MIN_UNREPORTED` further bytes
//! have arrived and the interval since the last report has passed. A station that waits for memory
//! reports in every interval, even without new bytes. The connection sends reports only on a link
//! with the capability `slow_links`.

use crate::base::time::{Duration, Instant};

/// The shortest time between two reports, unless the peer probes more often than usual.
const REPORT_EVERY: Duration = Duration::from_secs(10);
/// The reports that must fit into one probe interval of the peer.
const REPORTS_PER_PROBE: u32 = 3;
/// Fewer unreported bytes are no backlog, so an idle link sends next to no reports.
const MIN_UNREPORTED: u64 = 8192;

#[derive(Debug)]
pub(super) struct Receipts {
    received: u64,
    /// How many bytes of the driver's buffer have been counted.
    buffered: usize,
    arrived_at: Instant,
    reported: u64,
    reported_at: Instant,
    every: Duration,
    /// Whether a station waits for memory before it reads on. It repeats its count meanwhile.
    pub(super) is_holding: bool,
}

impl Receipts {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            received: 0,
            buffered: 0,
            arrived_at: now,
            reported: 0,
            reported_at: now,
            every: REPORT_EVERY,
            is_holding: false,
        }
    }

    /// Notes the length of the unconsumed input, and returns how many of its bytes are new.
    ///
    /// The caller passes the length again after each frame that it consumes, so the buffer grows
    /// between two calls by exactly the bytes that have arrived.
    #[inline]
    pub(super) fn handle_buffer(&mut self, now: Instant, buffered: usize) -> u64 {
        let new = buffered.saturating_sub(self.buffered) as u64;
        self.buffered = buffered;
        if new > 0 {
            (self.received, self.arrived_at) = (self.received.saturating_add(new), now);
        }
        new
    }

    pub(super) fn handle_peer_interval(&mut self, probe_every: Duration) {
        self.every = REPORT_EVERY.min(probe_every / REPORTS_PER_PROBE);
    }

    pub(super) fn received(&self) -> u64 {
        self.received
    }

    pub(super) fn buffered(&self) -> usize {
        self.buffered
    }

    pub(super) fn arrived_at(&self) -> Instant {
        self.arrived_at
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let is_owed = self.is_holding || self.received - self.reported >= MIN_UNREPORTED;
        is_owed.then(|| {
            self.reported_at
                .saturating_add(self.every)
                .max(self.arrived_at)
        })
    }

    /// Returns the count to send, if a report is due.
    pub(super) fn take_report(&mut self, now: Instant) -> Option<u64> {
        self.poll_timeout().filter(|due| *due <= now)?;
        (self.reported, self.reported_at) = (self.received, now);
        Some(self.received)
    }
}
