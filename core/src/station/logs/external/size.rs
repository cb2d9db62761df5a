//! Tracks the size of a log on a *backbone*, an external store such as NATS JetStream, so that a
//! station can refuse a publication before the store has to.
//!
//! The driver reports the size only every few seconds, in which a publisher could use up the
//! reserve of `room.rs`. So `Size` adds the entries that the station has read since the last
//! report. Without a report, it knows no limit.
//!
//! A station cannot see what the others are about to append. Each therefore lets only a small part
//! of the size wait for the store, so that together they take little of the reserve.
//!
//! Publications leave a *margin* at the end of the size. The driver may use half of it for empty
//! entries, and leaves the rest, because a store can misjudge what fits into its last bytes.

use alloc::collections::VecDeque;

use super::state::LogState;
use crate::backbone::Entry;
use crate::station::logs::room::Room;
use crate::store::Retention;

/// The least and the most that the store counts for an entry besides its bytes.
const MIN_OVERHEAD: u64 = 100;
const MAX_OVERHEAD: u64 = 256;
/// The margin is the size divided by this.
const MARGIN_DIVISOR: u64 = 128;
/// Further entries are merged into the last record, which can only overstate the size.
const MAX_RECORDS: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Size {
    /// `None` unless the log refuses publications when it is full.
    retention: Option<Retention>,
    /// The last entry that the report counts.
    reported_last: u64,
    /// The number and the size of each later entry. The next report may lack some of them too.
    later: VecDeque<(u64, u64)>,
    bytes: u64,
    /// The length of a publication that did not fit, for as long as that is so. Otherwise 0.
    unfit: u64,
}

impl Size {
    pub(super) fn handle_state(&mut self, state: &LogState) {
        self.retention = Some(state.retention).filter(|limits| limits.refuses_when_full);
        self.reported_last = state.extent.last;
        self.later.retain(|&(number, _)| number > state.extent.last);
        let later = self.later.iter().map(|&(_, bytes)| bytes);
        self.bytes = later.fold(state.extent.bytes, u64::saturating_add);
        if self.fits(self.unfit) {
            self.unfit = 0;
        }
    }

    pub(super) fn handle_next(&mut self, entry: &Entry) {
        if self.retention.is_none() || entry.sequence <= self.reported_last {
            return;
        }
        let bytes = entry.bytes.len() as u64 + MIN_OVERHEAD;
        self.bytes = self.bytes.saturating_add(bytes);
        let is_crowded = self.later.len() >= MAX_RECORDS;
        let merged = self.later.pop_back_if(|_| is_crowded);
        let earlier = merged.map_or(0, |(_, bytes)| bytes);
        self.later.push_back((entry.sequence, earlier + bytes));
    }

    /// Lets the next report replace the entries of a log that may have been rewritten.
    pub(super) fn restart(&mut self) {
        self.later.clear();
    }

    /// The room for a publication of `length` bytes, behind `waiting` bytes of this station.
    pub(super) fn room_for(&mut self, length: usize, waiting: usize) -> Room {
        if !self.fits(length as u64) {
            self.unfit = length as u64;
        }
        match self.fits((length + waiting) as u64) {
            true => self.room(),
            false => Room::ForNobody,
        }
    }

    /// Whether the log refuses some publications. A long one can fail to fit before the reserve.
    pub(super) fn is_full(&self) -> bool {
        self.unfit > 0 || self.room() != Room::ForAll
    }

    /// Whether publishers must wait until the store has taken these bytes of this station.
    pub(super) fn must_wait(&self, waiting: usize) -> bool {
        (self.retention).is_some_and(|limits| waiting as u64 > limits.ration())
    }

    pub(super) fn memory(&self) -> usize {
        self.later.capacity() * size_of::<(u64, u64)>()
    }

    fn room(&self) -> Room {
        match self.retention {
            Some(limits) if limits.is_full_at(self.bytes) => limits.room_at(self.with_margin()),
            _ => Room::ForAll,
        }
    }

    fn fits(&self, length: u64) -> bool {
        let needed = self.with_margin().saturating_add(length + MAX_OVERHEAD);
        self.retention.is_none_or(|limits| needed <= limits.bytes)
    }

    fn with_margin(&self) -> u64 {
        let size = self.retention.map_or(0, |limits| limits.bytes);
        self.bytes.saturating_add(size / MARGIN_DIVISOR)
    }
}
