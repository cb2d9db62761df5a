//! Relates the stored times of a log, which never fall, to a wall clock that can jump.
//!
//! The store finds and removes entries by their stored times, so those must stay in order.
//! `Timeline` supplies the time for each new entry, and `Times`, which is stored with the log,
//! converts in both directions. A time *counts* once the `SettledClock` trusts it.
//!
//! An entry that is stored while the clock is far ahead leaves the stored time in the future. When
//! the clock has returned, a *fold* says that those entries count as stored at its return. Later
//! entries are stored with that difference added, so they expire on time.
//!
//! If the clock goes back, the stored times do not follow it. A *setback* then records the clock's
//! earliest reading, so that readers do not claim to have sent everything up to a later time. After
//! `MAX_FOLDS` folds, entries expire late rather than early.

use alloc::vec::Vec;

use crate::WallMs;
use crate::base::settled_clock::SettledClock;
use crate::base::time::Now;
use crate::store::Extent;
use crate::wire::SKEW_MS;

/// Beyond this many folds, a stored time stays in the future. Entries then expire late.
const MAX_FOLDS: usize = 64;
/// An entry has a setback if its stored time is ahead of the wall clock by more than this, in ms.
const MIN_SETBACK_MS: i64 = 60_000;

/// The stored times in the `shift` milliseconds after `at` mean `at`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fold {
    pub(super) at: WallMs,
    pub(super) shift: u64,
}

/// What a log remembers of its clock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Times {
    /// The latest time that has counted, if the newest entry is later than that.
    pub(super) known: Option<WallMs>,
    /// The newest entry that was stored while the clock was behind, and the clock's earliest time.
    pub(super) setback: Option<(u64, WallMs)>,
    /// In order. Each applies to the result of the previous one.
    pub(super) folds: Vec<Fold>,
}

impl Times {
    /// The wall time that a stored time means.
    #[inline]
    pub(super) fn wall_of(&self, stored: WallMs) -> WallMs {
        let apply =
            |time: WallMs, fold: &Fold| time.saturating_sub(fold.shift).max(fold.at).min(time);
        self.folds.iter().fold(stored, apply)
    }

    /// The earliest stored time that means `wall`.
    #[inline]
    pub(super) fn stored_of(&self, wall: WallMs) -> WallMs {
        let earlier = self.folds.iter().filter(|fold| fold.at < wall);
        earlier.fold(wall, |time, fold| time.saturating_add(fold.shift))
    }

    pub(super) fn in_wall_time(&self, extent: Extent) -> Extent {
        Extent {
            removed_at: self.wall_of(extent.removed_at),
            oldest_at: extent.oldest_at.map(|at| self.wall_of(at)),
            last_at: self.wall_of(extent.last_at),
            ..extent
        }
    }

    /// No clock reading at this entry or a later one was earlier than the result.
    #[inline]
    pub(super) fn earliest_from(&self, number: u64, stored: WallMs) -> WallMs {
        let setback = self.setback.filter(|(last, _)| number <= *last);
        let wall = self.wall_of(stored);
        setback.map_or(wall, |(_, earliest)| earliest.min(wall))
    }
}

#[derive(Debug)]
pub(super) struct Timeline {
    /// `known` is always `None` here.
    pub(super) times: Times,
    pub(super) clock: SettledClock,
    /// The latest time that has counted. No fold lowers a time up to this one.
    known: WallMs,
}

impl Timeline {
    pub(super) fn new(now: Now, mut times: Times, extent: &Extent) -> Self {
        let newest = (extent.last > 0).then(|| times.wall_of(extent.last_at));
        let known = times.known.take().or(newest).unwrap_or(now.wall);
        let known = times.folds.last().map_or(known, |fold| known.max(fold.at));
        let clock = SettledClock::new(now, known);
        Self {
            times,
            clock,
            known: known.max(clock.time()),
        }
    }

    /// Reads the clocks, and returns whether that has added a fold. `last_at` is the stored time of
    /// the newest entry.
    #[inline]
    pub(super) fn advance(&mut self, now: Now, last_at: WallMs) -> bool {
        self.clock.advance(now);
        self.known = self.known.max(self.clock.time());
        let ahead = self.times.wall_of(last_at).since(self.known);
        let folds = &mut self.times.folds;
        let is_due = ahead > SKEW_MS as i64 && self.clock.is_settled() && folds.len() < MAX_FOLDS;
        if is_due {
            folds.push(Fold {
                at: self.known,
                shift: ahead.unsigned_abs(),
            });
        }
        is_due
    }

    /// The least stored time of an entry that is appended at `wall`. If the clock has gone back,
    /// the earlier time goes on.
    #[inline]
    pub(super) fn stamp(&self, wall: WallMs) -> WallMs {
        self.times.stored_of(wall.max(self.known))
    }

    /// Records that an entry got its stored time at `wall`. The log has `removed` earlier ones.
    #[inline]
    pub(super) fn record(&mut self, wall: WallMs, (number, stored): (u64, WallMs), removed: u64) {
        if self.times.wall_of(stored).since(wall) > MIN_SETBACK_MS {
            let earlier = self.times.setback.filter(|(last, _)| *last > removed);
            let earliest = earlier.map_or(wall, |(_, earliest)| earliest.min(wall));
            self.times.setback = Some((number, earliest));
        }
    }

    /// What to store with a log whose newest entry has the stored time `last_at`.
    pub(super) fn to_store(&self, last_at: WallMs) -> Times {
        Times {
            known: (self.times.wall_of(last_at) > self.known).then_some(self.known),
            ..self.times.clone()
        }
    }
}
