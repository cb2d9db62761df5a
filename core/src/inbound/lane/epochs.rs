//! The epochs that a lane tracks.
//!
//! A lane orders two epochs and keeps a summary of a third. Of older epochs it remembers only the
//! greatest.

use super::{
    EpochGuess, History, JOIN_TOLERANCE_MS, Lane, LaneNotice, Mode, NOTICES_PER_CALL, OrderSlot,
    RangeSet, TrackedEpoch,
};

impl<T, S: AsRef<[Option<OrderSlot<T>>]> + AsMut<[Option<OrderSlot<T>>]>> Lane<T, S> {
    /// Returns the index of `epoch` and starts to track it if necessary. Returns `None` if the
    /// caller must poll first.
    pub(super) fn track(&mut self, epoch: u64) -> Option<usize> {
        if let Some(index) = self.index_of(epoch) {
            return Some(index);
        }
        if !self.can_track() {
            return None;
        }
        let index = self.next_index();
        let known = self.tracked.iter().flatten().count() > 0;
        let greater = self
            .tracked
            .iter()
            .flatten()
            .all(|tracked| self.restart.rank(tracked.epoch) < self.restart.rank(epoch));
        let mut forgotten = core::mem::take(&mut self.resync);
        let old = self.tracked[index].map(|old| old.epoch);
        let ended = old.and_then(|old| self.conflicts.end(old));
        let at_one = !forgotten && self.starts_at_one(epoch);
        let returning = self.replaced.take_if(|replaced| replaced.0 == epoch);
        // Such an epoch may be a forgotten one or a new one. The lane cannot tell which.
        let history_lost = returning.is_none() && epoch <= self.forgotten_epoch;
        let (summary, begun) = self.with_order(index, |order| {
            order.flush();
            let summary = order.history().summary();
            let begun = match returning {
                Some((_, returning)) => {
                    let missing = RangeSet::new(returning.edge.saturating_add(1));
                    order.begin_with(epoch, History::restore(&returning, missing))
                }
                None if history_lost => order.begin_with(epoch, History::discarded()),
                None => order.begin(epoch, at_one),
            };
            (summary, begun)
        });
        debug_assert!(begun, "checked by can_track");
        if let Some(summary) = old.zip(summary)
            && let Some((forgotten_epoch, _)) = self.replaced.replace(summary)
        {
            self.forgotten_epoch = self.forgotten_epoch.max(forgotten_epoch);
        }
        forgotten |= history_lost;
        if let Some(conflict) = ended {
            self.report_conflict(conflict);
        }
        self.tracked[index] = Some(TrackedEpoch {
            epoch,
            last_seen: self.clock,
        });
        self.mark_outdated();
        self.guess.commit(epoch);
        if forgotten {
            self.notify(LaneNotice::Resynced { epoch });
        } else if known {
            self.stats.restarts += 1;
            self.notify(LaneNotice::Restarted { epoch, greater });
        }
        Some(index)
    }

    pub(super) fn can_track(&self) -> bool {
        let order = &self.orders[self.next_index()];
        order.can_begin() && order.has_room() && self.has_notice_room(NOTICES_PER_CALL)
    }

    /// The index for a new epoch: a free one, or that of the epoch seen least recently.
    ///
    /// History keeps the greatest epoch. Its order alone shows that an old fact is late.
    pub(super) fn next_index(&self) -> usize {
        if self.knowledge.by_number
            && let Some(greatest) = self.greatest()
        {
            return 1 - greatest;
        }
        let age =
            |index: usize| self.tracked[index].map(|tracked| (tracked.last_seen, tracked.epoch));
        usize::from(age(1) < age(0))
    }

    pub(super) fn index_of(&self, epoch: u64) -> Option<usize> {
        self.tracked
            .iter()
            .position(|tracked| tracked.is_some_and(|f| f.epoch == epoch))
    }

    pub(super) fn greatest(&self) -> Option<usize> {
        let epoch = self
            .tracked
            .iter()
            .flatten()
            .map(|tracked| tracked.epoch)
            .max_by_key(|epoch| self.restart.rank(*epoch))?;
        self.index_of(epoch)
    }

    pub(super) fn mark_outdated(&mut self) {
        let greatest = self.greatest();
        for (index, order) in self.orders.iter_mut().enumerate() {
            order.set_outdated(self.tracked[index].is_some() && greatest != Some(index));
        }
    }

    pub(super) fn starts_at_one(&self, epoch: u64) -> bool {
        let joined = self.config.accepted_wall.saturating_add(JOIN_TOLERANCE_MS);
        !EpochGuess::made_up(epoch) && epoch > joined.as_millis().saturating_mul(1000)
    }

    /// The epoch of a publication. Without one, the newest synthetic epoch that fits `seq`.
    pub(super) fn epoch_of(&self, epoch: u64, seq: u64) -> u64 {
        match epoch {
            0 => self.guess.epoch_of(seq, &self.known_epochs()),
            _ => epoch,
        }
    }

    /// The `(epoch, edge)` of the newest, the other and the replaced epoch. Absent ones are 0.
    pub(super) fn known_epochs(&self) -> [(u64, Option<u64>); 3] {
        let with_edge = |(epoch, edge)| (epoch, Some(edge));
        if self.config.mode == Mode::LatestOnly {
            return self
                .latest
                .positions()
                .map(|at| at.map_or((0, None), with_edge));
        }
        let tracked = |index: usize| Some((self.tracked[index]?.epoch, self.orders[index].edge()));
        let replaced = self
            .replaced
            .map(|(epoch, summary)| (epoch, Some(summary.edge)));
        let newest = self.greatest().unwrap_or(0);
        [tracked(newest), tracked(1 - newest), replaced].map(Option::unwrap_or_default)
    }
}
