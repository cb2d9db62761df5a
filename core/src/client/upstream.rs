//! The subscriptions at the stations, and the interruptions, replays and gaps of each.
//!
//! Local subscriptions with the same realm and filter share one upstream subscription, which is
//! requested on every link. Inputs queue [`UpstreamEvent`]s, which the caller drains afterwards.

mod station;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

pub(super) use self::station::{Sender, Target};
use super::types::{MAX_RESUMED_STATIONS, Origin, StationOffset, UpstreamId};
use crate::code::{CloseReason, SubscribeRefusal};
use crate::collections::arena::Arena;
use crate::deadlines::Deadlines;
use crate::inbound::continuity::{Accepted, Advance, Carrier, Continuity, ContinuityEvent, Skip};
use crate::link::answer_timer::{AnswerTimer, ReadClock, station_timeout};
use crate::link::backoff::Backoff;
use crate::notice::Notice;
use crate::request::Subscribe;
use crate::rng::Rng;
use crate::time::{Duration, Instant, Now};
use crate::wire::{self, Frame};
use crate::{LinkId, RealmId, StationRef, SubscriptionId};

/// How often a running replay is announced. Lanes wait ten times as long for the next announcement.
const REPLAY_HEARTBEAT: Duration = Duration::from_secs(1);

type Carriers = Continuity<LinkId, Vec<Option<Carrier<LinkId>>>>;

/// A change to one upstream subscription that the caller has to act on.
#[derive(Debug)]
pub(super) enum UpstreamEvent {
    /// A station accepted the subscription.
    Accepted(Option<StationOffset>),
    /// A station refused it. `repeated` means that its previous answer was the same.
    Refused {
        station: StationRef,
        reason: SubscribeRefusal,
        repeated: bool,
    },
    /// The readers get this `Gap`, `Interrupted` or `Resumed`.
    Notice(Notice),
    /// A replay is running, or the last one has ended.
    Replay { running: bool },
    /// The subscription should be requested again on this link.
    Retry(LinkId),
    /// The station owes a frame, so the link must end. The text is the detail of the `goodbye`.
    Unanswered(LinkId, &'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Retry(UpstreamId, LinkId),
    /// Checks whether the station has been silent about a request id for too long.
    Answer(LinkId, u64),
    Continuity(UpstreamId),
}

/// A pending or accepted `subscribe` on one link.
#[derive(Debug)]
struct Request {
    id: u64,
    /// When the request was made. `None` once it is accepted.
    pending: Option<Now>,
    /// The wait for the answer, and after that for the next frame of the subscription.
    timer: AnswerTimer,
    /// The mesh id of the station, if it is on a backbone.
    backbone: Option<[u8; 32]>,
    /// On a backbone, a snapshot of the carrier whose position was requested.
    predecessor: Option<Box<Carrier<LinkId>>>,
}

#[derive(Debug)]
struct UpstreamRefusal {
    reason: SubscribeRefusal,
    backoff: Backoff,
}

#[derive(Debug)]
struct UpstreamSubscription {
    realm: RealmId,
    filter: String,
    readers: Vec<SubscriptionId>,
    continuity: Carriers,
    /// The mesh that last accepted the subscription, for each configured station.
    meshes: Vec<Option<[u8; 32]>>,
    requests: BTreeMap<LinkId, Request>,
    refusals: BTreeMap<LinkId, UpstreamRefusal>,
    /// Rotates anycast publications among the readers.
    turn: usize,
    timer: Option<Instant>,
    replay_announced_at: Instant,
}

impl UpstreamSubscription {
    #[inline]
    fn restart_timer(&mut self, link: LinkId, clock: ReadClock) {
        if let Some(request) = self.requests.get_mut(&link) {
            request.timer = AnswerTimer::start(clock);
        }
    }
}

#[derive(Debug)]
pub(super) struct Upstream {
    subscriptions: Arena<UpstreamId, UpstreamSubscription>,
    by_filter: BTreeMap<(RealmId, String), UpstreamId>,
    by_reader: BTreeMap<SubscriptionId, UpstreamId>,
    by_request: BTreeMap<(LinkId, u64), UpstreamId>,
    timers: Deadlines<Timer>,
    events: VecDeque<(UpstreamId, UpstreamEvent)>,
    /// The number of configured stations.
    stations: usize,
    /// How long a station may owe a frame.
    timeout: Duration,
    jitter: Rng,
}

impl Upstream {
    pub(super) fn new(stations: usize, probe_every: Duration, jitter: Rng) -> Self {
        Self {
            subscriptions: Arena::default(),
            by_filter: BTreeMap::new(),
            by_reader: BTreeMap::new(),
            by_request: BTreeMap::new(),
            timers: Deadlines::default(),
            events: VecDeque::new(),
            stations,
            timeout: station_timeout(probe_every),
            jitter,
        }
    }

    pub(super) fn poll_event(&mut self) -> Option<(UpstreamId, UpstreamEvent)> {
        self.events.pop_front()
    }

    pub(super) fn ids(&self) -> Vec<UpstreamId> {
        self.subscriptions.handles()
    }

    /// The subscription with this request id. `None` if it has ended or was refused.
    pub(super) fn find(&self, link: LinkId, request: u64) -> Option<UpstreamId> {
        self.by_request.get(&(link, request)).copied()
    }

    pub(super) fn readers(&self, id: UpstreamId) -> &[SubscriptionId] {
        self.subscriptions.get(id).map_or(&[], |s| &s.readers)
    }

    fn of_reader(&self, reader: SubscriptionId) -> Option<&UpstreamSubscription> {
        self.subscriptions.get(*self.by_reader.get(&reader)?)
    }

    pub(super) fn continuity(&self, reader: SubscriptionId) -> Option<&Carriers> {
        Some(&self.of_reader(reader)?.continuity)
    }

    /// The number of stations that serve a reader.
    pub(super) fn carriers(&self, reader: SubscriptionId) -> usize {
        self.continuity(reader).map_or(0, |c| c.live().count())
    }

    pub(super) fn is_replaying(&self, reader: SubscriptionId) -> bool {
        self.continuity(reader).is_some_and(Carriers::is_replaying)
    }

    pub(super) fn offsets(&self, reader: SubscriptionId) -> Option<Vec<StationOffset>> {
        let continuity = self.continuity(reader)?;
        // A commit keeps the last offset of each station, which must be the one with a gap.
        let ended = continuity.carriers().filter(|carrier| !carrier.is_live());
        Some(continuity.live().chain(ended).map(offset).collect())
    }

    /// Whether events for a reader can arrive on this link.
    pub(super) fn feeds(&self, link: LinkId, reader: SubscriptionId) -> bool {
        self.of_reader(reader)
            .is_some_and(|s| s.requests.contains_key(&link) && s.readers.contains(&reader))
    }

    /// Adds a local subscription, and creates its upstream subscription if necessary.
    pub(super) fn attach(
        &mut self,
        now: Now,
        reader: SubscriptionId,
        request: &Subscribe,
    ) -> UpstreamId {
        let key = (request.realm, request.filter.clone());
        let saved = request.resume.as_ref().map_or(&[][..], |r| r.stations());
        // A station replays only to a new subscription, so a resuming reader cannot share one.
        if let Some(&id) = self.by_filter.get(&key).filter(|_| saved.is_empty())
            && let Some(shared) = self.subscriptions.get_mut(id)
        {
            shared.readers.push(reader);
            self.by_reader.insert(reader, id);
            return id;
        }
        let saved = saved.iter().take(MAX_RESUMED_STATIONS);
        let mut continuity = Carriers::new(vec![None; 2 * self.stations + saved.len()]);
        for at in saved {
            let imported = continuity.import(now, at.station, at.mesh, at.position, at.from);
            debug_assert!(imported, "each saved position has a slot");
        }
        let id = self.subscriptions.insert(UpstreamSubscription {
            realm: request.realm,
            filter: request.filter.clone(),
            readers: vec![reader],
            continuity,
            meshes: vec![None; self.stations],
            requests: BTreeMap::new(),

            refusals: BTreeMap::new(),
            turn: 0,
            timer: None,
            replay_announced_at: Instant::ORIGIN,
        });
        self.by_filter.entry(key).or_insert(id);
        self.by_reader.insert(reader, id);
        id
    }

    /// Stops feeding a reader. If it was the last one, returns the requests to unsubscribe.
    pub(super) fn detach(&mut self, reader: SubscriptionId) -> Option<BTreeMap<LinkId, u64>> {
        let id = *self.by_reader.get(&reader)?;
        let readers = &mut self.subscriptions.get_mut(id)?.readers;
        readers.retain(|other| *other != reader);
        if !readers.is_empty() {
            return None;
        }
        let removed = self.subscriptions.remove(id)?;
        self.timers.cancel(removed.timer, Timer::Continuity(id));
        self.by_filter.retain(|_, other| *other != id);
        let requests = removed
            .requests
            .iter()
            .map(|(link, request)| (*link, request.id));
        for key in requests.clone() {
            self.by_request.remove(&key);
        }
        Some(requests.collect())
    }

    /// Forgets a reader whose stream has been read to its end.
    pub(super) fn forget(&mut self, reader: SubscriptionId) {
        self.detach(reader);
        self.by_reader.remove(&reader);
    }

    /// Returns the `subscribe` frame for a link, unless the link already has the subscription.
    pub(super) fn request(
        &mut self,
        now: Now,
        id: UpstreamId,
        to: Target,
        clock: ReadClock,
        next_id: impl FnOnce() -> Option<u64>,
    ) -> Option<Frame<'_>> {
        let (link, station, backbone) = (to.link, to.station, to.backbone);
        let subscription = self.subscriptions.get_mut(id)?;
        if subscription.requests.contains_key(&link) {
            return None;
        }
        let request = next_id()?;
        let predecessor = backbone.and_then(|mesh| subscription.continuity.predecessor(&mesh));
        let resume = match predecessor {
            Some(carrier) => Some(carrier.position()),
            None => subscription.continuity.position_of(&station),
        };
        let state = Request {
            id: request,
            pending: Some(now),
            timer: AnswerTimer::start(clock),
            backbone,
            predecessor: predecessor.map(Box::new),
        };
        subscription.requests.insert(link, state);
        self.by_request.insert((link, request), id);
        let deadline = now.mono.saturating_add(self.timeout);
        self.timers.insert(deadline, Timer::Answer(link, request));
        Some(Frame::Subscribe(wire::Subscribe {
            id: request,
            realm: subscription.realm,
            filter: &subscription.filter,
            resume,
        }))
    }

    /// Handles a station's frame about a subscription. Returns false if it was not expected.
    pub(super) fn handle_frame(
        &mut self,
        now: Now,
        id: UpstreamId,
        from: &Sender<'_>,
        frame: &Frame<'_>,
    ) -> bool {
        let handled = match frame {
            Frame::Subscribed(frame) => self.handle_subscribed(now, id, from, frame),
            Frame::Refused(frame) => self.handle_refused(now, id, from, frame.reason),
            Frame::Progress(frame) => self.handle_progress(now, id, from, frame),
            Frame::Checkpoint(frame) => self
                .subscriptions
                .get_mut(id)
                .and_then(|s| s.continuity.handle_checkpoint(from.link, frame.position)),
            Frame::Skipped(frame) => self.handle_skipped(now, id, from, frame),
            _ => None,
        };
        handled.is_some()
    }

    fn handle_subscribed(
        &mut self,
        now: Now,
        id: UpstreamId,
        from: &Sender<'_>,
        frame: &wire::Subscribed,
    ) -> Option<()> {
        let subscription = self.subscriptions.get_mut(id)?;
        let request = subscription.requests.get_mut(&from.link)?;
        let backbone = request.backbone;
        // A second acceptance must not move the position.
        let (requested_at, predecessor) = (request.pending.take()?, request.predecessor.take());
        subscription.restart_timer(from.link, from.clock);
        subscription.refusals.remove(&from.link);
        let since = core::cmp::max_by_key(requested_at, from.sent_after, |at| at.mono);
        let accepted = Accepted::from_frame(from.link, from.peer, since, frame);
        let continuity = &mut subscription.continuity;
        let event = match predecessor {
            Some(predecessor) => continuity.handle_accepted_after(now, accepted, *predecessor),
            None => continuity.handle_accepted(now, accepted),
        };
        let meshes = &mut subscription.meshes;
        let previous = meshes
            .get_mut(usize::from(from.station.0))
            .and_then(|mesh| mesh.replace(accepted.mesh));
        // An earlier run's mesh may return at any station that has not accepted yet.
        let event = continuity.forget_replaced(now, event, |mesh| {
            !meshes.contains(&Some(*mesh)) && (previous == Some(*mesh) || !meshes.contains(&None))
        });
        if let Some(mesh) = &backbone {
            continuity.assume_lag(mesh);
            continuity.forget_covered(mesh);
        }
        let start = subscription.continuity.carrier(from.link).map(offset);
        let replaying = subscription.continuity.is_replaying();
        self.events.push_back((id, UpstreamEvent::Accepted(start)));
        self.continuity_changed(id, event);
        if replaying {
            self.announce_replay(now, id, true);
        }
        Some(())
    }

    fn handle_refused(
        &mut self,
        now: Now,
        id: UpstreamId,
        from: &Sender<'_>,
        reason: SubscribeRefusal,
    ) -> Option<()> {
        use SubscribeRefusal::{BadFilter, NotAllowed, Purged};
        let Sender { link, station, .. } = *from;
        self.end_request(now, id, link, CloseReason::Refused);
        let refusals = &mut self.subscriptions.get_mut(id)?.refusals;
        let repeated = refusals.get(&link).is_some_and(|r| r.reason == reason);
        let refusal = refusals.entry(link).or_insert_with(|| {
            // Step the generator, so that each backoff has its own jitter.
            self.jitter.next_u64();
            let backoff = Backoff::new(self.jitter.clone());
            UpstreamRefusal { reason, backoff }
        });
        refusal.reason = reason;
        let needs_operator = matches!(reason, BadFilter | NotAllowed | Purged);
        let wait = refusal.backoff.after(Duration::ZERO, needs_operator);
        self.timers
            .insert(now.mono.saturating_add(wait), Timer::Retry(id, link));
        let event = UpstreamEvent::Refused {
            station,
            reason,
            repeated,
        };
        self.events.push_back((id, event));
        Some(())
    }

    fn handle_progress(
        &mut self,
        now: Now,
        id: UpstreamId,
        from: &Sender<'_>,
        frame: &wire::Progress,
    ) -> Option<()> {
        let subscription = self.subscriptions.get_mut(id)?;
        let (link, sent) = (from.link, Some(from.sent_after));
        let continuity = &mut subscription.continuity;
        let owed = continuity.replay_owed(link);
        let advance = continuity.handle_progress(now, link, frame.offset, frame.behind_ms, sent)?;
        // During a replay the station owes events, and `progress` is no substitute.
        if advance != Advance::Replayed {
            subscription.restart_timer(link, from.clock);
        }
        if let Some(skip) = owed.and_then(|owed| owed.shortfall(now, advance)) {
            self.skip(now, id, link, &skip);
        }
        self.advanced(now, id, advance);
        Some(())
    }

    fn handle_skipped(
        &mut self,
        now: Now,
        id: UpstreamId,
        from: &Sender<'_>,
        frame: &wire::Skipped,
    ) -> Option<()> {
        let subscription = self.subscriptions.get_mut(id)?;
        subscription.continuity.carrier(from.link)?;
        subscription.restart_timer(from.link, from.clock);
        let skip = Skip::from_frame(now, from.sent_after, frame);
        self.skip(now, id, from.link, &skip);
        Some(())
    }

    /// Moves a link's position past an event, whatever becomes of its publication. Returns `None`
    /// if the station has not accepted the subscription.
    #[inline]
    pub(super) fn handle_event(
        &mut self,
        now: Now,
        id: UpstreamId,
        link: LinkId,
        clock: ReadClock,
        offset: u64,
    ) -> Option<Origin> {
        let subscription = self.subscriptions.get_mut(id)?;
        let owed = subscription.continuity.replay_owed(link);
        let advance = subscription.continuity.handle_event(link, offset)?;
        subscription.restart_timer(link, clock);
        if let Some(skip) = owed.and_then(|owed| owed.shortfall(now, advance)) {
            self.skip(now, id, link, &skip);
        }
        self.advanced(now, id, advance);
        let replayed = matches!(advance, Advance::Replayed | Advance::ReplayEnds);
        Some(Origin {
            upstream: id,
            link,
            replayed,
        })
    }

    /// Reports a gap, unless another station has covered it.
    fn skip(&mut self, now: Now, id: UpstreamId, link: LinkId, skip: &Skip) {
        if let Some(subscription) = self.subscriptions.get_mut(id) {
            if let Some(mesh) = subscription.requests.get(&link).and_then(|r| r.backbone) {
                subscription.continuity.assume_lag(&mesh);
            }
            let event = subscription.continuity.handle_skipped(now, link, skip);
            self.continuity_changed(id, event);
        }
    }

    #[inline]
    fn advanced(&mut self, now: Now, id: UpstreamId, advance: Advance) {
        if advance != Advance::Live
            && let Some(subscription) = self.subscriptions.get(id)
        {
            let elapsed = now.mono.saturating_since(subscription.replay_announced_at);
            if advance != Advance::Replayed && !subscription.continuity.is_replaying() {
                self.announce_replay(now, id, false);
                self.continuity_changed(id, None);
            } else if elapsed >= REPLAY_HEARTBEAT {
                self.announce_replay(now, id, true);
            }
        }
    }

    fn announce_replay(&mut self, now: Now, id: UpstreamId, running: bool) {
        if let Some(subscription) = self.subscriptions.get_mut(id) {
            subscription.replay_announced_at = now.mono;
            self.events
                .push_back((id, UpstreamEvent::Replay { running }));
        }
    }

    pub(super) fn handle_link_ended(&mut self, now: Now, link: LinkId, reason: CloseReason) {
        let requests = self.by_request.range((link, 0)..=(link, u64::MAX));
        for id in requests.map(|(_, id)| *id).collect::<Vec<_>>() {
            self.end_request(now, id, link, reason);
        }
        for (_, subscription) in self.subscriptions.iter_mut() {
            subscription.refusals.remove(&link);
        }
    }

    fn end_request(&mut self, now: Now, id: UpstreamId, link: LinkId, reason: CloseReason) {
        let Some(subscription) = self.subscriptions.get_mut(id) else {
            return;
        };
        let was_replaying = subscription.continuity.is_replaying();
        let event = subscription.continuity.handle_ended(now, link, reason);
        if let Some(request) = subscription.requests.remove(&link) {
            self.by_request.remove(&(link, request.id));
            if let Some(mesh) = &request.backbone {
                subscription.continuity.forget_covered(mesh);
            }
        }
        if was_replaying && !subscription.continuity.is_replaying() {
            self.announce_replay(now, id, false);
        }
        self.continuity_changed(id, event);
    }

    /// Updates the subscription's timer and queues the notice for `event`.
    fn continuity_changed(&mut self, id: UpstreamId, event: Option<ContinuityEvent>) {
        if let Some(subscription) = self.subscriptions.get_mut(id) {
            let deadline = subscription.continuity.poll_timeout();
            self.timers
                .set(Timer::Continuity(id), &mut subscription.timer, deadline);
        }
        self.events
            .extend(event.map(|event| (id, UpstreamEvent::Notice(notice(event)))));
    }

    /// Chooses the recipient of an anycast. The readers of `id` take turns. If none of them is a
    /// candidate, the first candidate gets it.
    pub(super) fn pick_reader(
        &mut self,
        id: UpstreamId,
        candidates: &[SubscriptionId],
    ) -> Option<SubscriptionId> {
        let own = self.subscriptions.get_mut(id).and_then(|s| {
            s.turn = s.turn.wrapping_add(1);
            let mut eligible = s.readers.iter().filter(|r| candidates.contains(r));
            eligible.nth(s.turn.checked_rem(eligible.clone().count())?)
        });
        own.or_else(|| candidates.first()).copied()
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next()
    }

    /// Handles the earliest timer.
    pub(super) fn handle_timeout(
        &mut self,
        now: Now,
        clock: impl Fn(LinkId) -> Option<ReadClock>,
    ) -> Option<()> {
        let due = self.timers.next()?;
        match self.timers.pop_due(now.mono)? {
            Timer::Retry(id, link) => self.events.push_back((id, UpstreamEvent::Retry(link))),
            Timer::Answer(link, request) => {
                let id = self.find(link, request)?;
                let state = self.subscriptions.get_mut(id)?.requests.get_mut(&link)?;
                if let Some(next) = state.timer.check(clock(link)?, due, self.timeout) {
                    self.timers.insert(next, Timer::Answer(link, request));
                } else {
                    let detail = match state.pending {
                        Some(_) => "subscribe_unanswered",
                        None => "subscription_silent",
                    };
                    let event = UpstreamEvent::Unanswered(link, detail);
                    self.events.push_back((id, event));
                }
            }
            Timer::Continuity(id) => {
                let subscription = self.subscriptions.get_mut(id)?;
                subscription.timer = None;
                let event = subscription.continuity.handle_timeout(now);
                self.continuity_changed(id, event);
            }
        }
        Some(())
    }

    pub(super) fn memory(&self) -> usize {
        let each = self.subscriptions.iter().map(|(_, s)| {
            2 * s.filter.capacity()
                + s.readers.capacity() * size_of::<SubscriptionId>()
                + s.continuity.memory()
                + size_of_val(&*s.meshes)
                + (s.requests.len() + s.refusals.len()) * 128
        });
        each.sum::<usize>() + self.subscriptions.memory()
    }
}

fn offset(carrier: &Carrier<LinkId>) -> StationOffset {
    StationOffset {
        station: carrier.station(),
        mesh: carrier.mesh(),
        position: carrier.position(),
        read_until: carrier.level(),
    }
}

fn notice(event: ContinuityEvent) -> Notice {
    match event {
        ContinuityEvent::Gap {
            from,
            to,
            reason,
            count,
        } => Notice::Gap {
            from,
            to,
            reason,
            count,
        },
        ContinuityEvent::Interrupted { from, reason } => Notice::Interrupted { from, reason },
        ContinuityEvent::Resumed { recovered } => Notice::Resumed { recovered },
    }
}
