//! Notices that a group's distributor has restarted, and may have lost its keys.
//!
//! A distributor keeps the version of its advertisement until it restarts. Members therefore watch
//! that record at their stations, which costs the distributor nothing.

use alloc::vec::Vec;

use crate::record::Record;
use crate::{Duration, Instant, KeyId};

/// Leaves the timeout of one pull before a minute has passed.
const CHECK_EVERY: Duration = Duration::from_secs(45);
/// The wait after the first check on a new link. It doubles with each check.
const FIRST_WAIT: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct DistributorWatch {
    /// The distributors that were advertised at the last pull, each with its version.
    starts: Vec<(KeyId, u64)>,
    check_at: Option<Instant>,
    /// The wait after the next check, while it is shorter than usual.
    short_wait: Option<Duration>,
    /// Whether the advertisements are yet to be looked up.
    pub(super) needs_lookup: bool,
}

impl DistributorWatch {
    /// Starts or stops the checks. Running ones keep their time.
    pub(super) fn set_active(&mut self, now: Instant, active: bool) {
        let next = self
            .check_at
            .unwrap_or_else(|| now.saturating_add(CHECK_EVERY));
        self.check_at = active.then_some(next);
    }

    /// Brings the next check forward to `at`. A distributor can start a little after its station,
    /// so further checks follow soon. A pinned one needs none: its check is a pull that is retried.
    pub(super) fn check_at_once(&mut self, at: Instant, is_pinned: bool) {
        self.check_at = self.check_at.map(|next| next.min(at));
        self.short_wait = (!is_pinned).then_some(FIRST_WAIT);
    }

    /// Remembers the advertisements with which a pull starts.
    pub(super) fn remember(&mut self, advertisements: &[Record]) {
        self.starts = starts(advertisements).collect();
    }

    pub(super) fn has_changed(&self, advertisements: &[Record]) -> bool {
        !starts(advertisements).eq(self.starts.iter().copied())
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.check_at
    }

    /// Returns whether a check is due, and schedules the next.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> bool {
        let is_due = self.check_at.is_some_and(|at| at <= now);
        if is_due {
            let wait = self.short_wait.unwrap_or(CHECK_EVERY);
            self.check_at = Some(now.saturating_add(wait));
            self.short_wait = Some(2 * wait).filter(|next| *next < CHECK_EVERY);
        }
        is_due
    }
}

fn starts(advertisements: &[Record]) -> impl Iterator<Item = (KeyId, u64)> {
    let records = advertisements.iter();
    records.map(|record| (record.signer(), record.version()))
}
