//! Holds the *holes* of a kept (persistent) log from when the station learns of a possible loss
//! until the store has them.
//!
//! That normally takes one commit. If the disk is full or broken, it can take any time, and the log
//! still serves its readers. They then get the holes from here.

use crate::collections::btree::BTreeMap;
use crate::station::logs::kept::format::{LOST, OWN};
use crate::{NodeId, WallMs};

/// The holes that are not stored yet, with the earliest start for each peer.
#[derive(Debug, Default)]
pub(in crate::station::logs::kept) struct Holes {
    /// For the next commit.
    queued: BTreeMap<NodeId, WallMs>,
    in_flight: BTreeMap<NodeId, WallMs>,
    /// Whether a commit has failed since the store last had every hole.
    is_stalled: bool,
    loss: Option<NewLoss>,
    /// When the losses that peers have reported had ended, if the log's `Doubt` lacks that.
    ended: Option<WallMs>,
}

/// Sums up the holes that the log's `Doubt` does not cover yet.
#[derive(Clone, Copy, Debug)]
pub(in crate::station::logs::kept) struct NewLoss {
    pub(in crate::station::logs::kept) from: WallMs,
    /// Whether one of them is in this station's own publications.
    pub(in crate::station::logs::kept) is_own: bool,
    /// Whether one of them lasts until now. A peer's log can also report one from long ago.
    pub(in crate::station::logs::kept) ends_now: bool,
}

impl Holes {
    /// Adds a hole that lasts until now, and may have cost last values too.
    pub(in crate::station::logs::kept) fn add(&mut self, peer: NodeId, from: Option<WallMs>) {
        if let Some(from) = from {
            self.add_reported(peer, from).ends_now = true;
        }
    }

    /// Adds a hole that a peer's log has reported. `end_reported` tells its end later.
    pub(super) fn add_reported(&mut self, peer: NodeId, from: WallMs) -> &mut NewLoss {
        self.queue(peer, from);
        let loss = self.loss.get_or_insert(NewLoss {
            from,
            is_own: false,
            ends_now: false,
        });
        loss.from = loss.from.min(from);
        loss.is_own |= peer == OWN || peer == LOST;
        loss
    }

    pub(super) fn end_reported(&mut self, until: WallMs) {
        self.ended = self.ended.max(Some(until));
    }

    /// Adds a hole that casts no new doubt on the last values.
    pub(in crate::station::logs::kept) fn queue(&mut self, peer: NodeId, from: WallMs) {
        let earliest = self.queued.entry(peer).or_insert(from);
        *earliest = from.min(*earliest);
    }

    pub(in crate::station::logs::kept) fn contains(&self, peer: NodeId) -> bool {
        self.queued.contains_key(&peer)
    }

    pub(in crate::station::logs::kept) fn earliest(&self) -> Option<WallMs> {
        self.queued.values().copied().min()
    }

    /// Returns the holes for a commit that begins.
    pub(in crate::station::logs::kept) fn take(&mut self) -> BTreeMap<NodeId, WallMs> {
        self.in_flight = core::mem::take(&mut self.queued);
        self.in_flight.clone()
    }

    /// After a failure, the log queues the commit's holes again itself.
    pub(super) fn end_commit(&mut self, is_stored: bool) {
        self.in_flight.clear();
        self.is_stalled = !is_stored || self.is_stalled && !self.queued.is_empty();
    }

    /// The holes for which a reader cannot wait, because the store has failed.
    pub(in crate::station::logs::kept) fn stalled(&self) -> impl Iterator<Item = (NodeId, WallMs)> {
        let all = self.in_flight.iter().chain(&self.queued);
        all.filter(|_| self.is_stalled)
            .map(|(peer, from)| (*peer, *from))
    }

    /// Returns what the log's `Doubt` lacks: the new holes, and the end of the reported ones.
    pub(in crate::station::logs::kept) fn take_news(
        &mut self,
    ) -> (Option<NewLoss>, Option<WallMs>) {
        (self.loss.take(), self.ended.take())
    }
}
