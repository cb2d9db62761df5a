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
//! removal, the operator gets one warning.

mod forecast;

use self::forecast::Forecast;
use crate::WallMs;
use crate::base::settled_clock::SettledClock;
use crate::base::time::{Duration, Instant};
use crate::station::logs::room::Room;
use crate::store::{Extent, Retention};

/// All times are wall times.
#[derive(Debug)]
pub(super) struct Pruning {
    age_ms: u64,
    retention: Retention,
    /// Whether the log has warned that it postpones removals, since the clock was last settled.
    has_warned_of_clock: bool,
    forecast: Forecast,
}

impl Pruning {
    pub(super) fn new(retention: Retention) -> Self {
        Self {
            age_ms: retention.age_ms(),
            retention,
            has_warned_of_clock: false,
            forecast: Forecast::new(retention),
        }
    }

    /// The size of the largest publication. The store needs the rest for itself.
    pub(super) fn max_publication(&self) -> usize {
        usize::try_from(self.retention.bytes / 8 * 7).unwrap_or(usize::MAX)
    }

    /// The time before which entries are too old.
    pub(super) fn age_limit(&self, clock: &SettledClock) -> WallMs {
        clock.passed().saturating_sub(self.age_ms)
    }

    /// The time until the oldest entry must go. `None` if the log is empty.
    pub(super) fn time_left(&self, clock: &SettledClock, extent: &Extent) -> Option<Duration> {
        let left = extent.oldest_at?.since(self.age_limit(clock));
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
