//! Decides when a full outbox looks for expired facts, and which facts have certainly expired.
//!
//! A fact has only the wall clock's date, and without a link nothing confirms that clock. So its
//! age counts only as far back as this process has seen the wall clock keep pace with the monotonic
//! one. After a start or a step of the clock, a fact therefore expires late, but never early.

use std::time::Duration;

use tidings::outbox::Row;
use tidings::{Instant, Now};
use tidings_store::outbox_store::{Cause, OutboxStore, Throttle};

/// The two clocks may differ by this many milliseconds between two readings without a step.
const TOLERANCE_MS: u64 = 1_000;
/// The pause after a search that has found nothing, because a search reads every waiting topic.
const SEARCH_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Room {
    /// The last reading of the clocks.
    now: Option<Now>,
    /// The first reading since the start or the last step.
    steady_since: Instant,
    search_at: Instant,
    pub(super) warnings: Throttle,
}

impl Room {
    pub(super) fn handle_time(&mut self, now: Now) {
        // Threads may bring their readings out of order.
        if self.now.is_some_and(|last| now.mono < last.mono) {
            return;
        }
        let is_steady = self.now.replace(now).is_some_and(|last| {
            let passed_ms = now.mono.saturating_since(last.mono).as_millis() as i64;
            now.wall.since(last.wall).abs_diff(passed_ms) <= TOLERANCE_MS
        });
        if !is_steady {
            self.steady_since = now.mono;
        }
    }

    /// Deletes expired facts. Returns whether there were any.
    pub(super) fn make(&mut self, store: &mut OutboxStore) -> Result<bool, Cause> {
        let Some(now) = self.now.filter(|now| self.search_at <= now.mono) else {
            return Ok(false);
        };
        let steady_ms = now.mono.saturating_since(self.steady_since).as_millis() as u64;
        let has_deleted = store.delete_expired(|row: &Row| {
            // A date in the future is from before a step, so it is at least as old as that.
            let age_ms = now.wall.since(row.stored_at).unsigned_abs().min(steady_ms);
            row.ttl_ms.is_some_and(|ttl| u64::from(ttl) <= age_ms)
        })?;
        if !has_deleted {
            self.search_at = now.mono.saturating_add(SEARCH_PAUSE);
        }
        Ok(has_deleted)
    }
}
