//! The queue of a lane's own notices.
//!
//! A conflict report ends by a timeout, which cannot be refused. Each open report therefore
//! reserves a slot.

const CAPACITY: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LaneNotice {
    Conflict {
        epoch: u64,
        first: u64,
        last: u64,
        count: u64,
    },
    Restarted {
        epoch: u64,
        greater: bool,
    },
    Resynced {
        epoch: u64,
    },
    TwoCounters {
        epoch: u64,
    },
}

/// Notices, each with its rank among the lane's outputs.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct NoticeQueue {
    notices: [Option<(u64, LaneNotice)>; CAPACITY],
    len: usize,
}

impl NoticeQueue {
    /// The number of free slots after one is reserved for each of `open` conflict reports.
    pub(super) fn free(&self, open: usize) -> usize {
        CAPACITY.saturating_sub(self.len + open)
    }

    pub(super) fn push(&mut self, rank: u64, notice: LaneNotice) {
        debug_assert!(self.len < CAPACITY, "callers check for room");
        if let Some(free) = self.notices.get_mut(self.len) {
            *free = Some((rank, notice));
            self.len += 1;
        }
    }

    pub(super) fn front_rank(&self) -> Option<u64> {
        self.notices[0].map(|(rank, _)| rank)
    }

    pub(super) fn pop(&mut self) -> Option<LaneNotice> {
        let (_, notice) = self.notices[0].take()?;
        self.notices.rotate_left(1);
        self.len -= 1;
        Some(notice)
    }
}
