//! Records which sequence numbers of an epoch (one run of a publisher) were delivered, to tell a
//! late message (*fact*) from a repeated one.
//!
//! An `Order` needs this for a fact at or below its *edge*, the number up to which all is decided.
//! If the number was delivered, the fact is a copy or a conflict, and otherwise it is late. The
//! history stores only the exceptions: *missing* numbers, which were skipped or dropped, and
//! *unreported* ones, which precede the point where the order joined.
//!
//! Both sets are bounded. One that overflows forgets its lowest ranges and raises its *floor*.
//! Below the floor, the history calls a number neither delivered nor missing, and the order
//! delivers such a fact as late unless it may be a copy.

use super::EpochSummary;
use crate::collections::RangeSet;
use crate::wire::MAX_UNREPORTED;

/// The number of missing ranges that an order remembers.
pub(crate) const MISSING: usize = 16;

/// Sequence numbers that were neither delivered nor reported.
pub(crate) type Unreported = RangeSet<MAX_UNREPORTED>;

/// The edge of an epoch and the undelivered numbers below it.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// Every number up to this one has been decided. `None` before the order has joined.
    pub(crate) edge: Option<u64>,
    /// Skipped and closed numbers.
    pub(crate) missing: RangeSet<MISSING>,
    /// Numbers from before the order joined.
    pub(crate) unreported: Unreported,
    /// A repeat up to this edge is a copy. An earlier run delivered it, or its original expired.
    pub(crate) delivered_before: Option<u64>,
    /// An earlier history of this epoch was discarded, so possible copies count as duplicates.
    pub(crate) lost: bool,
}

impl History {
    /// A history that expects `seq` next and knows nothing about lower numbers.
    pub(crate) fn starting_at(seq: u64) -> Self {
        Self {
            edge: seq.checked_sub(1),
            missing: RangeSet::new(seq),
            ..Self::default()
        }
    }

    /// The history of an epoch whose earlier history was discarded.
    pub(crate) fn discarded() -> Self {
        Self {
            lost: true,
            ..Self::default()
        }
    }

    /// Restores a history. Below the floor of `missing`, only the unreported numbers are known.
    pub(crate) fn restore(summary: &EpochSummary, missing: RangeSet<MISSING>) -> Self {
        Self {
            edge: Some(summary.edge),
            missing,
            unreported: summary.unreported,
            delivered_before: summary.delivered_before,
            lost: summary.history_lost,
        }
    }

    /// The history of an epoch that an earlier run delivered up to `edge`, except for the
    /// ascending, disjoint ranges in `unreported`.
    pub(crate) fn resumed(edge: u64, unreported: &[(u64, u64)]) -> Self {
        // The numbers between the ranges are known to be delivered.
        let floor = match unreported {
            [] => edge.saturating_add(1),
            _ => 1,
        };
        Self {
            edge: Some(edge),
            missing: RangeSet::new(floor),
            unreported: Unreported::with_ranges(0, unreported),
            delivered_before: Some(edge),
            lost: false,
        }
    }

    pub(crate) fn summary(&self) -> Option<EpochSummary> {
        Some(EpochSummary {
            edge: self.edge?,
            unreported: self.unreported,
            delivered_before: self.delivered_before,
            history_lost: self.lost,
        })
    }

    pub(super) fn covers(&self, seq: u64) -> bool {
        Some(seq) <= self.edge
    }

    /// Whether `seq` can be released without waiting.
    pub(super) fn is_next(&self, seq: u64) -> bool {
        self.edge
            .map_or(seq <= 1, |edge| edge.checked_add(1) == Some(seq))
    }

    /// Whether `seq` is known not to have been delivered.
    pub(super) fn is_missing(&self, seq: u64) -> bool {
        self.missing.contains(seq) || self.unreported.contains(seq)
    }

    /// Whether `seq` is known to have been delivered.
    pub(crate) fn is_delivered(&self, seq: u64) -> bool {
        self.covers(seq) && seq >= self.floor() && !self.is_missing(seq)
    }

    /// Whether a repeat of `seq` is a copy. A discarded history may never have had that number.
    pub(super) fn takes_for_copy(&self, seq: u64) -> bool {
        Some(seq) <= self.delivered_before && !(self.lost && seq < self.floor())
    }

    /// Whether `seq` is decided, and this run is not known to have delivered it.
    pub(crate) fn may_be_open(&self, seq: u64) -> bool {
        self.covers(seq) && (Some(seq) <= self.delivered_before || !self.is_delivered(seq))
    }

    /// Whether `seq` was delivered, skipped or closed.
    #[cfg(feature = "alloc")]
    pub(crate) fn is_accounted_for(&self, seq: u64) -> bool {
        self.covers(seq) && !self.unreported.contains(seq)
    }

    /// Whether delivering `seq` late would overflow the unreported ranges.
    pub(crate) fn would_overflow(&self, seq: u64) -> bool {
        self.covers(seq) && self.unreported.costs_one(seq)
    }

    /// The lowest number whose fate is known.
    pub(crate) fn floor(&self) -> u64 {
        self.missing.floor().max(self.unreported.floor())
    }

    /// For a history without gaps: its first number, and whether the order joined there.
    #[cfg(feature = "alloc")]
    pub(crate) fn contiguous_from(&self) -> Option<(u64, bool)> {
        if self.lost || !self.missing.is_empty() {
            return None;
        }
        match (self.unreported.as_slice(), self.floor()) {
            ([], floor) => Some((floor, false)),
            ([(1, last)], floor) if floor <= last + 1 => Some((last + 1, true)),
            _ => None,
        }
    }

    /// Moves the edge. The first call joins the sequence at `seq`. Earlier numbers are then known
    /// to be undelivered, unless an earlier history was lost.
    pub(crate) fn advance_to(&mut self, seq: u64) {
        match self.edge.replace(seq) {
            Some(_) => {}
            None if self.lost => self.missing = RangeSet::new(seq),
            None => {
                self.missing = RangeSet::new(seq.min(1));
                self.unreported.insert(1, seq.saturating_sub(1));
            }
        }
    }

    /// Records a late delivery. An overflow discards all unreported ranges at once, so that the
    /// next late fact does not overflow again.
    pub(super) fn mark_delivered(&mut self, seq: u64) {
        self.missing.remove(seq);
        if self.unreported.costs_one(seq)
            && let Some((_, last)) = self.unreported.as_slice().last()
        {
            self.unreported = RangeSet::new(last.saturating_add(1));
        }
        self.unreported.remove(seq);
    }

    /// Records that the loss of `seq` was reported. Without room, it may be reported again.
    pub(super) fn mark_reported(&mut self, seq: u64) {
        if !self.unreported.costs_one(seq) && self.unreported.remove(seq) {
            self.missing.insert(seq, seq);
        }
    }
}
