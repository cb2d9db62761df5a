//! How a kept log gets the publications of each peer (WIRE.md section 9.12).
//!
//! The station reads the log of a peer that keeps the realm too. From any other peer it takes the
//! feed. Its place in each log is stored in the same commit as the entries.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::format::{Source, Way};
use crate::code::SubscribeRefusal;
use crate::error::LinkError;
use crate::station::types::Hole;
use crate::time::{Duration, Instant, Now};
use crate::wire::{Frame, Freshness, Position, ResumeOutcome};
use crate::{LinkId, NodeId, WallMs};

/// The shortest outage of a peer that gives a hole, however short the retention is.
const MIN_OUTAGE: Duration = Duration::from_secs(120);

/// The `since` of a first request. Unlike 0, it makes the peer report what it has removed.
const EVERYTHING: WallMs = WallMs::new(1);

/// What the station must do after a frame of a peer's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::station) enum FrameResult {
    Handled,
    /// Admit the publication if it had not expired at this time, and then finish the event.
    Event(WallMs),
    /// Report that the peer does not keep the realm.
    FellBack,
}

#[derive(Debug)]
struct Peer {
    source: Source,
    /// The link and the id of the station's request.
    request: Option<(LinkId, u64)>,
    /// Since when no link has carried the peer's log. `None` while one does.
    absent_since: Option<Instant>,
    /// Whether the feed has carried the realm since the start, and the log has not replaced it.
    uses_feed: bool,
    /// The earliest hole in the feed while it was not known to carry the realm.
    feed_hole: Option<WallMs>,
}

/// The holes that are not entries yet: for each peer, the earliest start.
#[derive(Debug, Default)]
pub(super) struct Holes(pub(super) BTreeMap<NodeId, WallMs>);

impl Holes {
    pub(super) fn add(&mut self, peer: NodeId, from: Option<WallMs>) {
        if let Some(from) = from {
            let earliest = self.0.entry(peer).or_insert(from);
            *earliest = from.min(*earliest);
        }
    }

    pub(super) fn earliest(&self) -> Option<WallMs> {
        self.0.values().copied().min()
    }
}

#[derive(Debug)]
pub(in crate::station) struct Sources {
    peers: BTreeMap<NodeId, Peer>,
    /// What the store has, including former peers.
    committed: BTreeMap<NodeId, Source>,
    in_flight: Option<BTreeMap<NodeId, Source>>,
    /// Whether a change must be stored even if no entry follows.
    is_dirty: bool,
    outage: Duration,
    pub(super) holes: Holes,
}

impl Sources {
    pub(super) fn new(committed: BTreeMap<NodeId, Source>, retention: Duration) -> Self {
        Self {
            peers: BTreeMap::new(),
            committed,
            in_flight: None,
            is_dirty: false,
            outage: retention.max(MIN_OUTAGE),
            holes: Holes::default(),
        }
    }

    pub(in crate::station) fn add(&mut self, now: Now, id: NodeId) {
        let unknown = Source {
            horizon: now.wall,
            way: Way::Unknown,
        };
        let peer = Peer {
            source: self.committed.get(&id).copied().unwrap_or(unknown),
            request: None,
            absent_since: Some(now.mono),
            uses_feed: false,
            feed_hole: None,
        };
        self.peers.insert(id, peer);
    }

    pub(in crate::station) fn remove(&mut self, id: NodeId) {
        self.committed.remove(&id);
        let removed = self.peers.remove(&id);
        self.holes.add(id, removed.map(|peer| peer.source.horizon));
    }

    /// Records a request for a peer's log, and returns its `resume` and its `since`.
    pub(in crate::station) fn request(
        &mut self,
        id: NodeId,
        request: (LinkId, u64),
    ) -> Option<(Option<Position>, WallMs)> {
        let peer = self
            .peers
            .get_mut(&id)
            .filter(|peer| peer.request.is_none())?;
        peer.request = Some(request);
        Some(match peer.source.way {
            Way::Log(position, floor) => (Some(position), floor),
            Way::Unknown | Way::Feed => (None, EVERYTHING),
        })
    }

    pub(in crate::station) fn has_request(&self, id: NodeId, request: (LinkId, u64)) -> bool {
        self.peers
            .get(&id)
            .is_some_and(|peer| peer.request == Some(request))
    }

    pub(in crate::station) fn remove_link(&mut self, now: Instant, link: LinkId) {
        for peer in self.peers.values_mut() {
            if peer.request.take_if(|(own, _)| *own == link).is_some() {
                peer.absent_since.get_or_insert(now);
            }
        }
    }

    /// Takes the realm from the feed of a peer. Returns whether that is new since the start.
    pub(in crate::station) fn fall_back(&mut self, id: NodeId) -> bool {
        let Some(peer) = self.peers.get_mut(&id) else {
            return false;
        };
        peer.request = None;
        if core::mem::replace(&mut peer.uses_feed, true) {
            return false;
        }
        // A feed does not reach back past a restart, or to the end of a log.
        let earlier = (peer.source.way != Way::Unknown).then_some(peer.source.horizon);
        let hole = earlier.into_iter().chain(peer.feed_hole.take()).min();
        self.holes.add(id, hole);
        (peer.source.way, self.is_dirty) = (Way::Feed, true);
        true
    }

    pub(in crate::station) fn uses_feed(&self, id: NodeId) -> bool {
        self.peers.get(&id).is_some_and(|peer| peer.uses_feed)
    }

    /// Stores a hole in a peer's feed, if that feed carries the realm.
    pub(in crate::station) fn handle_feed_hole(&mut self, now: Now, hole: Hole) {
        let (id, from) = (hole.peer, now.earliest_wall(hole.from));
        match self.peers.get_mut(&id) {
            Some(peer) if peer.uses_feed => self.holes.add(id, Some(from)),
            Some(peer) => drop(peer.feed_hole.get_or_insert(from)),
            None => {}
        }
    }

    /// Takes over the horizons of the feeds that carry the realm.
    pub(in crate::station) fn follow_feeds(&mut self, horizon: impl Fn(NodeId) -> Option<WallMs>) {
        for (id, peer) in self.peers.iter_mut().filter(|(_, peer)| peer.uses_feed) {
            peer.source.horizon = horizon(*id).unwrap_or(peer.source.horizon);
        }
    }

    /// Handles a frame of a peer's log. The peer sent it no earlier than `sent_after`.
    pub(in crate::station) fn handle_frame(
        &mut self,
        now: Now,
        id: NodeId,
        frame: &Frame<'_>,
        sent_after: WallMs,
    ) -> Result<FrameResult, LinkError> {
        let peer = self.peers.get_mut(&id).ok_or(LinkError::UnexpectedFrame)?;
        let Source { horizon, way } = &mut peer.source;
        match (*frame, peer.absent_since, &mut *way) {
            (Frame::Refused(refused), ..) => {
                peer.absent_since.get_or_insert(now.mono);
                peer.request = None;
                if refused.reason != SubscribeRefusal::Draining && self.fall_back(id) {
                    return Ok(FrameResult::FellBack);
                }
            }
            (Frame::Subscribed(answer), Some(_), before) => {
                let (position, floor, is_complete) = match (answer.resume, *before) {
                    (ResumeOutcome::Resumed { .. }, Way::Log(position, floor)) => {
                        (position, floor, true)
                    }
                    (_, Way::Log(_, floor)) => (answer.position, floor, false),
                    (_, before) => (answer.position, WallMs::new(0), before == Way::Unknown),
                };
                self.holes.add(id, (!is_complete).then_some(*horizon));
                self.is_dirty |= *way != Way::Log(position, floor);
                *way = Way::Log(position, floor);
                (peer.absent_since, peer.uses_feed, peer.feed_hole) = (None, false, None);
            }
            (Frame::Event(event), None, Way::Log(position, floor)) => {
                if event.offset <= position.offset {
                    return Err(LinkError::BadField);
                }
                return Ok(FrameResult::Event(*floor));
            }
            (Frame::Progress(progress), None, Way::Log(position, floor)) => {
                self.is_dirty |= progress.offset > position.offset;
                position.offset = position.offset.max(progress.offset);
                // A time in the future comes from a clock that was wrong.
                let raise = |old: WallMs, new: WallMs| match Freshness::at(now.wall).is_early(old) {
                    true => new,
                    false => new.max(old),
                };
                *floor = raise(*floor, sent_after.saturating_sub(progress.behind_ms));
                *horizon = raise(*horizon, *floor);
            }
            (Frame::Checkpoint(checkpoint), None, Way::Log(position, _)) => {
                (*position, self.is_dirty) = (checkpoint.position, true);
            }
            // What the peer had removed before it was added here is no hole.
            (Frame::Skipped(skipped), None, Way::Log(_, floor))
                if *floor == WallMs::new(0) && now.wall.saturating_sub(skipped.to) < *horizon => {}
            (Frame::Skipped(_), None, _) => self.holes.add(id, Some(*horizon)),
            (Frame::CaughtUp(_) | Frame::Replayed(_), None, _) => {}
            _ => return Err(LinkError::UnexpectedFrame),
        }
        Ok(FrameResult::Handled)
    }

    /// Moves past an event of a peer's log. A publication that is lost leaves a hole.
    pub(in crate::station) fn finish_event(&mut self, id: NodeId, offset: u64, is_lost: bool) {
        if let Some(Peer { source, .. }) = self.peers.get_mut(&id)
            && let Way::Log(position, _) = &mut source.way
        {
            (position.offset, self.is_dirty) = (offset, true);
            self.holes.add(id, is_lost.then_some(source.horizon));
        }
    }

    /// The oldest horizon of all peers.
    pub(super) fn horizon(&self) -> Option<WallMs> {
        self.peers.values().map(|peer| peer.source.horizon).min()
    }

    /// Whether there is something to commit.
    pub(super) fn is_dirty(&self) -> bool {
        self.is_dirty || !self.holes.0.is_empty()
    }

    /// Returns what the next commit stores, if that differs from what the store has.
    pub(super) fn begin_commit(&mut self) -> Option<&BTreeMap<NodeId, Source>> {
        let all = self.peers.iter().map(|(id, peer)| (*id, peer.source));
        let all: BTreeMap<_, _> = all.collect();
        self.is_dirty = false;
        self.in_flight = (all != self.committed).then_some(all);
        self.in_flight.as_ref()
    }

    pub(super) fn committed(&self) -> &BTreeMap<NodeId, Source> {
        &self.committed
    }

    pub(super) fn finish_commit(&mut self) {
        if let Some(stored) = self.in_flight.take() {
            self.committed = stored;
        }
    }

    /// Returns to the stored places after a failed commit, and returns the requests to end. What
    /// the feeds have brought since `lost_since` is gone.
    pub(super) fn abandon(
        &mut self,
        now: Instant,
        lost_since: Option<WallMs>,
    ) -> Vec<(LinkId, u64)> {
        self.in_flight = None;
        let mut requests = Vec::new();
        for (id, peer) in &mut self.peers {
            if peer.uses_feed {
                self.holes.add(*id, lost_since);
                self.is_dirty = true;
                continue;
            }
            let unknown = Source {
                way: Way::Unknown,
                ..peer.source
            };
            peer.source = self.committed.get(id).copied().unwrap_or(unknown);
            peer.absent_since.get_or_insert(now);
            requests.extend(peer.request.take());
        }
        requests
    }

    /// When a peer that may keep the realm has been away for longer than its log reaches back.
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let absent = self.peers.values().filter(|peer| !peer.uses_feed);
        let since = absent.filter_map(|peer| peer.absent_since).min()?;
        Some(since.saturating_add(self.outage))
    }

    pub(super) fn handle_timeout(&mut self, now: Now) {
        for (id, peer) in self.peers.iter_mut().filter(|(_, peer)| !peer.uses_feed) {
            if peer
                .absent_since
                .is_some_and(|since| now.mono.saturating_since(since) >= self.outage)
            {
                self.holes.add(*id, Some(peer.source.horizon));
                (peer.source.horizon, peer.absent_since) = (now.wall, Some(now.mono));
            }
        }
    }

    pub(super) fn memory(&self) -> usize {
        (self.peers.len() + self.committed.len()) * 2 * size_of::<Peer>()
    }
}
