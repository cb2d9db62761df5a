//! The state of one queue whose slow readers hold publishers up: its delayed answers, and whether
//! it has stalled.
//!
//! `Flow` creates a `Congestion` when a *queue*, which is a topic's ring buffer or the feed to a
//! peer station, first makes a publisher wait. The station then delays its answers to publishers,
//! which slows them down. Answers leave the `Congestion` in their original order, each after at
//! most `MAX_DELAY`. At each deadline, `Flow` asks whether the queue has *stalled*, which means
//! that a wait has reached its time limit. If so, it releases all publishers and lets the queue
//! overflow, so that one reader cannot block them for long.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::patience::{MAX_DEFERRAL, MAX_DELAY};
use crate::LinkId;
use crate::base::time::{Instant, soonest};
use crate::station::types::Origin;

/// The answer to an admitted publication: its `publish` and its number of subscribers.
pub(in crate::station) type Answer = (Origin, u64);

#[derive(Debug, Default)]
pub(super) struct Congestion {
    /// Each answer with the time at which its delay began.
    pub(super) delayed: VecDeque<(Instant, Answer)>,
    /// The only link that has had to wait. `None` once there have been several.
    pub(super) sole_publisher: Option<LinkId>,
    /// The position of the slowest reader at the last deadline.
    pub(super) slowest: u64,
    /// When that position was last seen to advance.
    pub(super) advanced_at: Option<Instant>,
    pub(super) deadline: Option<Instant>,
}

impl Congestion {
    /// When the oldest delayed answer must be sent.
    pub(super) fn answer_due(&self) -> Option<Instant> {
        Some(self.delayed.front()?.0.saturating_add(MAX_DELAY))
    }

    /// Records the position of the slowest reader, and returns whether to stop waiting for it.
    ///
    /// `deferred` is the number of links whose publications wait for the queue, and `since` is when
    /// the longest of those waits began.
    pub(super) fn is_stalled(
        &mut self,
        now: Instant,
        slowest: u64,
        (deferred, since): (usize, Option<Instant>),
    ) -> bool {
        if slowest > self.slowest {
            (self.slowest, self.advanced_at) = (slowest, Some(now));
        }
        let elapsed = |other| now.saturating_since(soonest(since, other).unwrap_or(now));
        // A socket drains in large steps, so a slow subscriber can look stalled for a while. The
        // longer limit applies if it has advanced before, or if several windows are at stake.
        if self.advanced_at.is_some() || deferred > 1 {
            elapsed(self.advanced_at) >= MAX_DEFERRAL
        } else {
            elapsed(self.delayed.front().map(|(at, _)| *at)) >= MAX_DELAY
        }
    }

    pub(super) fn take_overdue(&mut self, now: Instant) -> Vec<Answer> {
        let delayed = &mut self.delayed;
        let overdue = delayed.partition_point(|(since, _)| since.saturating_add(MAX_DELAY) <= now);
        delayed.drain(..overdue).map(|(_, answer)| answer).collect()
    }

    pub(super) fn take_all(&mut self) -> Vec<Answer> {
        self.delayed.drain(..).map(|(_, answer)| answer).collect()
    }

    pub(super) fn memory(&self) -> usize {
        size_of::<Self>() + self.delayed.capacity() * size_of::<(Instant, Answer)>()
    }
}
