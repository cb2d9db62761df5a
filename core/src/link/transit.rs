//! A lower bound on the time at which the peer sent the data that arrives now.
//!
//! A subscriber needs it to date a station's reports, so that a delay in transit cannot make a gap
//! seem to start later than it did.
//!
//! Arriving data was sent after the last answered probe (ping). A round trip gives no later bound,
//! because the delay can rise at any time without notice. The bound is therefore up to one probe
//! interval old.

use crate::base::time::Now;

/// The send times of one link's probes.
#[derive(Clone, Copy, Debug)]
pub(super) struct TransitTime {
    /// All data that arrives from now on was sent after this time.
    after: Now,
    /// When the latest probe was queued. The time of the actual write is unknown.
    latest_probe: Now,
}

impl TransitTime {
    /// Starts at the end of the handshake. The peer's later frames follow this side's requests.
    pub(super) const fn new(now: Now) -> Self {
        Self {
            after: now,
            latest_probe: now,
        }
    }

    pub(super) fn probe_sent(&mut self, now: Now) {
        self.latest_probe = now;
    }

    /// Records the answer to the latest probe.
    pub(super) fn probe_answered(&mut self) {
        self.after = self.latest_probe;
    }

    /// The earliest time at which the peer can have sent the data that arrives now.
    pub(super) const fn sent_after(&self) -> Now {
        self.after
    }
}
