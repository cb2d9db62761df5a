//! Decides which offset in each station's (server's) log a subscription may save, so that the
//! program resumes there after a restart without missing a message (a *fact*).
//!
//! The client receives facts before the application reads them, so the latest offset is not safe to
//! save. A *checkpoint* notes the offsets together with the end of the application's queue, at a
//! moment when no fact waits in a reorder buffer. It becomes usable when the application has read
//! up to that end. Saving an older checkpoint only costs a longer replay, because the subscription
//! also saves sequence numbers, by which it drops the repeats.
//!
//! With many publishers, some fact is always waiting for a check of its publisher's membership. The
//! offsets then become a checkpoint later, once the facts that were waiting when they were noted
//! have reached the queue.
//!
//! There is always one usable checkpoint, at first the one from which the subscription resumed. At
//! `MAX_CHECKPOINTS`, every second one is discarded, which loses no fact and needs no notice.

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
    /// A serial number, and the offsets that become a checkpoint once no fact with a lower serial
    /// number waits for a membership check.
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

    /// Like `record`, but for a time at which the facts with the serial numbers `deferred` may
    /// still wait for a membership check. The offsets are kept back until those facts have left.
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

/// Whether the application must read this queued item before it can save its progress. Such an item
/// concerns sequence numbers that the reorder buffer has already passed, so the saved progress
/// cannot be moved back before it.
pub(super) fn must_be_read_first(item: &Item) -> bool {
    match item {
        Item::Fact(fact) => fact.late(),
        Item::Notice(notice) => matches!(
            **notice,
            Notice::Dropped { .. } | Notice::Conflict { .. } | Notice::Resynced { .. }
        ),
    }
}
