//! Lets a subscription fail over without losing messages between stations (servers) that share one
//! log, which is called a *backbone*.
//!
//! Those stations have one mesh (cluster) id and the same offsets, so a new connection can resume
//! at the offset that the subscription had reached at another station. A `Carrier` records that
//! offset for each station. Once its connection has ended, it is kept only while messages after its
//! offset may be missing.

use super::{Accepted, Carrier, CarrierSlot, Continuity, ContinuityEvent};
use crate::base::time::Now;

impl<L: Copy + Eq, S: AsRef<[CarrierSlot<L>]> + AsMut<[CarrierSlot<L>]>> Continuity<L, S> {
    /// Returns the carrier at whose offset a new link resumes. That is the earliest one after which
    /// messages may be missing, or else the one that has read furthest.
    pub(crate) fn predecessor(&self, mesh: &[u8; 32]) -> Option<Carrier<L>> {
        let carriers = || self.carriers().filter(|carrier| carrier.mesh == *mesh);
        let offset = |carrier: &&Carrier<L>| carrier.position.offset;
        let earliest = carriers()
            .filter(|carrier| carrier.has_gap)
            .min_by_key(offset);
        earliest.or_else(|| carriers().max_by_key(offset)).copied()
    }

    /// Like `handle_accepted`, for a request that had the position of `predecessor`.
    pub(crate) fn handle_accepted_after(
        &mut self,
        now: Now,
        accepted: Accepted<L>,
        predecessor: Carrier<L>,
    ) -> Option<ContinuityEvent> {
        // The station's own slot may hold a gap that this replay does not cover.
        let index = self.free_slot().or_else(|| self.slot_for(&accepted))?;
        // A log reuses its offsets after a rollback, so they compare only since a failed resume.
        let is_replayed = |before: &Carrier<L>, other: &Carrier<L>| {
            before.position.offset <= other.position.offset
                && before.expired_at <= other.expired_at.max(other.uncovered_from)
        };
        self.accept(now, &accepted, index, Some(predecessor), is_replayed)
    }

    /// Records that the stations may be behind the log, or may not have noticed a loss in it. A
    /// carrier that ends before its next `progress` is then uncovered from its level on.
    pub(crate) fn assume_lag(&mut self, mesh: &[u8; 32]) {
        for carrier in self.slots.as_mut().iter_mut().flatten() {
            carrier.lagging |= carrier.mesh == *mesh;
        }
    }

    /// Forgets the ended carriers without a gap, whose positions would only go stale.
    pub(crate) fn forget_covered(&mut self, mesh: &[u8; 32]) {
        for slot in self.slots.as_mut() {
            slot.take_if(|carrier| carrier.mesh == *mesh && !carrier.is_live() && !carrier.has_gap);
        }
    }
}
