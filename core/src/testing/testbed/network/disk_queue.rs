//! The requests that wait for the disk of a node or a station.
//!
//! A faulty disk answers late, or fails, but it never loses what it has confirmed. A request takes
//! effect only when it is answered, so a host that stops earlier loses it.

use alloc::collections::VecDeque;

use crate::{Duration, Instant};

/// The default is a disk without a fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::testing::testbed) struct DiskFault {
    pub(in crate::testing::testbed) delay: Duration,
    pub(in crate::testing::testbed) fails: bool,
}

#[derive(Debug)]
pub(in crate::testing::testbed) struct DiskQueue<T> {
    fault: DiskFault,
    waiting: VecDeque<Waiting<T>>,
}

#[derive(Debug)]
pub(in crate::testing::testbed) struct Waiting<T> {
    pub(in crate::testing::testbed) request: T,
    pub(in crate::testing::testbed) fails: bool,
    /// By the host's monotonic clock.
    due: Instant,
}

impl<T> DiskQueue<T> {
    pub(in crate::testing::testbed) fn new() -> Self {
        Self {
            fault: DiskFault::default(),
            waiting: VecDeque::new(),
        }
    }

    /// The waiting requests become due at once, with the result of the earlier fault.
    pub(in crate::testing::testbed) fn set_fault(&mut self, fault: DiskFault) {
        self.fault = fault;
        for waiting in &mut self.waiting {
            waiting.due = Instant::ORIGIN;
        }
    }

    pub(in crate::testing::testbed) fn push(&mut self, now: Instant, request: T) {
        self.waiting.push_back(Waiting {
            request,
            fails: self.fault.fails,
            due: now.saturating_add(self.fault.delay),
        });
    }

    pub(in crate::testing::testbed) fn pop_due(&mut self, now: Instant) -> Option<Waiting<T>> {
        self.waiting.pop_front_if(|waiting| waiting.due <= now)
    }

    pub(in crate::testing::testbed) fn deadline(&self) -> Option<Instant> {
        self.waiting.front().map(|waiting| waiting.due)
    }

    pub(in crate::testing::testbed) fn clear(&mut self) {
        self.waiting.clear();
    }
}
