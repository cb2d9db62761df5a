//! Tracks how far a kept (persistent) log has copied the publications of each peer station, so that
//! the station can complete its history or report what is missing (WIRE.md section 9.12).
//!
//! If a peer also stores the realm (a namespace of topics) on disk, the station subscribes to that
//! peer's log. `Sources` holds the position in each such log, and stores it in the same commit as
//! the entries. Copying therefore resumes without a loss after a restart, a lost link or a failed
//! commit. For any other peer, the station falls back to the *feed*, the live stream that peers
//! forward from memory.
//!
//! The station adds a *hole*, an entry that readers receive as a gap, if the peer cannot supply
//! something, is absent for longer than both the retention and `MIN_OUTAGE`, is removed before its
//! log was read to the end, or switches between log and feed.
//!
//! A peer is *listed* while it belongs to the mesh (cluster), and *former* afterwards. A *round* is
//! a request that the peers confirm once they have sent everything that they had stored by then.
//! `listing` adds and removes peers, `frames` handles what they send, `rounds` tracks their
//! answers, and `holes` holds the holes until they are stored.
//!
//! # How far a log is complete: horizons
//!
//! A peer's publications arrive with a delay. The *horizon of a peer*, which `Sources` holds, is
//! the time before which everything that the peer has accepted is in this log, or is covered by a
//! hole. The *horizon of an entry* is the earliest of the peers' horizons, the holes that are not
//! stored yet, and the wall clock, at the moment when the entry is appended. A subscriber that has
//! read up to an entry therefore lacks nothing from before its horizon.
//!
//! A station copies a peer's log as a subscriber, so it has a *floor* (`reader.rs`) at each peer.
//! When that floor passes the peer's horizon, it raises the horizon. The floor follows the wall
//! clock, so the station allows for a jump that it does not trust yet when it judges a copy.
//!
//! ```text
//!  requested time          floor               horizon                 now
//! -------|-------------------|--------------------|---------------------|-->
//!          sent to the          in the log, and      a peer may still
//!          subscriber           not yet sent         have more
//! ```

mod frames;
mod holes;
mod listing;
mod rounds;
mod watch;

use alloc::vec::Vec;

pub(in crate::station) use self::frames::FrameResult;
use self::holes::Holes;
use self::rounds::{ALL, Rounds};
pub(super) use self::watch::Watch;
use super::format::{PeerOrigin, Source, Standing};
use crate::base::time::{Duration, Instant, Now, soonest};
use crate::collections::btree::BTreeMap;
use crate::station::cursor::Cursor;
use crate::station::logs::effect::Effect;
use crate::station::types::Hole;
use crate::wire::{History, Position};
use crate::{LinkId, NodeId, WallMs};

/// The shortest outage of a peer that gives a hole, however short the retention is.
const MIN_OUTAGE: Duration = Duration::from_secs(120);
/// After a restart, a stored peer counts as removed unless the program adds it within this time.
const RELIST_WITHIN: Duration = Duration::from_secs(5);

/// The `since` of the first request to a peer. Unlike 0, it makes the peer report the entries that
/// it has already removed.
pub(super) const EVERYTHING: WallMs = WallMs::new(1);

#[derive(Debug)]
struct Peer {
    source: Source,
    /// The link and the id of the station's request.
    request: Option<(LinkId, u64)>,
    /// The time since which the station has not been receiving the peer's log. `None` while it is.
    absent_since: Option<Instant>,
    /// Whether the station has fallen back to the peer's feed in this run, and still uses it.
    uses_feed: bool,
    /// The earliest loss in the feed before the fallback. It becomes a hole if the fallback
    /// happens.
    feed_hole: Option<WallMs>,
    /// Whether the peer's log has reported a loss, whose end its next `progress` shows.
    has_open_loss: bool,
    /// Whether the station has listed the peer since its start.
    is_known: bool,
    rounds: Rounds,
    /// The round that the peer must answer, so that its removal leaves no hole.
    last_round: Option<u64>,
}

impl Peer {
    fn new(now: Instant, source: Source, is_known: bool) -> Self {
        Self {
            source,
            request: None,
            absent_since: Some(now),
            uses_feed: false,
            feed_hole: None,
            has_open_loss: false,
            is_known,
            rounds: Rounds::default(),
            last_round: None,
        }
    }

    fn is_former(&self) -> bool {
        self.source.standing == Standing::Former
    }

    /// Ends the request for the peer's log, and returns it.
    fn end_request(&mut self, now: Instant) -> Option<(LinkId, u64)> {
        self.absent_since.get_or_insert(now);
        self.rounds = Rounds::default();
        self.request.take()
    }

    /// When the peer's absence causes a hole, unless it returns before.
    fn overdue_at(&self, outage: Duration) -> Option<Instant> {
        let is_expected = self.is_known && !self.uses_feed && !self.is_former();
        let since = self.absent_since.filter(|_| is_expected)?;
        Some(since.saturating_add(outage))
    }
}

impl Source {
    /// Marks the peer as listed, because it has been heard again. Returns whether that is a change.
    fn resume_listing(&mut self) -> bool {
        core::mem::replace(&mut self.standing, Standing::Listed) != Standing::Listed
    }

    /// The time before which no publication of the peer can still arrive. While the station copies
    /// an added peer's history, that lies before the horizon.
    fn complete_until(&self) -> WallMs {
        match self.origin {
            PeerOrigin::Unknown => WallMs::new(0),
            PeerOrigin::Feed => self.horizon,
            PeerOrigin::Log(_, floor) => floor.min(self.horizon),
        }
    }
}

#[derive(Debug)]
pub(in crate::station) struct Sources {
    /// The listed peers, those that were stored before the restart, and the former peers from which
    /// the log still has entries.
    peers: BTreeMap<NodeId, Peer>,
    /// The sources as of the last successful commit.
    committed: BTreeMap<NodeId, Source>,
    /// What the commit in flight stores, if that differs from `committed`.
    in_flight: Option<BTreeMap<NodeId, Source>>,
    /// Whether a change must be stored even if no entry follows.
    is_dirty: bool,
    /// How long a peer may stay away before the log gets a hole.
    outage: Duration,
    pub(super) holes: Holes,
    /// When the peers from before the restart count as removed, unless they are listed again.
    relist_until: Option<Instant>,
    round: u64,
    /// Whether the round or a peer's rounds have changed since `poll_rounds`.
    has_news: bool,
}

impl Sources {
    /// `last` is the number of the log's newest entry.
    pub(super) fn new(
        now: Instant,
        mut committed: BTreeMap<NodeId, Source>,
        last: u64,
        retention: Duration,
    ) -> Self {
        let mut peers = BTreeMap::new();
        for (id, source) in &mut committed {
            source.newest = source.newest.min(last);
            let mut peer = Peer::new(now, *source, false);
            if source.standing != Standing::Listed {
                (peer.rounds.answered, peer.rounds.stored) = (ALL, ALL);
            }
            peers.insert(*id, peer);
        }
        Self {
            relist_until: (!peers.is_empty()).then(|| now.saturating_add(RELIST_WITHIN)),
            peers,
            committed,
            in_flight: None,
            is_dirty: false,
            outage: retention.max(MIN_OUTAGE),
            holes: Holes::default(),
            round: 1,
            has_news: false,
        }
    }

    pub(super) fn has_several_peers(&self) -> bool {
        self.peers.len() > 1
    }

    /// Whether the log has an entry from a former peer with a number above `removed`.
    pub(super) fn has_entries_of_former(&self, removed: u64) -> bool {
        let mut peers = self.peers.values();
        peers.any(|peer| peer.is_former() && peer.source.newest > removed)
    }

    /// The `resume` and the `since` with which to request a peer's log. `None` if the peer is
    /// unknown, or if its log has been requested already.
    pub(in crate::station) fn place(&mut self, id: NodeId) -> Option<(Option<Position>, WallMs)> {
        let peer = self.peers.get_mut(&id);
        let source = &mut peer.filter(|peer| peer.request.is_none())?.source;
        self.is_dirty |= source.resume_listing();
        Some(match source.origin {
            PeerOrigin::Log(position, floor) => (Some(position), floor),
            PeerOrigin::Unknown | PeerOrigin::Feed => (None, EVERYTHING),
        })
    }

    /// Records a request for a peer's log. `can_sync` says whether the peer answers `log_sync`.
    pub(in crate::station) fn handle_requested(
        &mut self,
        id: NodeId,
        request: (LinkId, u64),
        can_sync: bool,
    ) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.request = Some(request);
            peer.rounds = Rounds::asking(if can_sync { self.round } else { ALL });
            self.has_news = true;
        }
    }

    /// The round that the peers must answer for a new cursor. `None` if the cursor gets no
    /// `outstanding` frames. A request for stored history begins a new round, while any answer
    /// suffices for other cursors.
    pub(super) fn round_for(&mut self, cursor: &Cursor) -> Option<u64> {
        let gets_outstanding = cursor.support.peer_logs && !cursor.support.is_peer;
        gets_outstanding.then(|| match cursor.pacing.and_then(|pacing| pacing.history) {
            Some(History::Since | History::Last) => self.begin_round(),
            _ => 1,
        })
    }

    fn begin_round(&mut self) -> u64 {
        self.has_news |= !self.peers.is_empty();
        self.round += 1;
        self.round
    }

    /// The peers whose answer to a round is not stored, or whose link has ended since.
    pub(super) fn outstanding(&self, round: u64) -> impl Iterator<Item = NodeId> {
        let peers = self.peers.iter();
        peers.filter_map(move |(id, peer)| (peer.rounds.stored < round).then_some(*id))
    }

    /// Asks the peers for the latest round, and returns whether the outstanding ones may have
    /// changed. `is_all_committed` says that no entry waits for a commit.
    #[inline]
    pub(super) fn poll_rounds(
        &mut self,
        is_all_committed: bool,
        effects: &mut Vec<Effect>,
    ) -> bool {
        if !core::mem::take(&mut self.has_news) {
            return false;
        }
        let is_stored = is_all_committed && !self.is_dirty();
        for peer in self.peers.values_mut() {
            if is_stored {
                peer.rounds.stored = peer.rounds.answered;
            }
            if let Some((link, id)) = peer.request
                && peer.rounds.poll_ask(self.round)
            {
                effects.push(Effect::Sync(link, id));
            }
        }
        true
    }

    pub(in crate::station) fn has_request(&self, id: NodeId, request: (LinkId, u64)) -> bool {
        self.peers
            .get(&id)
            .is_some_and(|peer| peer.request == Some(request))
    }

    pub(in crate::station) fn remove_link(&mut self, now: Instant, link: LinkId) {
        for peer in self.peers.values_mut() {
            if peer.request.is_some_and(|(own, _)| own == link) {
                peer.end_request(now);
                self.has_news = true;
            }
        }
    }

    /// Switches from a peer's log to its feed. Returns `false` if the feed is in use already.
    pub(in crate::station) fn fall_back(&mut self, id: NodeId) -> bool {
        let Some(peer) = self.peers.get_mut(&id) else {
            return false;
        };
        (peer.request, peer.rounds.answered, self.has_news) = (None, ALL, true);
        if core::mem::replace(&mut peer.uses_feed, true) {
            return false;
        }
        // A feed replays nothing from before a restart, or from before the switch, so that time is
        // a hole.
        let earlier = (peer.source.origin != PeerOrigin::Unknown).then_some(peer.source.horizon);
        let hole = earlier.into_iter().chain(peer.feed_hole.take()).min();
        self.holes.add(id, hole);
        (peer.source.origin, self.is_dirty) = (PeerOrigin::Feed, true);
        peer.source.resume_listing();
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

    /// Copies the horizon of each feed that is in use.
    pub(in crate::station) fn follow_feeds(&mut self, horizon: impl Fn(NodeId) -> Option<WallMs>) {
        for (id, peer) in self.peers.iter_mut().filter(|(_, peer)| peer.uses_feed) {
            peer.source.horizon = horizon(*id).unwrap_or(peer.source.horizon);
        }
    }

    /// The time before which no publication of a listed peer can still arrive.
    pub(super) fn horizon(&self) -> Option<WallMs> {
        let listed = self.peers.values().filter(|peer| !peer.is_former());
        listed.map(|peer| peer.source.complete_until()).min()
    }

    /// Whether there is something to commit.
    pub(super) fn is_dirty(&self) -> bool {
        self.is_dirty || self.holes.earliest().is_some()
    }

    /// Returns what the next commit stores, if that differs from what the store has. The log then
    /// has the entries above `removed` and up to `last`.
    pub(super) fn begin_commit(
        &mut self,
        removed: u64,
        last: u64,
    ) -> Option<&BTreeMap<NodeId, Source>> {
        self.peers.retain(|_, peer| {
            peer.rounds.committing = peer.rounds.answered;
            // While a feed is in use, any entry may have come from it. The first commit after that
            // records the real bound.
            if peer.uses_feed {
                peer.source.newest = u64::MAX;
            } else if peer.source.newest == u64::MAX {
                peer.source.newest = last;
            }
            !peer.is_former() || peer.source.newest > removed || peer.rounds.stored < ALL
        });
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
        self.holes.end_commit(true);
        if let Some(stored) = self.in_flight.take() {
            self.committed = stored;
        }
        for Peer { rounds, .. } in self.peers.values_mut() {
            self.has_news |= rounds.answered > rounds.stored;
            rounds.stored = rounds.stored.max(rounds.committing);
        }
    }

    /// Rolls back to the stored positions after a failed commit, and returns the requests to
    /// cancel. Feeds cannot replay, so what they have delivered since `lost_since` becomes a hole.
    pub(super) fn abandon(
        &mut self,
        now: Instant,
        lost_since: Option<WallMs>,
    ) -> Vec<(LinkId, u64)> {
        self.in_flight = None;
        self.holes.end_commit(false);
        self.has_news = true;
        let mut requests = Vec::new();
        for (id, peer) in &mut self.peers {
            peer.rounds.committing = 0;
            if peer.uses_feed {
                self.holes.add(*id, lost_since);
                self.is_dirty = true;
                continue;
            }
            let unknown = Source {
                origin: PeerOrigin::Unknown,
                ..peer.source
            };
            let stored = self.committed.get(id).copied().unwrap_or(unknown);
            let read = core::mem::replace(&mut peer.source, stored);
            let is_behind = match (stored.origin, read.origin) {
                (PeerOrigin::Log(stored, _), PeerOrigin::Log(read, _)) => stored != read,
                (stored, read) => stored != read,
            };
            peer.source.standing = read.standing;
            self.is_dirty |= read.standing != stored.standing;
            if peer.is_former() {
                self.holes
                    .add(*id, is_behind.then(|| stored.complete_until()));
                continue;
            }
            if is_behind {
                peer.source.resume_listing();
            }
            requests.extend(peer.end_request(now));
        }
        requests
    }

    /// The next deadline: either an absent peer causes a hole, or the stored peers that the program
    /// has not added again count as removed.
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let peers = self.peers.values();
        let overdue = peers.filter_map(|peer| peer.overdue_at(self.outage)).min();
        soonest(overdue, self.relist_until)
    }

    pub(super) fn handle_timeout(&mut self, now: Now) {
        if self.relist_until.take_if(|at| *at <= now.mono).is_some() {
            let is_gone = |(_, peer): &(_, &Peer)| !peer.is_known && !peer.is_former();
            let gone = self.peers.iter().filter(is_gone).map(|(id, _)| *id);
            for id in Vec::from_iter(gone) {
                self.remove(now.wall, id);
            }
        }
        for (id, peer) in &mut self.peers {
            if peer
                .overdue_at(self.outage)
                .is_some_and(|at| at <= now.mono)
            {
                // The peer may still supply everything. If it cannot, its return or its removal
                // adds another hole.
                self.holes.queue(*id, peer.source.complete_until());
                (peer.source.horizon, peer.absent_since) = (now.wall, Some(now.mono));
            }
        }
    }

    pub(super) fn memory(&self) -> usize {
        (self.peers.len() + self.committed.len()) * 2 * size_of::<Peer>()
    }
}
