//! Replaces the reorder buffer (*lane*) of a silent publisher with a 64-byte record, to save
//! memory. When the publisher sends again, the record still lets the subscriber detect a lost
//! message.
//!
//! `rest` makes the record, and `wake` restores the lane from it. The record covers two *epochs*,
//! each of which lasts from one start of the publisher to the next. For each, it has the *edge*,
//! the sequence number up to which the lane waits for nothing more, and one range of *unreported*
//! numbers, from 1 to where the lane joined. It also has one range of missing numbers.
//!
//! A lane that does not fit the record stays active until all its publications have expired. When
//! it later wakes, it reports `Resynced`, which warns of a possible loss. A `Client` does not use
//! this record: it keeps a `RestingEpoch` for each epoch, which loses nothing.

use super::{EpochGuess, EpochSummary, History, Lane, LatestFilter, Mode, OrderSlot, Unreported};
use crate::base::time::{Duration, Instant, Now, WallMs};
use crate::collections::RangeSet;

/// A lane with nothing pending may become idle after this much silence.
pub const REST_AFTER: Duration = Duration::from_secs(10 * 60);

/// Flag bits of [`IdleLane::until`], one per epoch. A set bit says that the subscription has
/// resumed this epoch from saved progress.
const RESUMED: [u64; 2] = [1, 2];
const FLAGS: u32 = 2;

/// The progress of one epoch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Coverage {
    pub(crate) epoch: u64,
    /// Every number up to this one has been decided.
    pub(crate) edge: u64,
    /// Numbers below the edge that were neither delivered nor reported.
    pub(crate) unreported: Unreported,
}

/// The record of a silent lane: its edges, its highest missing range and its unreported numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdleLane {
    /// The newest epoch, or 0 if the lane tracked none.
    epoch: u64,
    edge: u64,
    lower: u64,
    lower_edge: u64,
    until_mono: Instant,
    /// The latest expiry of a publication in wall ms, shifted above the flags.
    until: u64,
    /// The start of the highest missing range, or else the lowest known number, as a distance below
    /// `edge + 1`.
    first: u32,
    /// The end of that range as a distance below `edge + 1`, or 0 without a range.
    last: u32,
    /// The end of each epoch's unreported range as a distance below its `edge + 1`, or 0.
    unreported: [u32; 2],
}

impl IdleLane {
    /// Whether both clocks agree that every publication of the lane has expired.
    pub fn is_expired(&self, now: Now) -> bool {
        now.wall > self.until() && now.mono >= self.until_mono
    }

    /// The wall time at which the lane's last publication expires.
    pub fn until(&self) -> WallMs {
        WallMs::new(self.until >> FLAGS)
    }

    /// As `Lane::edges`.
    pub fn edges(&self) -> [Option<(u64, u64)>; 2] {
        [(self.epoch, self.edge), (self.lower, self.lower_edge)]
            .map(|(epoch, edge)| (epoch != 0).then_some((epoch, edge)))
    }

    /// As `Lane::covers`.
    pub fn covers(&self, epoch: u64, seq: u64) -> bool {
        epoch != 0
            && (self.epoch == epoch && seq <= self.edge
                || self.lower == epoch && seq <= self.lower_edge)
    }

    /// The highest missing range of the newest epoch.
    fn missing(&self) -> super::Missing {
        let first = from_above(self.edge, self.first);
        let mut missing = RangeSet::new(first);
        if self.last > 0 {
            missing.insert(first, from_above(self.edge, self.last));
        }
        missing
    }

    /// The unreported numbers of the newest epoch (0) or the other one (1).
    fn unreported(&self, at: usize) -> Unreported {
        let mut unreported = Unreported::new(0);
        let edge = [self.edge, self.lower_edge][at];
        if self.unreported[at] > 0 {
            unreported.insert(1, from_above(edge, self.unreported[at]));
        }
        unreported
    }

    fn history(&self, at: usize) -> History {
        let edge = [self.edge, self.lower_edge][at];
        let summary = EpochSummary {
            edge,
            unreported: self.unreported(at),
            delivered_before: (self.until & RESUMED[at] != 0).then_some(edge),
            history_lost: false,
        };
        let missing = match at {
            0 => self.missing(),
            _ => RangeSet::new(edge.saturating_add(1)),
        };
        History::restore(&summary, missing)
    }
}

/// The distance of `seq` below `edge + 1`.
fn below(edge: u64, seq: u64) -> u64 {
    edge.saturating_add(1).saturating_sub(seq)
}

/// The inverse of [`below`].
fn from_above(edge: u64, far: u32) -> u64 {
    edge.saturating_add(1).saturating_sub(far.into())
}

impl<T, S: AsRef<[Option<OrderSlot<T>>]> + AsMut<[Option<OrderSlot<T>>]>> Lane<T, S> {
    /// The time from which the lane may become idle, or `None` while anything is pending.
    pub fn rest_at(&self) -> Option<Instant> {
        let idle = self.front.is_none() && self.due.is_none();
        let silent = self.last_seen.saturating_add(REST_AFTER);
        idle.then(|| silent.max(self.active_until))
    }

    /// Returns the record that replaces this lane, or `None` if the lane must stay active.
    pub fn rest(&mut self, now: Now) -> Option<IdleLane> {
        self.rest_at().filter(|at| *at <= now.mono)?;
        let must_fit = now.wall <= self.until;
        let mut idle = IdleLane {
            epoch: 0,
            edge: 0,
            lower: 0,
            lower_edge: 0,
            until_mono: now.mono.saturating_add(time_until(self.until, now.wall)),
            until: self.until.as_millis().min(u64::MAX >> FLAGS) << FLAGS,
            first: 0,
            last: 0,
            unreported: [0; 2],
        };
        let latest_only = self.config.mode == Mode::LatestOnly;
        if self.has_transient_state() && must_fit {
            self.stay_active(now);
            return None;
        }
        if latest_only {
            (idle.epoch, idle.edge) = self.latest.current().unwrap_or_default();
            (idle.lower, idle.lower_edge) = self.latest.previous().unwrap_or_default();
            return Some(idle);
        }
        let Some(greatest) = self.greatest() else {
            return Some(idle);
        };
        let edge = |index: usize| Some((self.tracked[index]?.epoch, self.orders[index].edge()?));
        (idle.epoch, idle.edge) = edge(greatest).unwrap_or_default();
        (idle.lower, idle.lower_edge) = edge(1 - greatest).unwrap_or_default();
        let mut fits_record = self.replaced.is_none() && self.forgotten_epoch == 0;
        for (at, index) in [greatest, 1 - greatest].into_iter().enumerate() {
            let order = &self.orders[index];
            let Some(edge) = order.edge().filter(|_| self.tracked[index].is_some()) else {
                continue;
            };
            idle.until |= order.history().delivered_before.map_or(0, |_| RESUMED[at]);
            let unreported = match order.history().unreported.as_slice() {
                [] => Some(0),
                [(1, last)] => u32::try_from(below(edge, *last)).ok(),
                _ => None,
            };
            fits_record &= unreported.is_some();
            idle.unreported[at] = unreported.unwrap_or(0);
        }
        if !fits_record && must_fit {
            self.stay_active(now);
            return None;
        }
        if !fits_record {
            // The record counts as expired, even if the wall clock goes back.
            idle.until = 0;
        }
        let order = &self.orders[greatest];
        // The record drops the history below the highest missing range.
        let (first, last) = match order.history().missing.as_slice() {
            [] => (order.history().floor().max(1), None),
            [.., (first, last)] => (*first, Some(*last)),
        };
        let range = u32::try_from(last.map_or(0, |last| below(idle.edge, last)));
        idle.first = u32::try_from(below(idle.edge, first)).unwrap_or(u32::MAX);
        idle.last = range.unwrap_or(0);
        Some(idle)
    }

    /// Whether the lane has state that no record keeps, and that matters until its publications
    /// have expired.
    pub(crate) fn has_transient_state(&self) -> bool {
        self.restart.is_pending() || self.latest.has_three_epochs() || self.replaced.is_some()
    }

    /// Keeps the lane active until its last publication has expired.
    pub(super) fn stay_active(&mut self, now: Now) {
        let more = time_until(self.until, now.wall).saturating_add(Duration::from_millis(1));
        self.active_until = now.mono.saturating_add(more);
    }

    /// Continues after an earlier run that delivered `epoch` up to `seq`, except for the ascending,
    /// disjoint ranges in `unreported`.
    ///
    /// Call this at most twice, before the first offer. Returns `false` if the position is
    /// unusable.
    #[must_use]
    pub fn resume(&mut self, epoch: u64, seq: u64, unreported: &[(u64, u64)]) -> bool {
        if self.config.mode == Mode::LatestOnly {
            let newer = self
                .latest
                .current()
                .is_none_or(|current| (epoch, seq) > current);
            if newer {
                self.latest = LatestFilter::after(epoch, seq, self.latest.current(), self.clock);
            }
            return newer;
        }
        let Some(index) = self.tracked.iter().position(Option::is_none) else {
            return false;
        };
        let history = History::resumed(seq, unreported);
        self.index_of(epoch).is_none() && self.restore_epoch(index, epoch, history, self.until)
    }

    /// Restores the lane from its idle record, of any age. Call this before the first offer.
    ///
    /// The lane reports `Resynced` instead if the record could not hold its state, or if the record
    /// has expired and its publisher sends no epochs.
    pub fn wake(&mut self, now: Now, idle: IdleLane) {
        self.begin_waking(now, idle.epoch, idle.lower);
        if idle.epoch == 0 {
            return;
        }
        if idle.until == 0 || EpochGuess::made_up(idle.epoch) && idle.is_expired(now) {
            (self.resync, self.restart) = (true, Default::default());
            return;
        }
        self.until = self.until.max(idle.until());
        if self.config.mode == Mode::LatestOnly {
            let summary = (idle.lower != 0).then_some((idle.lower, idle.lower_edge));
            self.latest = LatestFilter::after(idle.epoch, idle.edge, summary, self.clock);
            return;
        }
        self.restore_epoch(0, idle.epoch, idle.history(0), self.until);
        if idle.lower != 0 {
            self.restore_epoch(1, idle.lower, idle.history(1), self.until);
        }
    }

    /// Restores the clock, and the ranks of the leading and the next epoch. An absent one is 0.
    pub(super) fn begin_waking(&mut self, now: Now, leading: u64, next: u64) {
        self.advance(now.mono);
        self.last_seen = self.clock;
        self.begin_after(leading, next);
        if next > leading && EpochGuess::made_up(next) {
            self.restart.mark_unconfirmed(next);
        }
    }

    /// Keeps the lane from assigning these synthetic epochs again, which it used before it rested.
    pub(crate) fn begin_after(&mut self, leading: u64, next: u64) {
        self.guess.commit(leading);
        self.guess.commit(next);
    }

    /// Tracks `epoch` at `index` and continues its history. Returns whether that was possible.
    pub(super) fn restore_epoch(
        &mut self,
        index: usize,
        epoch: u64,
        history: History,
        until: WallMs,
    ) -> bool {
        let begun = self.orders[index].begin_with(epoch, history);
        if begun {
            self.set_tracked(index, epoch, until);
        }
        begun
    }
}

/// The time from `now` to `until`.
fn time_until(until: WallMs, now: WallMs) -> Duration {
    Duration::from_millis(until.as_millis().saturating_sub(now.as_millis()))
}

const _: () = assert!(size_of::<IdleLane>() == 64);
