//! Delays a subscription until a *peer*, another station of the mesh, has stopped forwarding
//! batch-signed publications that the subscriber could not verify. Such publications share one
//! signature, which not every client supports.
//!
//! When a subscriber cannot read batch signatures, the station asks its peers for single ones in
//! its *claim*, the request to forward that filter. A peer's `interest_ack` overtakes its *feed* of
//! forwarded publications, so batch-signed publications can still follow it. The answer to a later
//! `feed_sync` comes after all of them.
//!
//! A claim stays in the barrier from the acknowledgement until that answer. Meanwhile it counts as
//! unconfirmed, so the station holds `subscribed` back. The barrier has no timer, because
//! `PendingAnswers` limits the subscriber's wait.
//!
//! The claim of a target of calls that has unsubscribed passes the barrier too. The station then
//! knows that the last request which the peer has forwarded has arrived.

use crate::collections::btree::BTreeSet;
use crate::station::types::FilterKey;

#[derive(Debug, Default)]
pub(super) struct Barrier {
    /// Claims that wait for the next `feed_sync`.
    unsent: BTreeSet<FilterKey>,
    /// Claims that wait for the answer to the current one.
    sent: BTreeSet<FilterKey>,
}

impl Barrier {
    pub(super) fn insert(&mut self, key: FilterKey) {
        self.unsent.insert(key);
    }

    pub(super) fn remove(&mut self, key: &FilterKey) {
        self.unsent.remove(key);
        self.sent.remove(key);
    }

    pub(super) fn contains(&self, key: &FilterKey) -> bool {
        self.unsent.contains(key) || self.sent.contains(key)
    }

    pub(super) fn needs_sync(&self) -> bool {
        !self.unsent.is_empty()
    }

    pub(super) fn handle_sync_sent(&mut self) {
        self.sent.append(&mut self.unsent);
    }

    /// Returns the claims whose batch-signed publications have all arrived.
    pub(super) fn handle_synced(&mut self) -> BTreeSet<FilterKey> {
        core::mem::take(&mut self.sent)
    }
}
