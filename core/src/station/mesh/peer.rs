//! Runs the protocol with one *peer*, another station of the mesh, so that each side gets the
//! publications that its subscribers want (WIRE.md section 9.6).
//!
//! `claims` holds the filters that the peer wants, and `feed` the publications for it. In the other
//! direction, `announcer` sends this station's filters, and `reader` follows the peer's feed.
//! `Peer` dispatches frames to those four, and keeps them across links so that a short outage loses
//! nothing that fits into the feed. A frame that comes out of turn ends the link.
//!
//! The peer's *horizon* is the time up to which this station has received its publications, or has
//! reported them as lost. Such a report is a *hole*, which subscribers see as a gap. The station
//! makes one if the feed skips offsets, if the peer did not know one of this station's filters for
//! a while, or if the horizon is `OUTAGE_LIMIT` old. After that long without a link, the station
//! also discards the peer's claims and the feed for it.

use alloc::collections::VecDeque;

use super::announcer::Announcer;
use super::barrier::Barrier;
use super::claims::{Claims, Update};
use super::exchange::Exchange;
use super::feed::Feed;
use super::reader::FeedReader;
use super::{FEED_ID, MeshEvent, PeerLinks};
use crate::api::limits::StationLimits;
use crate::base::time::{Duration, Instant, Now};
use crate::station::types::{ClaimOptions, Demand, FilterKey, Hole, nears_limit};
use crate::wire::{Event, Frame, InterestAck, Position, Progress, ResumeOutcome, Subscribed};
use crate::{LinkError, LinkId, NodeId, RunId, StationRef};

/// How long a feed outlives its link, and how long subscribers wait for a replay without a notice.
const OUTAGE_LIMIT: Duration = Duration::from_secs(120);
/// After this time without a link, calls no longer count on the peer. A caller retries `queue_full`
/// for 2.5 s, so its last attempt comes later.
const AWAY_AFTER: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(in crate::station) struct Peer {
    pub(in crate::station) id: NodeId,
    pub(super) station: StationRef,
    pub(super) link: Option<LinkId>,
    /// Until this time, `link` wins against one that the higher id dials.
    pub(super) preferred_until: Option<Instant>,
    /// Whether a dial became due while the peer had a link.
    pub(super) dial_postponed: bool,
    /// The peer was removed, and keeps its link until this time at most.
    pub(in crate::station) leaves_at: Option<Instant>,
    pub(super) last_error: Option<&'static str>,
    pub(super) feed: Feed,
    pub(super) claims: Claims,
    pub(super) reader: FeedReader,
    pub(super) announcer: Announcer,
    /// Whether the latest link has the capability `batch`.
    pub(super) batches: bool,
    /// Whether the latest link has the capability `workers`.
    pub(super) knows_workers: bool,
    /// The exchange of kept logs on the latest link.
    pub(in crate::station) exchange: Exchange,
    /// The digest of the access rules that the peer has sent on its current link.
    pub(in crate::station) rules: Option<[u8; 32]>,
    barrier: Barrier,
    max_claims: usize,
    /// Since when the feed has had no link, until it is discarded.
    detached_at: Option<Instant>,
}

impl Peer {
    pub(super) fn new(now: Now, id: NodeId, station: StationRef, limits: &StationLimits) -> Self {
        Self {
            id,
            station,
            link: None,
            preferred_until: None,
            dial_postponed: false,
            leaves_at: None,
            last_error: None,
            feed: Feed::new(limits),
            claims: Claims::default(),
            reader: FeedReader::new(now),
            announcer: Announcer::default(),
            batches: false,
            knows_workers: false,
            exchange: Exchange::default(),
            rules: None,
            barrier: Barrier::default(),
            max_claims: limits.claims_per_peer,
            detached_at: None,
        }
    }

    /// Whether the current link has won a race of dials against a new one.
    pub(super) fn keeps_link(&self, now: Instant, is_new_preferred: bool) -> bool {
        self.preferred_until > Some(now) && !is_new_preferred
    }

    /// How long nothing has arrived from the peer. Without a link, that is for ever.
    pub(super) fn silence(&self, now: Instant, links: &impl PeerLinks) -> Duration {
        self.link
            .map_or(Duration::MAX, |link| links.silence(now, link))
    }

    /// Ends the use of the current link, and returns it.
    pub(super) fn detach(&mut self, now: Instant) -> Option<LinkId> {
        self.feed.close();
        self.claims.restart();
        self.reader.close();
        self.announcer.close();
        self.detached_at.get_or_insert(now);
        (self.preferred_until, self.rules) = (None, None);
        self.link.take()
    }

    /// See [`Announcer::set`].
    pub(super) fn announce(
        &mut self,
        key: &FilterKey,
        options: Option<ClaimOptions>,
        flush_at: Instant,
    ) {
        self.barrier.remove(key);
        self.announcer.set(key, options, flush_at);
    }

    /// Whether the rest of the feed meets the current options of a claim.
    pub(super) fn is_confirmed(&self, key: &FilterKey) -> bool {
        self.announcer.is_confirmed(key) && !self.barrier.contains(key)
    }

    /// Answers a `feed_open`.
    pub(in crate::station) fn open_feed(
        &mut self,
        resume: Option<Position>,
        new_run_id: RunId,
    ) -> Result<Subscribed, LinkError> {
        if self.feed.is_open() {
            return Err(LinkError::UnexpectedFrame);
        }
        let answer = self.feed.open(resume, new_run_id);
        if answer.resume == ResumeOutcome::None {
            self.claims = Claims::default();
        }
        (self.detached_at, self.last_error) = (None, None);
        Ok(answer)
    }

    /// Handles a frame and sends its answer. The caller admits the publication of an `event`.
    pub(super) fn handle_frame(
        &mut self,
        now: Now,
        frame: &Frame<'_>,
        mut send: impl FnMut(&Frame<'_>),
        events: &mut VecDeque<MeshEvent>,
    ) -> Result<(), LinkError> {
        match *frame {
            _ if !self.feed.is_open() => return Err(LinkError::UnexpectedFrame),
            Frame::Event(Event { id, .. })
            | Frame::Progress(Progress { id, .. })
            | Frame::Subscribed(Subscribed { id, .. })
                if id != FEED_ID =>
            {
                return Err(LinkError::UnknownId);
            }
            Frame::FeedSync(offset) => self.feed.handle_sync(offset)?,
            Frame::Interest(interest) | Frame::InterestSingle(interest) => {
                let options = ClaimOptions {
                    demand: match interest.worker || !self.knows_workers {
                        true => Demand::Worker,
                        false => Demand::Active,
                    },
                    single: matches!(frame, Frame::InterestSingle(_)),
                };
                let before = self.claims.len();
                match self.claims.apply(&interest, options, self.max_claims) {
                    Update::Late => {}
                    Update::OutOfStep => send(&Frame::InterestWanted),
                    Update::Applied { accepted, dropped } => {
                        send(&Frame::InterestAck(InterestAck {
                            accepted: &accepted,
                            to_version: interest.to_version,
                        }));
                        if dropped > 0 {
                            events.push_back(MeshEvent::ClaimsDropped(self.station, dropped));
                        } else if nears_limit(before, self.claims.len(), self.max_claims) {
                            events.push_back(MeshEvent::ManyClaims(self.station));
                        }
                    }
                }
            }
            Frame::InterestIdle(entries) => self.claims.mark_idle(entries),
            Frame::Subscribed(answer) if !self.reader.is_open() => {
                if !self.reader.open(now.mono, &answer) {
                    self.announcer.handle_forgotten(self.reader.horizon);
                }
                self.announcer.open(now.mono);
            }
            _ if !self.reader.is_open() => return Err(LinkError::UnexpectedFrame),
            Frame::Event(event) => {
                self.skip_to(
                    event.offset.checked_sub(1).ok_or(LinkError::BadField)?,
                    events,
                )?;
            }
            Frame::Progress(progress) => {
                self.skip_to(progress.offset, events)?;
                self.reader.handle_synced(now.mono)?;
                events.extend(
                    self.barrier
                        .handle_synced()
                        .into_iter()
                        .map(MeshEvent::Answered),
                );
            }
            Frame::InterestAck(ack) => {
                for (key, since) in self.announcer.handle_ack(now, self.reader.horizon, &ack) {
                    events.extend(since.map(|from| MeshEvent::Hole(key.clone(), self.hole(from))));
                    if self.batches && self.announcer.needs_single(&key)
                        || self.announcer.is_closed_mailbox(&key)
                    {
                        self.barrier.insert(key.clone());
                    }
                    events.push_back(MeshEvent::Answered(key));
                }
            }
            Frame::InterestWanted => self.announcer.open(now.mono),
            _ => return Err(LinkError::UnexpectedFrame),
        }
        self.send_due(now, send);
        Ok(())
    }

    fn skip_to(&mut self, offset: u64, events: &mut VecDeque<MeshEvent>) -> Result<(), LinkError> {
        if self.reader.skip_to(offset)? {
            self.report_hole(self.reader.horizon, events);
        }
        Ok(())
    }

    fn send_due(&mut self, now: Now, mut send: impl FnMut(&Frame<'_>)) {
        self.announcer
            .flush(now.mono, (self.batches, self.knows_workers), &mut send);
        if let Some(sync) = self.reader.poll_sync(now, self.barrier.needs_sync()) {
            self.barrier.handle_sync_sent();
            send(&sync);
        }
    }

    /// Moves past the current event. Returns the hole to report if the event was lost.
    pub(in crate::station) fn finish_event(&mut self) -> Hole {
        self.reader.advance();
        self.hole(self.reader.horizon)
    }

    fn hole(&self, from: Now) -> Hole {
        Hole {
            peer: self.id,
            from,
        }
    }

    /// Reports a hole in every filter.
    pub(super) fn report_hole(&self, from: Now, events: &mut VecDeque<MeshEvent>) {
        let keys = self.announcer.keys().cloned();
        events.extend(keys.map(|key| MeshEvent::Hole(key, self.hole(from))));
    }

    /// The time up to which no subscriber has an unreported loss from this peer.
    pub(super) fn horizon(&self) -> Now {
        let feed = self.reader.horizon;
        let exposure = self.announcer.oldest_exposure();
        exposure
            .filter(|since| since.mono < feed.mono)
            .unwrap_or(feed)
    }

    /// Whether the peer has had no link for longer than a quick redial takes.
    pub(super) fn is_away(&self, now: Instant) -> bool {
        self.detached_at
            .is_some_and(|at| now.saturating_since(at) >= AWAY_AFTER)
    }

    fn discard_at(&self) -> Option<Instant> {
        Some(self.detached_at?.saturating_add(OUTAGE_LIMIT))
    }

    fn overdue_at(&self) -> Instant {
        self.horizon().mono.saturating_add(OUTAGE_LIMIT)
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        let timers = [
            self.discard_at(),
            self.leaves_at,
            self.reader.sync_deadline(),
            self.announcer.poll_timeout(),
        ];
        timers
            .into_iter()
            .flatten()
            .fold(self.overdue_at(), Ord::min)
    }

    pub(super) fn handle_timeout(
        &mut self,
        now: Now,
        links: &mut impl PeerLinks,
        events: &mut VecDeque<MeshEvent>,
    ) {
        if self.discard_at().is_some_and(|at| at <= now.mono) {
            self.detached_at = None;
            self.feed.discard();
            self.claims = Claims::default();
        }
        if self.overdue_at() <= now.mono {
            self.report_hole(self.horizon(), events);
            self.reader.horizon = now;
            self.announcer.restart_exposures(now);
        }
        if let Some(link) = self.link {
            self.send_due(now, |frame| links.send(link, frame));
        }
    }

    pub(super) fn wake(&self, links: &mut impl PeerLinks) {
        if let Some(link) = self.link.filter(|_| self.feed.has_output()) {
            links.wake_feed(link);
        }
    }
}
