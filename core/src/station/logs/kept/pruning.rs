//! Applies the retention of a kept (persistent) log, which is its limits on age and size. It
//! decides when entries must go, and when to warn the operator.
//!
//! The store removes entries as part of a commit. `Pruning` gives `KeptLog` the limits for that
//! commit, and the time at which the next one is due. At its size limit, a log either evicts its
//! oldest entries or, with `refuses_when_full`, refuses new publications as `room.rs` says.
//! `forecast` warns if the size will not suffice for the configured age.
//!
//! Ages follow a `SettledClock`, which trusts a jump of the wall clock only after the new time has
//! held for a while. So a clock that is briefly wrong cannot erase the history. If that postpones a
//! removal, the operator gets one warning. A full log cannot wait, because after a long stop it
//! would refuse publishers for the sake of expired entries. It follows the wall clock at once, but
//! in steps, and only until it has room.

mod forecast;

use self::forecast::Forecast;
use crate::WallMs;
use crate::base::settled_clock::SettledClock;
use crate::base::time::{Duration, Instant};
use crate::station::logs::room::{FullReport, Room};
use crate::store::{Extent, Retention};

/// A step of a full log removes the entries of at most one part in this many of the age.
const STEPS_PER_AGE: u64 = 1024;

/// All times are wall times.
#[derive(Debug)]
pub(super) struct Pruning {
    age_ms: u64,
    retention: Retention,
    /// Whether the log has warned that it postpones removals, since the clock was last settled.
    has_warned_of_clock: bool,
    /// How far the next step goes beyond the oldest entry. It doubles while steps do not suffice.
    step_ms: u64,
    forecast: Forecast,
    pub(super) full_report: FullReport,
}

impl Pruning {
    pub(super) fn new(retention: Retention) -> Self {
        Self {
            age_ms: retention.age_ms(),
            retention,
            has_warned_of_clock: false,
            step_ms: 1,
            forecast: Forecast::new(retention),
            full_report: FullReport::ON_DISK,
        }
    }

    /// The time before which entries are certainly too old.
    pub(super) fn age_limit(&self, clock: &SettledClock) -> WallMs {
        clock.passed().saturating_sub(self.age_ms)
    }

    /// The time before which the next commit removes entries.
    pub(super) fn removal_limit(&self, clock: &SettledClock, extent: &Extent) -> WallMs {
        let by_wall = clock.wall().saturating_sub(self.age_ms);
        let oldest = extent.oldest_at.filter(|_| self.needs_room(extent));
        let step = oldest.map(|at| at.saturating_add(self.step_ms).min(by_wall));
        step.into_iter().fold(self.age_limit(clock), WallMs::max)
    }

    /// Sizes the next step, after a commit that has `removed` entries and has left `extent`.
    pub(super) fn handle_removed(&mut self, removed: u64, extent: &Extent) {
        self.step_ms = match removed > 0 && self.needs_room(extent) {
            true => (2 * self.step_ms).min(self.age_ms / STEPS_PER_AGE + 1),
            false => 1,
        };
    }

    fn needs_room(&self, extent: &Extent) -> bool {
        self.retention.needs_room_at(extent.bytes)
    }

    /// The time until the oldest entry must go. `None` if the log is empty.
    pub(super) fn time_left(&self, clock: &SettledClock, extent: &Extent) -> Option<Duration> {
        let left = extent.oldest_at?.since(self.removal_limit(clock, extent));
        Some(match u64::try_from(left) {
            Ok(left) if extent.bytes <= self.evicts_above() => Duration::from_millis(left + 1),
            _ => Duration::ZERO,
        })
    }

    /// The size above which the store removes entries before their age.
    pub(super) fn evicts_above(&self) -> u64 {
        match self.retention.refuses_when_full {
            true => u64::MAX,
            false => self.retention.bytes,
        }
    }

    /// The room that the log has once it has stored `waiting` more bytes.
    pub(super) fn room(&self, extent: &Extent, waiting: usize) -> Room {
        let bytes = extent.bytes.saturating_add(waiting as u64);
        self.retention.room_at(bytes)
    }

    /// Whether the log refuses any publications then.
    pub(super) fn is_full(&self, extent: &Extent, waiting: usize) -> bool {
        self.room(extent, waiting) != Room::ForAll
    }

    /// Records a commit. Returns whether to warn that the size limit is too low for the age limit.
    pub(super) fn warns_of_size(&mut self, now: Instant, extent: &Extent) -> bool {
        self.forecast.handle_commit(now, extent)
    }

    pub(super) fn needed_bytes(&self) -> Option<u64> {
        self.forecast.needed()
    }

    /// Whether to warn that `wall` would remove entries. That happens once until the clock settles.
    pub(super) fn warns_of_clock(
        &mut self,
        wall: WallMs,
        clock: &SettledClock,
        extent: &Extent,
    ) -> bool {
        let limit = wall.saturating_sub(self.age_ms);
        let is_held =
            limit > self.age_limit(clock) && extent.oldest_at.is_some_and(|at| at < limit);
        let is_due = is_held && !self.has_warned_of_clock;
        self.has_warned_of_clock = !clock.is_settled() && (is_held || self.has_warned_of_clock);
        is_due
    }
}
