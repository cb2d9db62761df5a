//! Lets a subscriber follow a publisher through any number of restarts in little memory, without
//! losing track of which messages (*facts*) it has delivered.
//!
//! Each restart begins a new *epoch* with its own sequence numbers, and the publisher's reorder
//! buffer (*lane*) orders only a few epochs at a time. This file moves an epoch out of the lane
//! into a small `RestingEpoch`, which the lane's owner stores, and later back in. The epoch then
//! continues without a notice. If the owner may have evicted it, the lane warns of a possible loss
//! with `Resynced`.
//!
//! The owner calls [`Lane::follow`] before it offers a fact of an epoch that the lane does not
//! track. To make room, the lane hands back an epoch that has nothing to wait for. If there is none
//! to spare, it grows instead, so below its limit it never gives up on a missing fact to make room.
//! If the lane has no room for another epoch or its notices, `follow` fails with `Busy`.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::epochs::Beginning;
use super::{
    EpochGuess, EpochSummary, History, Lane, LatestFilter, Missing, Mode, NOTICES_PER_CALL, Order,
    OrderSlot, TrackedEpoch, Unreported,
};
use crate::base::time::{Now, WallMs};

/// Records in little memory which sequence numbers of one epoch were delivered.
#[derive(Clone, Debug)]
pub(crate) struct RestingEpoch {
    /// The lane waits for no sequence number up to this one.
    pub(crate) edge: u64,
    /// When the last of its publications expires.
    pub(crate) until: WallMs,
    /// Whether it ranked above the lane's other epochs when the lane came to rest.
    pub(crate) was_leading: bool,
    /// As [`History::delivered_before`], with 0 for none.
    delivered_before: u64,
    /// The unreported ranges, followed by the missing ones.
    ranges: Box<[(u64, u64)]>,
    unreported: u8,
    /// For each of those two sets, the number below which it has forgotten its ranges.
    floors: [u64; 2],
    lost: bool,
}

impl RestingEpoch {
    /// An epoch that an earlier run delivered up to `edge`, except for the ranges in `unreported`.
    pub(crate) fn saved(edge: u64, unreported: &[(u64, u64)], until: WallMs) -> Self {
        Self::new(edge, &History::resumed(edge, unreported), until)
    }

    pub(super) fn new(edge: u64, history: &History, until: WallMs) -> Self {
        let (unreported, missing) = (&history.unreported, &history.missing);
        Self {
            edge,
            until,
            was_leading: false,
            delivered_before: history.delivered_before.unwrap_or(0),
            ranges: [unreported.as_slice(), missing.as_slice()].concat().into(),
            unreported: unreported.len() as u8,
            floors: [unreported.floor(), missing.floor()],
            lost: history.lost,
        }
    }

    fn history(&self) -> History {
        let summary = EpochSummary {
            edge: self.edge,
            unreported: Unreported::with_ranges(self.floors[0], self.unreported()),
            delivered_before: Some(self.delivered_before).filter(|edge| *edge > 0),
            history_lost: self.lost,
        };
        let missing = Missing::with_ranges(self.floors[1], self.missing());
        History::restore(&summary, missing)
    }

    /// The numbers below the edge that were neither delivered nor reported.
    pub(crate) fn unreported(&self) -> &[(u64, u64)] {
        &self.ranges[..self.unreported.into()]
    }

    /// The numbers below the edge that were skipped or closed.
    pub(crate) fn missing(&self) -> &[(u64, u64)] {
        &self.ranges[self.unreported.into()..]
    }

    /// Whether `seq` was delivered or reported as lost.
    pub(crate) fn is_accounted_for(&self, seq: u64) -> bool {
        let mut unreported = self.unreported().iter();
        seq <= self.edge && !unreported.any(|(first, last)| (*first..=*last).contains(&seq))
    }

    /// The allocated bytes.
    pub(crate) fn memory(&self) -> usize {
        size_of_val(&*self.ranges)
    }
}

/// What the owner of a lane knows about an epoch that the lane does not track.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Past<'a> {
    /// The subscription has not seen the epoch. With `at_one`, it expects all of the epoch's facts,
    /// starting with number 1.
    New {
        at_one: bool,
    },
    /// The subscription may have seen the epoch and evicted it.
    Evicted,
    Known(&'a RestingEpoch),
}

/// The lane cannot begin an epoch until its caller has polled.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Busy;

/// An epoch that has just left its lane.
type Replaced = (TrackedEpoch, History);

/// Returns `None` if the epoch has decided no number.
fn to_resting((tracked, history): Replaced) -> Option<(u64, RestingEpoch)> {
    let resting = RestingEpoch::new(history.edge?, &history, tracked.until);
    Some((tracked.epoch, resting))
}

impl<T, S> Lane<T, S> {
    /// Keeps a stated epoch for an owner that stores those. Returns any other.
    pub(super) fn set_aside_stated(&mut self, mut old: Option<Replaced>) -> Option<Replaced> {
        let stated = old.take_if(|(old, _)| self.keeps_stated && !EpochGuess::made_up(old.epoch));
        self.displaced.extend(stated.and_then(to_resting));
        old
    }
}

impl<T> Lane<T, Vec<Option<OrderSlot<T>>>> {
    /// Protects the stated epochs from the facts without an epoch, which bypass
    /// [`follow`](Self::follow). The greatest one stays in the lane, so the facts of the others
    /// stay late. After each change, the owner must call [`take_displaced`](Self::take_displaced).
    pub(crate) fn keep_stated(&mut self) {
        self.keeps_stated = true;
    }

    /// Returns a stated epoch that has made way for a fact without an epoch.
    #[inline]
    pub(crate) fn take_displaced(&mut self) -> Option<(u64, RestingEpoch)> {
        self.displaced.pop()
    }

    /// Whether a fact of `epoch` needs [`follow`](Self::follow) first.
    #[inline]
    pub(crate) fn lacks(&self, epoch: u64) -> bool {
        self.config.mode != Mode::LatestOnly
            && !self.may_have_replaced(epoch)
            && self.index_of(epoch).is_none()
    }

    /// Whether the lane may have replaced `epoch` on its own, which it does with synthetic ones.
    #[inline]
    pub(super) fn may_have_replaced(&self, epoch: u64) -> bool {
        let replaced = self.replaced.as_ref();
        epoch <= self.forgotten_epoch || replaced.is_some_and(|replaced| replaced.0 == epoch)
    }

    /// Starts to track an epoch that the lane lacks, and returns the one that has made way.
    ///
    /// With `limit` epochs that all hold facts, the one seen least recently skips its gaps.
    pub(crate) fn follow(
        &mut self,
        now: Now,
        epoch: u64,
        past: Past<'_>,
        limit: usize,
    ) -> Result<Option<(u64, RestingEpoch)>, Busy> {
        self.advance(now.mono);
        let index = self
            .has_notice_room(NOTICES_PER_CALL)
            .then(|| self.vacancy(limit));
        let Some(index) = index.flatten() else {
            self.refresh();
            return Err(Busy);
        };
        let beginning = match past {
            Past::New { at_one } => Beginning::new(at_one),
            Past::Evicted => Beginning::Evicted(History::discarded()),
            Past::Known(known) => Beginning::Known(known.history(), known.until),
        };
        let old = self.begin(index, epoch, beginning);
        self.refresh();
        Ok(old.and_then(to_resting))
    }

    /// The index for another epoch. The greatest one stays, because it shows which facts are late.
    fn vacancy(&mut self, limit: usize) -> Option<usize> {
        let greatest = self.greatest();
        let usable = (0..self.orders.len()).filter(|index| {
            let order = &self.orders[*index];
            Some(*index) != greatest && order.can_begin() && order.has_room()
        });
        let best = usable.min_by_key(|index| (self.orders[*index].held() > 0, self.age(*index)));
        if best.is_some_and(|index| self.orders[index].held() == 0) || self.orders.len() >= limit {
            return best;
        }
        let mut order = Order::growing(self.config.order());
        order.raise_capacity(self.orders[0].capacity() - 1);
        self.tracked.push(None);
        Some(self.orders.push(order))
    }

    /// Returns a record for each epoch in which the lane knows which number comes next.
    pub(crate) fn resting_epochs(&self) -> Vec<(u64, RestingEpoch)> {
        let mut all = Vec::new();
        if self.config.mode == Mode::LatestOnly {
            let positions = self.latest.positions().into_iter().flatten();
            let resting = |epoch, edge| match self.latest.is_imported(epoch) {
                true => RestingEpoch::saved(edge, &[], self.until),
                false => RestingEpoch::new(edge, &History::default(), self.until),
            };
            all.extend(positions.map(|(epoch, edge)| (epoch, resting(epoch, edge))));
        }
        let greatest = self.greatest();
        let others = (0..self.orders.len()).filter(|index| Some(*index) != greatest);
        all.extend(greatest.into_iter().chain(others).filter_map(|index| {
            let (tracked, history) = (self.tracked[index]?, self.orders[index].history());
            let resting = RestingEpoch::new(history.edge?, history, tracked.until);
            Some((tracked.epoch, resting))
        }));
        all.extend(self.replaced.map(|(epoch, summary)| {
            let history = History::restore(&summary, Missing::new(summary.edge.saturating_add(1)));
            (epoch, RestingEpoch::new(summary.edge, &history, self.until))
        }));
        if let Some((_, leading)) = all.first_mut() {
            leading.was_leading = true;
        }
        all
    }

    /// Whether the lane has been silent for long enough, and its resting epochs say all that it
    /// knows. Otherwise it postpones [`rest_at`](Self::rest_at) as far as necessary.
    pub(crate) fn may_rest(&mut self, now: Now) -> bool {
        if self.rest_at().is_none_or(|at| at > now.mono) {
            return false;
        }
        let must_stay = now.wall <= self.until && self.has_transient_state();
        if must_stay {
            self.stay_active(now);
        }
        !must_stay
    }

    /// Restores the leading epoch of a lane that has rested, and optionally the next one. Call this
    /// before the first offer.
    pub(crate) fn wake_with(
        &mut self,
        now: Now,
        (epoch, leading): (u64, &RestingEpoch),
        next: Option<(u64, &RestingEpoch)>,
    ) {
        self.begin_waking(now, epoch, next.map_or(0, |(next, _)| next));
        self.until = next.map_or(leading.until, |(_, next)| next.until.max(leading.until));
        if self.config.mode == Mode::LatestOnly {
            self.until = leading.until;
            let previous = next.map(|(epoch, next)| (epoch, next.edge));
            self.latest = LatestFilter::after(epoch, leading.edge, previous, self.clock);
            let is_imported = |known: &RestingEpoch| known.delivered_before == known.edge;
            self.latest.imported[0] = is_imported(leading);
            self.latest.imported[1] = next.is_some_and(|(_, next)| is_imported(next));
            return;
        }
        for (index, (epoch, resting)) in [(epoch, leading)].into_iter().chain(next).enumerate() {
            self.restore_epoch(index, epoch, resting.history(), resting.until);
        }
    }
}
