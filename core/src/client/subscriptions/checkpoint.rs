//! Decides which offset a subscription may save for each station, so that a later run of the
//! program resumes there without missing a message (a *fact*).
//!
//! A station offset is safe to commit only after the reader has taken everything before it. A
//! checkpoint pairs the offsets with the end of the queue at a moment when no lane (reorder buffer)
//! holds a fact. It becomes usable when the reader passes that end. An older checkpoint only costs
//! a longer replay, because the lane positions filter out duplicates.
//!
//! With many publishers, some fact always waits for a verdict on its publisher. Offsets are then
//! kept back until the facts that were waiting at their time have reached the queue.
//!
//! There is always one usable checkpoint, at first that of the earlier run. At `MAX_CHECKPOINTS`,
//! every second one is discarded, which loses no fact and needs no notice.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;

use super::types::{MAX_RESUMED_STATIONS, StationOffset};
use crate::api::notice::{Item, Notice};
use crate::base::time::{Now, WallMs};
use crate::inbound::continuity::read_by;
use crate::wire::{Positions, StationPosition};

/// The number of items between checkpoints of a queue that never runs empty.
const INTERVAL: u64 = 256;
const MAX_CHECKPOINTS: usize = 16;

#[derive(Debug)]
struct Checkpoint {
    /// Everything up to `offsets` lies before this queue position.
    end: u64,
    offsets: Vec<StationOffset>,
}

#[derive(Debug)]
pub(super) struct Checkpoints {
    recent: VecDeque<Checkpoint>,
    /// Offsets that wait for the deferred facts below this serial number.
    pending: Option<(u64, Vec<StationOffset>)>,
}

impl Checkpoints {
    pub(super) fn new(now: Now, earlier: &Positions) -> Self {
        let offsets = earlier.stations().iter().map(|saved| StationOffset {
            station: saved.station,
            mesh: saved.mesh,
            position: saved.position,
            read_until: read_by(now, saved.from),
        });
        let offsets = offsets.take(MAX_RESUMED_STATIONS).collect();
        let recent = VecDeque::from([Checkpoint { end: 0, offsets }]);
        Self {
            recent,
            pending: None,
        }
    }

    /// Adds the starting offset of a new station to the existing checkpoints.
    pub(super) fn add_station(&mut self, start: StationOffset) {
        self.pending = None;
        for Checkpoint { offsets, .. } in &mut self.recent {
            if offsets.iter().all(|known| known.station != start.station) {
                offsets.push(start);
            }
        }
    }

    pub(super) fn is_due(&self, end: u64) -> bool {
        end.saturating_sub(self.recent.back().map_or(0, |last| last.end)) >= INTERVAL
    }

    /// Like `record`, while the facts with the serial numbers `deferred` may still wait.
    pub(super) fn record_behind(
        &mut self,
        deferred: Range<u64>,
        end: u64,
        offsets: Vec<StationOffset>,
    ) {
        if let Some((_, earlier)) = self.pending.take_if(|(below, _)| *below <= deferred.start) {
            self.record(end, earlier);
        }
        self.pending.get_or_insert((deferred.end, offsets));
    }

    pub(super) fn record(&mut self, end: u64, offsets: Vec<StationOffset>) {
        self.pending = None;
        if self.recent.back().is_some_and(|last| last.end == end) {
            self.recent.pop_back();
        }
        if self.recent.len() >= MAX_CHECKPOINTS {
            // Keep every second checkpoint. The first may be the only usable one.
            self.recent = self.recent.drain(..).step_by(2).collect();
        }
        self.recent.push_back(Checkpoint { end, offsets });
    }

    /// Returns the newest offsets that a reader at `position` has passed. Discards older ones.
    pub(super) fn stations_before(
        &mut self,
        position: u64,
        wall_time: impl Fn(Now) -> WallMs,
    ) -> Vec<StationPosition> {
        while self.recent.get(1).is_some_and(|next| next.end <= position) {
            self.recent.pop_front();
        }
        let first = self.recent.front();
        let offsets = first.into_iter().flat_map(|first| &first.offsets);
        let stations = offsets.map(|offset| StationPosition {
            station: offset.station,
            mesh: offset.mesh,
            position: offset.position,
            from: wall_time(offset.read_until),
        });
        stations.collect()
    }

    /// Fixes the wall times of the offsets, for a subscription that no station feeds any more.
    pub(super) fn fix_times(&mut self, wall_time: impl Fn(Now) -> WallMs) {
        for offset in self.recent.iter_mut().flat_map(|c| &mut c.offsets) {
            offset.read_until.wall = wall_time(offset.read_until);
        }
    }

    pub(super) fn memory(&self) -> usize {
        let offsets: usize = self.recent.iter().map(|c| c.offsets.capacity()).sum();
        offsets * size_of::<StationOffset>()
            + self.recent.capacity() * size_of::<Checkpoint>()
            + size_of::<Self>()
    }
}

/// Whether an item concerns numbers that its lane has already passed. A commit cannot exclude it.
pub(super) fn must_be_read_first(item: &Item) -> bool {
    match item {
        Item::Fact(fact) => fact.late(),
        Item::Notice(notice) => matches!(
            **notice,
            Notice::Dropped { .. } | Notice::Conflict { .. } | Notice::Resynced { .. }
        ),
    }
}
