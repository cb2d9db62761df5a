//! Adds and removes the *peers* (other stations) from which a kept (persistent) log copies
//! publications, and decides whether a removal may have lost any.
//!
//! A removed peer may have publications that this station never got. The log then stores a *hole*,
//! which gives its readers a gap. Two things prove that nothing is missing: the peer has recently
//! sent `log_end`, or it has answered the last request for the rest of its log, the *round* that
//! `begin_removal` starts. A removed peer is remembered as *former*, so that the copy can continue
//! at the same place if it is added again.

use super::rounds::ALL;
use super::{Peer, Sources};
use crate::base::time::Now;
use crate::station::logs::kept::format::{PeerOrigin, Source, Standing};
use crate::{NodeId, WallMs};

/// How long a `log_end` counts, in ms. The peer may have run again without reaching this station.
const END_COUNTS_MS: u64 = 3_600_000;
/// The most former peers that a log remembers. Those with the oldest entries give way.
const MAX_FORMER: usize = 256;

impl Sources {
    /// Lists a peer. A former one continues at its stored place.
    pub(in crate::station) fn add(&mut self, now: Now, id: NodeId) {
        let unknown = Source {
            horizon: now.wall,
            origin: PeerOrigin::Unknown,
            newest: 0,
            standing: Standing::Listed,
        };
        let mut source = self.peers.get(&id).map_or(unknown, |peer| peer.source);
        if source.standing == Standing::Former {
            (source.standing, self.is_dirty) = (Standing::Listed, true);
        }
        self.peers.insert(id, Peer::new(now.mono, source, true));
        self.has_news = true;
    }

    /// Asks a peer that is about to be removed for the rest of its log. Returns whether it can
    /// answer.
    pub(in crate::station) fn begin_removal(&mut self, id: NodeId) -> bool {
        let round = self.begin_round();
        let peer = self.peers.get_mut(&id);
        let Some(peer) = peer.filter(|peer| peer.request.is_some()) else {
            return false;
        };
        peer.last_round = Some(round);
        self.awaits(id)
    }

    /// Whether the answer to `begin_removal` is still to come.
    pub(in crate::station) fn awaits(&self, id: NodeId) -> bool {
        let peer = self.peers.get(&id).filter(|peer| peer.request.is_some());
        peer.is_some_and(|peer| peer.last_round > Some(peer.rounds.answered))
    }

    /// Removes a peer. That leaves a hole unless the station has read its log to the end.
    pub(in crate::station) fn remove(&mut self, now: WallMs, id: NodeId) {
        let Some(peer) = self.peers.get_mut(&id) else {
            return;
        };
        let is_complete = match peer.source.standing {
            Standing::Ended(at) if now.since(at).unsigned_abs() <= END_COUNTS_MS => true,
            // A peer that cannot sync answers all rounds at once, which proves nothing here.
            _ => peer
                .last_round
                .is_some_and(|last| (last..ALL).contains(&peer.rounds.answered)),
        };
        let since = peer.source.complete_until();
        self.holes.add(id, (!is_complete).then_some(since));
        (peer.source.standing, peer.request, peer.uses_feed) = (Standing::Former, None, false);
        peer.rounds.handle_removed(is_complete);
        (self.is_dirty, self.has_news) = (true, true);
        let former = || self.peers.iter().filter(|(_, peer)| peer.is_former());
        if former().count() > MAX_FORMER {
            let oldest = former().min_by_key(|(_, peer)| peer.source.newest);
            if let Some(oldest) = oldest.map(|(id, _)| *id) {
                self.peers.remove(&oldest);
            }
        }
    }
}
