//! Limits how many jobs of one topic are at one peer, or at the backbone.
//!
//! A station cannot see whether another station's workers are free, so it finds out by offering.
//! The window grows while jobs are taken, so that distance does not limit the rate. It shrinks when
//! they come back, so that busy workers cause little traffic. It grows faster than it shrinks,
//! because a backbone spreads its offers over free and busy stations alike.

use crate::base::time::Instant;

const MIN_SIZE: usize = 2;
const MAX_SIZE: usize = 32;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Window {
    /// The number of open offers.
    pub(super) open: usize,
    /// The size beyond `MIN_SIZE`.
    extra: usize,
    /// Keeps a station that returns each job at once from causing a busy loop.
    pub(super) paused_until: Option<Instant>,
}

impl Window {
    pub(super) fn has_room(&self) -> bool {
        self.open < MIN_SIZE + self.extra
    }

    /// Ends an offer. If its job has come back, `pause` is the earliest time for the next offer.
    pub(super) fn settle(&mut self, pause: Option<Instant>) {
        self.open -= 1;
        self.paused_until = self.paused_until.max(pause);
        self.extra = match pause {
            Some(_) => self.extra.saturating_sub(1),
            None => (self.extra + 2).min(MAX_SIZE - MIN_SIZE),
        };
    }
}
