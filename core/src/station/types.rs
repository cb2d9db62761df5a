//! Handles and values that the parts of a station exchange.

use alloc::string::String;

use crate::RealmId;
use crate::collections::arena::arena_handle;
use crate::time::Now;

/// One subscription of one link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CursorId {
    index: u32,
    generation: u32,
}
arena_handle!(CursorId);

/// A topic that has a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TopicId {
    index: u32,
    generation: u32,
}
arena_handle!(TopicId);

/// How far the live subscribers of each topic are behind. A replaying subscriber is not live.
pub(super) trait SubscriberLag {
    /// Whether a subscriber is more than half a ring behind.
    fn is_congested(&mut self, topic: TopicId) -> bool;
    /// Whether appending `length` bytes would evict an unsent publication of this topic.
    fn would_overrun(&mut self, topic: TopicId, length: usize) -> bool;
    /// The position of the slowest subscriber in the ring.
    fn slowest_position(&mut self, topic: TopicId) -> u64;
}

/// Why a request is refused, and the limit that it exceeded.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rejection<R> {
    pub(super) reason: R,
    pub(super) limit: Option<u64>,
}

impl<R> Rejection<R> {
    pub(super) fn at_limit(reason: R, limit: usize) -> Self {
        let limit = Some(limit as u64);
        Self { reason, limit }
    }

    /// Refuses with `reason` if `used` has reached `limit`.
    pub(super) fn check(used: usize, limit: usize, reason: R) -> Result<(), Self> {
        if used >= limit {
            return Err(Self::at_limit(reason, limit));
        }
        Ok(())
    }
}

impl<R> From<R> for Rejection<R> {
    fn from(reason: R) -> Self {
        let limit = None;
        Self { reason, limit }
    }
}

/// A warning that a subscriber is close to losing publications.
///
/// The station warns when a subscriber that had caught up falls two fifths of a ring behind. It
/// warns at most once a minute per topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RingWarning {
    /// When the warning was raised.
    pub at: Now,
    /// The topic's realm.
    pub realm: RealmId,
    /// The topic.
    pub topic: String,
    /// The number of publications that the slowest such subscriber had not been sent.
    pub behind: u64,
    /// The capacity of the ring, in publications.
    pub capacity: u64,
}
