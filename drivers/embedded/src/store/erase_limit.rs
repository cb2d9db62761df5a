//! Keeps an outbox that cannot get ahead from wearing its chip out.
//!
//! Every retry of a refused fact writes a signature, and in a tight map every write erases a page.
//! So while no record is stored or removed, each page gets two erases at once, and then one every
//! six minutes. That makes at most 12 in any hour.

use alloc::vec::Vec;

use tidings::{Duration, Instant};

const GRACE: Duration = Duration::from_secs(10 * 60);
const INTERVAL: Duration = Duration::from_secs(6 * 60);

#[derive(Default)]
pub(super) struct EraseLimit {
    /// When the present request began.
    now: Instant,
    /// When the limit begins to apply. It is `None` before the first request.
    applies_from: Option<Instant>,
    /// For each page that was erased under the limit, when it has rested for all those erases.
    rested_at: Vec<(u32, Instant)>,
}

impl EraseLimit {
    pub(super) fn set_time(&mut self, now: Instant) {
        self.now = now;
        if self.applies_from.is_none() {
            self.handle_progress();
        }
    }

    /// A record has been stored or removed.
    pub(super) fn handle_progress(&mut self) {
        self.applies_from = Some(self.now.saturating_add(GRACE));
        self.rested_at.clear();
    }

    /// Counts an erase of this page, or returns false if that must wait.
    pub(super) fn admit(&mut self, page: u32) -> bool {
        if Some(self.now) < self.applies_from {
            return true;
        }
        let after_rest = self.now.saturating_add(INTERVAL);
        match self.rested_at.iter_mut().find(|(it, _)| *it == page) {
            Some((_, at)) if *at > after_rest => return false,
            Some((_, at)) => *at = at.saturating_add(INTERVAL).max(after_rest),
            None => self.rested_at.push((page, after_rest)),
        }
        true
    }
}
