//! Counts the bytes of the received publications (*facts*) that a client holds in memory, so that
//! they stay within `ClientLimits::held_bytes`.
//!
//! All subscriptions share this budget. Each publisher may use only a share of it for facts that
//! have not reached a queue, so that one publisher's gaps or missing keys cannot block the others.
//! The budget only counts. `Subscriptions` asks it before it takes a fact, and then evicts queued
//! items or drops the fact as `BytesFull`.

use crate::NodeId;
use crate::collections::btree::BTreeMap;

/// The bytes of all publications in memory, and each publisher's share of those not yet queued.
#[derive(Debug)]
pub(super) struct ByteBudget {
    limit: usize,
    used: usize,
    /// Only publishers with a waiting fact have an entry.
    waiting: BTreeMap<NodeId, usize>,
}

impl ByteBudget {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit,
            used: 0,
            waiting: BTreeMap::new(),
        }
    }

    pub(super) fn used(&self) -> usize {
        self.used
    }

    pub(super) fn fits(&self, bytes: usize) -> bool {
        self.used.saturating_add(bytes) <= self.limit
    }

    /// Whether the publisher stays within its share, which is a quarter of the limit.
    pub(super) fn fits_share(&self, publisher: &NodeId, bytes: usize) -> bool {
        let waiting = self.waiting.get(publisher).copied().unwrap_or(0);
        waiting.saturating_add(bytes) <= self.limit / 4
    }

    /// Records that a buffer has changed its size. The bytes count towards the share of
    /// `publisher`.
    pub(super) fn resize(&mut self, publisher: Option<NodeId>, before: usize, after: usize) {
        self.used = self.used + after - before;
        if let Some(publisher) = publisher.filter(|_| before != after) {
            let waiting = self.waiting.entry(publisher).or_default();
            *waiting = *waiting + after - before;
            if *waiting == 0 {
                self.waiting.remove(&publisher);
            }
        }
    }
}
