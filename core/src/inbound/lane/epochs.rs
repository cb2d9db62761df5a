//! Lets a reorder buffer (a *lane*) handle the restarts of its publisher in bounded memory. Each
//! restart begins a new *epoch*, whose messages (*facts*) are numbered from 1 again and can
//! overtake those of the old one. This file decides which epochs the lane keeps track of.
//!
//! On its own, a lane orders two epochs and keeps a summary of a third. Of the epochs that it has
//! forgotten, it remembers only the greatest, which is the one that began last.
//!
//! A further epoch takes the place of a tracked one, which first releases its facts and reports its
//! missing ones as `Skipped`. The application then gets `Restarted`, or `Resynced` if the lane may
//! have known the epoch and forgotten it. Facts of any epoch but the greatest are marked late.
//! Without room for the notices, `track` changes nothing and the caller must poll.

use super::{
    EpochGuess, History, Lane, LaneNotice, Mode, NOTICES_PER_CALL, OrderSlot, RangeSet,
    TrackedEpoch,
};
use crate::base::time::{Instant, WallMs};
use crate::wire::SKEW_MS;

/// How an epoch enters a lane.
pub(super) enum Beginning {
    /// The lane has not seen the epoch, or has only a summary of it. It reports `Restarted`.
    Other(History),
    /// The lane may have forgotten the epoch. It reports `Resynced`.
    Evicted(History),
    /// The epoch continues without a notice. Its publications expire at this time.
    #[cfg(feature = "alloc")]
    Known(History, WallMs),
}

impl Beginning {
    /// A new epoch. With `at_one` it expects number 1, and otherwise it joins at its first facts.
    pub(super) fn new(at_one: bool) -> Self {
        Self::Other(match at_one {
            true => History::starting_at(1),
            false => History::default(),
        })
    }
}

/// Whether a subscription that is complete from `since` on should get all messages of this epoch,
/// starting with number 1. That is so if the epoch began after `since`, by more than the allowed
/// clock skew.
///
/// An epoch can be ahead of its publisher's clock, so the date of a fact also bounds its start.
pub fn is_owed_from_one(epoch: u64, published_at: Option<WallMs>, since: WallMs) -> bool {
    let joined = since.saturating_add(SKEW_MS);
    !EpochGuess::made_up(epoch)
        && epoch > joined.as_millis().saturating_mul(1000)
        && published_at.is_none_or(|date| date > joined)
}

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
        let (date, since) = (self.knowledge.published_at, self.config.accepted_wall);
        let beginning = match self.replaced.take_if(|replaced| replaced.0 == epoch) {
            Some((_, returning)) => {
                let missing = RangeSet::new(returning.edge.saturating_add(1));
                Beginning::Other(History::restore(&returning, missing))
            }
            // Such an epoch may be a forgotten one or a new one. The lane cannot tell which.
            None if epoch <= self.forgotten_epoch => Beginning::Evicted(History::discarded()),
            None if self.resync => Beginning::Evicted(History::default()),
            None => Beginning::new(is_owed_from_one(epoch, date, since)),
        };
        let old = self.begin(index, epoch, beginning);
        #[cfg(feature = "alloc")]
        let old = self.set_aside_stated(old);
        if let Some(summary) = old.and_then(|(old, history)| Some((old.epoch, history.summary()?)))
            && let Some((forgotten_epoch, _)) = self.replaced.replace(summary)
        {
            self.forgotten_epoch = self.forgotten_epoch.max(forgotten_epoch);
        }
        Some(index)
    }

    /// Tracks `epoch` at `index`. Returns the epoch that was there, which has skipped its gaps.
    pub(super) fn begin(
        &mut self,
        index: usize,
        epoch: u64,
        beginning: Beginning,
    ) -> Option<(TrackedEpoch, History)> {
        let rank = self.restart.rank(epoch);
        let greater = self
            .greatest_epoch()
            .map(|greatest| self.restart.rank(greatest) < rank);
        let restarted = greater.map(|greater| LaneNotice::Restarted { epoch, greater });
        let (history, until, notice) = match beginning {
            Beginning::Other(history) => (history, WallMs::new(0), restarted),
            Beginning::Evicted(history) => {
                let notice = LaneNotice::Resynced { epoch };
                (history, WallMs::new(0), Some(notice))
            }
            #[cfg(feature = "alloc")]
            Beginning::Known(history, until) => (history, until, None),
        };
        let old = self.tracked[index];
        let old_history = self.with_order(index, |order| order.replace_epoch(epoch, history));
        if let Some(conflict) = old.and_then(|old| self.conflicts.end(old.epoch)) {
            self.report_conflict(conflict);
        }
        self.set_tracked(index, epoch, until);
        self.guess.commit(epoch);
        self.resync = false;
        if let Some(notice) = notice {
            self.stats.restarts += u64::from(matches!(notice, LaneNotice::Restarted { .. }));
            self.notify(notice);
        }
        old.map(|old| (old, old_history))
    }

    pub(super) fn set_tracked(&mut self, index: usize, epoch: u64, until: WallMs) {
        self.tracked[index] = Some(TrackedEpoch {
            epoch,
            last_seen: self.clock,
            until,
        });
        self.mark_outdated();
    }

    pub(super) fn can_track(&self) -> bool {
        let order = &self.orders[self.next_index()];
        order.can_begin() && order.has_room() && self.has_notice_room(NOTICES_PER_CALL)
    }

    /// The index for a new epoch: a free one, or that of the epoch seen least recently.
    ///
    /// An expired fact from a station's history never displaces the greatest epoch, because the
    /// lane needs that one to see that older facts are late. With `keeps_stated`, nothing
    /// displaces it, unless it is synthetic.
    pub(super) fn next_index(&self) -> usize {
        if let Some(epoch) = self.greatest_epoch()
            && let Some(greatest) = self.index_of(epoch)
        {
            let is_kept = self.keeps_stated && greatest < 2 && !EpochGuess::made_up(epoch);
            if is_kept || self.knowledge.by_number {
                return usize::from(greatest == 0);
            }
        }
        usize::from(self.age(1) < self.age(0))
    }

    /// Sorts a free index first, and then the epoch seen least recently.
    pub(super) fn age(&self, index: usize) -> Option<(Instant, u64)> {
        self.tracked[index].map(|tracked| (tracked.last_seen, tracked.epoch))
    }

    pub(super) fn index_of(&self, epoch: u64) -> Option<usize> {
        self.tracked
            .iter()
            .position(|tracked| tracked.is_some_and(|f| f.epoch == epoch))
    }

    pub(super) fn greatest(&self) -> Option<usize> {
        self.index_of(self.greatest_epoch()?)
    }

    fn greatest_epoch(&self) -> Option<u64> {
        let epochs = self.tracked.iter().flatten().map(|tracked| tracked.epoch);
        epochs.max_by_key(|epoch| self.restart.rank(*epoch))
    }

    pub(super) fn mark_outdated(&mut self) {
        let greatest = self.greatest();
        for index in 0..self.orders.len() {
            let is_outdated = self.tracked[index].is_some() && greatest != Some(index);
            self.orders[index].set_outdated(is_outdated);
        }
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
        // Synthetic epochs use only the first two indices.
        let newest = usize::from(self.greatest() == Some(1));
        [tracked(newest), tracked(1 - newest), replaced].map(Option::unwrap_or_default)
    }
}
