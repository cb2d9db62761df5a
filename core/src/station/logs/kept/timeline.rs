//! Dates the entries of a kept (persistent) log, so that retention and replays by time still work
//! when the wall clock jumps.
//!
//! The store finds and removes entries by their *stored times*, so those must never fall, although
//! the wall clock can jump. `Timeline` supplies the stored time of each new entry. `Times` is saved
//! with the log, and converts between stored times and wall times. Expiry does not use the wall
//! clock directly, but a `SettledClock`, which follows a jump only after an hour.
//!
//! # A clock that was ahead: folds
//!
//! An entry that is stored while the clock is ahead gets a stored time in the future. Later entries
//! cannot have a lower one, so they would all expire late. Once the clock is right again, the log
//! therefore records a *fold*: the entries from the future count as stored now, and later entries
//! get stored times that are shifted by the difference.
//!
//! ```text
//! entry           1        2                 3
//! real time     12:00    12:10    12:20    12:30
//! wall clock    12:00    15:10    12:20    12:30
//! stored time   12:00    15:10      |      15:20
//! counts as     12:00    12:20      |      12:30
//!                                   a fold at 12:20, with a shift of 2:50
//! ```
//!
//! An error of up to five minutes causes no fold. After `MAX_FOLDS` folds, entries expire late
//! rather than early.
//!
//! # A clock that was behind: setbacks
//!
//! If the clock goes back, the stored times continue by the monotonic clock. But the earlier time
//! may be the right one, and a reader must not claim to have sent everything up to a time that is
//! still to come. So the log records a *setback*: the newest entry that was stored while the clock
//! was over a minute behind, and the clock's earliest reading. Up to that entry, readers claim no
//! later time.
//!
//! ```text
//! entry           1        2        3
//! wall clock    12:00    09:10    12:20
//! stored time   12:00    12:10    12:20
//! readers claim 09:10    09:10    12:20    the setback is (entry 2, 09:10)
//! ```

use alloc::vec::Vec;

use crate::WallMs;
use crate::base::settled_clock::SettledClock;
use crate::base::time::Now;
use crate::store::Extent;
use crate::wire::{Freshness, SKEW_MS};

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
    /// The latest wall time used for expiry, if the newest entry is later than that.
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
    /// The latest wall time used for expiry. No fold lowers a time up to this one.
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

    /// The dates that an entry of a peer's log may have. The station never asks for a refused
    /// entry again, so a clock that is not trusted yet must refuse none.
    pub(super) fn entry_dates(&self, wall: WallMs, floor: WallMs) -> Freshness {
        let floor = floor.min(wall);
        match u64::try_from(wall.since(self.clock.time())) {
            // The floor has followed the wall clock, so it may be ahead by as much.
            Ok(lead) => Freshness::at(wall).back_to(Some(floor.saturating_sub(lead))),
            // The trusted time sets no upper limit, because it stands still during a stop.
            Err(_) => Freshness::at(WallMs::new(u64::MAX)).back_to(Some(floor)),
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
