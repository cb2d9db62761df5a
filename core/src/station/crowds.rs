//! Shares a filter's limited subscriptions fairly, so that one user cannot shut the others out.
//!
//! A filter has at most `subscribers_per_topic` subscriptions. Once it has `threshold` of them, it
//! is *crowded*, and each one is charged to its user. When the filter is full, `giving_way` chooses
//! a subscription of a much larger user, which the station withdraws in favour of the new one. If
//! there is no such user, the station refuses the new one. Either subscriber gets
//! `too_many_subscriptions`.
//!
//! A *user* is a node, or all holders of *passes* (short-lived permissions to read) that have the
//! same signer and name. A web page draws a new key for each node that it opens. If it fails to
//! close them, only the name in their passes shows that they belong together.

use sha2::{Digest, Sha256};

use super::shares::Shares;
use super::types::{CursorId, FilterKey};
use crate::NodeId;
use crate::collections::btree::BTreeMap;

/// The station warns of a user with this many subscriptions to one filter.
pub(super) const MANY_SUBSCRIPTIONS: usize = 1000;
/// A user with fewer subscriptions to a filter never gives way.
const FEW_SUBSCRIPTIONS: usize = 16;

/// The id under which the holders of an inviter's passes with this name count as one user.
pub(super) fn user_of_pass(inviter: NodeId, name: &str) -> NodeId {
    let hash = Sha256::new_with_prefix(inviter.as_bytes()).chain_update(name);
    NodeId::new(hash.finalize().into())
}

/// Tracks only the filters that are crowded, so that all others cost nothing.
#[derive(Debug)]
pub(super) struct Crowds {
    filters: BTreeMap<FilterKey, Shares<CursorId>>,
    users: BTreeMap<CursorId, NodeId>,
    /// A filter is crowded from this many subscriptions, until half of them have ended.
    threshold: usize,
}

impl Crowds {
    pub(super) fn new(subscribers_per_topic: usize) -> Self {
        Self {
            filters: BTreeMap::new(),
            users: BTreeMap::new(),
            threshold: subscribers_per_topic.clamp(FEW_SUBSCRIPTIONS, MANY_SUBSCRIPTIONS),
        }
    }

    pub(super) fn threshold(&self) -> usize {
        self.threshold
    }

    pub(super) fn contains(&self, filter: &FilterKey) -> bool {
        self.filters.contains_key(filter)
    }

    /// Adds a subscription, and returns how many its user now has to this filter.
    pub(super) fn insert(&mut self, filter: &FilterKey, cursor: CursorId, user: NodeId) -> usize {
        self.users.insert(cursor, user);
        let shares = self.filters.entry(filter.clone()).or_default();
        shares.insert(user, cursor);
        shares.count(&user)
    }

    pub(super) fn remove(&mut self, filter: &FilterKey, cursor: CursorId) {
        let (Some(user), Some(shares)) = (self.users.remove(&cursor), self.filters.get_mut(filter))
        else {
            return;
        };
        shares.remove(user, &cursor);
        if shares.len() < self.threshold / 2 {
            for (_, cursor) in shares.largest_first() {
                self.users.remove(cursor);
            }
            self.filters.remove(filter);
        }
    }

    /// The subscription that must give way to a new one of `user`. It belongs to the largest user,
    /// who must have more than twice as many, so that two users never displace each other in turn.
    pub(super) fn giving_way(&self, filter: &FilterKey, user: NodeId) -> Option<CursorId> {
        let shares = self.filters.get(filter)?;
        let (largest, cursor) = shares.largest_first().next()?;
        (largest >= FEW_SUBSCRIPTIONS && largest > 2 * shares.count(&user)).then_some(*cursor)
    }

    pub(super) fn memory(&self) -> usize {
        self.filters.values().map(Shares::memory).sum::<usize>() + self.users.len() * 80
    }
}
