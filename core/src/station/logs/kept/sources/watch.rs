//! Decides when to tell a subscriber of a kept (persistent) log, in an `outstanding` frame, that
//! its history may still be incomplete.
//!
//! The frame lists the *peers* (other stations) whose publications the log may still lack (see
//! `rounds.rs`). A peer must not leave that list before the subscriber has the entries that it
//! brought, or the subscriber would take its history for complete too early. So `update` holds a
//! changed list back, with the number of the log's last entry, and `reach` releases it when the
//! reader gets there. A newer list replaces one that still waits, and a list equal to the last one
//! sent is dropped. A list names at most `Outstanding::MAX_PEERS` peers.

use alloc::vec::Vec;

use super::Sources;
use crate::wire::Outstanding;

type Peers = Vec<[u8; 32]>;

#[derive(Debug)]
pub(in crate::station::logs::kept) struct Watch {
    /// The round that the peers must have answered.
    round: u64,
    sent: Peers,
    /// A newer list, and the entry after which it holds.
    next: Option<(u64, Peers)>,
}

impl Watch {
    pub(in crate::station::logs::kept) fn new(round: u64) -> Self {
        Self {
            round,
            sent: Peers::new(),
            next: None,
        }
    }

    /// Takes the list for a log that ends with the entry `last`. Returns whether it has changed.
    pub(in crate::station::logs::kept) fn update(&mut self, sources: &Sources, last: u64) -> bool {
        let peers = sources.outstanding(self.round).take(Outstanding::MAX_PEERS);
        let peers: Peers = peers.map(|peer| *peer.as_bytes()).collect();
        let has_changed = peers != *self.next.as_ref().map_or(&self.sent, |(_, next)| next);
        if has_changed {
            self.next = Some((last, peers));
        }
        has_changed
    }

    /// Returns the list to send to a subscriber that has everything up to `offset`.
    #[inline]
    pub(in crate::station::logs::kept) fn reach(&mut self, offset: u64) -> Option<Peers> {
        let (_, peers) = self.next.take_if(|(last, _)| offset >= *last)?;
        (core::mem::replace(&mut self.sent, peers) != self.sent).then(|| self.sent.clone())
    }
}
