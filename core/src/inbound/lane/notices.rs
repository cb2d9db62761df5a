//! Queues the notices that a lane (reorder buffer) raises about its publisher, such as a restart or
//! a reused sequence number (a *conflict*), until the caller polls them.
//!
//! A conflict report ends by a timeout, which cannot be refused. Each open report therefore
//! reserves a slot.
//!
//! The lane checks `free` before it takes a publication that may cause a notice, and returns the
//! publication as `Busy` if there is no room. The queue thus never has to drop a notice.

#[cfg(feature = "alloc")]
use alloc::collections::VecDeque;

/// The notices that need no allocation.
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
#[derive(Debug, Default)]
pub(super) struct NoticeQueue {
    notices: [Option<(u64, LaneNotice)>; CAPACITY],
    /// The notices that follow those in `notices`.
    #[cfg(feature = "alloc")]
    overflow: VecDeque<(u64, LaneNotice)>,
    max_overflow: usize,
    len: usize,
}

impl NoticeQueue {
    /// Lets the queue allocate room for this many further notices when it needs them.
    #[cfg(feature = "alloc")]
    pub(super) fn allow_overflow(&mut self, notices: usize) {
        self.max_overflow = self.max_overflow.max(notices);
    }

    /// The number of free slots after one is reserved for each of `open` conflict reports.
    pub(super) fn free(&self, open: usize) -> usize {
        (CAPACITY + self.max_overflow).saturating_sub(self.len + open)
    }

    pub(super) fn push(&mut self, rank: u64, notice: LaneNotice) {
        debug_assert!(self.free(0) > 0, "callers check for room");
        match self.notices.get_mut(self.len) {
            Some(free) => *free = Some((rank, notice)),
            #[cfg(feature = "alloc")]
            None => self.overflow.push_back((rank, notice)),
            #[cfg(not(feature = "alloc"))]
            None => return,
        }
        self.len += 1;
    }

    pub(super) fn front_rank(&self) -> Option<u64> {
        self.notices[0].map(|(rank, _)| rank)
    }

    pub(super) fn pop(&mut self) -> Option<LaneNotice> {
        let (_, notice) = self.notices[0].take()?;
        #[cfg(feature = "alloc")]
        {
            self.notices[0] = self.overflow.pop_front();
        }
        self.notices.rotate_left(1);
        self.len -= 1;
        Some(notice)
    }

    /// The allocated bytes.
    pub(super) fn memory(&self) -> usize {
        #[cfg(feature = "alloc")]
        return self.overflow.capacity() * size_of::<(u64, LaneNotice)>();
        #[cfg(not(feature = "alloc"))]
        0
    }
}
