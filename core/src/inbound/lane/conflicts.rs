//! Merges repeated conflicts into one notice per epoch (run of a publisher), so that they do not
//! flood the reader.
//!
//! A *conflict* is a different publication under a sequence number that was already used. A
//! publisher that has lost its counter causes one with every publication, so the lane (reorder
//! buffer) counts them in a report. It ends the report after `QUIET` without a conflict, or at the
//! latest after `LONGEST`. Two reports can be open. A third epoch ends the older one early, so no
//! count is lost.

use super::notices::LaneNotice;
use crate::base::time::Instant;
use crate::inbound::drop_report::{LONGEST, QUIET};

/// The unreported conflicts of one epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Conflict {
    pub(super) epoch: u64,
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) count: u64,
    started_at: Instant,
    latest: Instant,
}

impl Conflict {
    pub(super) fn notice(self) -> LaneNotice {
        LaneNotice::Conflict {
            epoch: self.epoch,
            first: self.first,
            last: self.last,
            count: self.count,
        }
    }

    fn deadline(&self) -> Instant {
        self.latest
            .saturating_add(QUIET)
            .min(self.started_at.saturating_add(LONGEST))
    }
}

/// The open conflict reports, at most one per epoch.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Conflicts([Option<Conflict>; 2]);

impl Conflicts {
    /// Counts a conflict. If two other epochs have open reports, ends the older one and returns it.
    pub(super) fn record(&mut self, now: Instant, epoch: u64, seq: u64) -> Option<Conflict> {
        let fresh = Conflict {
            epoch,
            first: seq,
            last: seq,
            count: 1,
            started_at: now,
            latest: now,
        };
        if let Some(conflict) = self
            .0
            .iter_mut()
            .flatten()
            .find(|conflict| conflict.epoch == epoch)
        {
            conflict.first = conflict.first.min(seq);
            conflict.last = conflict.last.max(seq);
            conflict.count += 1;
            conflict.latest = now;
            return None;
        }
        if let Some(free) = self.0.iter_mut().find(|conflict| conflict.is_none()) {
            *free = Some(fresh);
            return None;
        }
        let oldest = usize::from(self.0[1].map(|c| c.started_at) < self.0[0].map(|c| c.started_at));
        self.0[oldest].replace(fresh)
    }

    /// The number of open reports.
    pub(super) fn open(&self) -> usize {
        self.0.iter().flatten().count()
    }

    pub(super) fn is_open(&self, epoch: u64) -> bool {
        self.0
            .iter()
            .flatten()
            .any(|conflict| conflict.epoch == epoch)
    }

    /// Ends the report of `epoch`.
    pub(super) fn end(&mut self, epoch: u64) -> Option<Conflict> {
        self.0
            .iter_mut()
            .find_map(|conflict| conflict.take_if(|conflict| conflict.epoch == epoch))
    }

    /// The deadline and the epoch of the report that is due first.
    pub(super) fn next_end(&self) -> Option<(Instant, u64)> {
        self.0
            .iter()
            .flatten()
            .map(|conflict| (conflict.deadline(), conflict.epoch))
            .min()
    }
}
