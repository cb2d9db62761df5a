//! What a kept log learns about the peers. Each call also queues the holes that it causes.

use super::{FrameResult, KeptLog};
use crate::error::LinkError;
use crate::station::types::{Hole, WHOLE_REALM};
use crate::time::{Instant, Now};
use crate::wire::{CreditLimits, Frame, History, NUMBER_LIMIT, Pace, Subscribe, SubscribePaced};
use crate::{LinkId, NodeId, WallMs};

impl KeptLog {
    pub(in crate::station) fn add_peer(&mut self, now: Now, peer: NodeId) {
        self.sources.add(now, peer);
    }

    pub(in crate::station) fn remove_peer(&mut self, peer: NodeId) {
        self.sources.remove(peer);
        self.collect_holes();
    }

    /// The request for a peer's log. `None` if there is one, or if the station cannot write.
    pub(in crate::station) fn request_log(
        &mut self,
        peer: NodeId,
        link: LinkId,
        id: u64,
    ) -> Option<Frame<'static>> {
        const MOST: u64 = NUMBER_LIMIT - 1;
        let (resume, since) = self
            .is_writable()
            .then(|| self.sources.request(peer, (link, id)))??;
        Some(Frame::SubscribePaced(SubscribePaced {
            subscribe: Subscribe {
                id,
                realm: self.status.realm,
                filter: WHOLE_REALM,
                resume,
            },
            limits: CreditLimits {
                items: MOST,
                bytes: MOST,
            },
            paced: Pace::Replay,
            since,
            history: Some(History::Since),
        }))
    }

    pub(in crate::station) fn has_request(&self, peer: NodeId, link: LinkId, id: u64) -> bool {
        self.sources.has_request(peer, (link, id))
    }

    pub(in crate::station) fn remove_link(&mut self, now: Instant, link: LinkId) {
        self.sources.remove_link(now, link);
    }

    /// Takes the realm from the feed of a peer. Returns whether that is new in this run.
    pub(in crate::station) fn fall_back(&mut self, peer: NodeId) -> bool {
        let is_new = self.sources.fall_back(peer);
        self.collect_holes();
        is_new
    }

    pub(in crate::station) fn uses_feed(&self, peer: NodeId) -> bool {
        self.sources.uses_feed(peer)
    }

    /// Stores a hole in a peer's feed, if that feed carries the realm.
    pub(in crate::station) fn handle_feed_hole(&mut self, now: Now, hole: Hole) {
        self.sources
            .handle_feed_hole(hole.peer, now.earliest_wall(hole.from));
        self.collect_holes();
    }

    pub(in crate::station) fn follow_feeds(&mut self, horizon: impl Fn(NodeId) -> Option<WallMs>) {
        self.sources.follow_feeds(horizon);
    }

    /// Handles a frame of a peer's log. The peer sent it no earlier than `sent_after`.
    pub(in crate::station) fn handle_peer_frame(
        &mut self,
        now: Now,
        peer: NodeId,
        frame: &Frame<'_>,
        sent_after: Now,
    ) -> Result<FrameResult, LinkError> {
        let result = self
            .sources
            .handle_frame(now, peer, frame, now.earliest_wall(sent_after));
        self.collect_holes();
        result
    }

    /// Moves past an event of a peer's log. A publication that is lost leaves a hole.
    pub(in crate::station) fn finish_event(&mut self, peer: NodeId, offset: u64, is_lost: bool) {
        self.sources.finish_event(peer, offset, is_lost);
        self.collect_holes();
    }
}
