//! Decides what a view reads, from which station, and when it is live.
//!
//! The stations of a mesh can store concurrent facts in different orders, so a view reads on one
//! link. Its *feed* is a subscription to the last values and everything after them. If the feed
//! brings a fact that the station may have passed over, a short second subscription, the
//! *question*, reads that topic's last value again.
//!
//! A view never resumes a feed. After a lost link or a gap it loads everything again, which also
//! covers a restored log and costs the same after any outage. The old values stay until the load
//! replaces them, or ends without them. A load that itself has a loss reports it, becomes live, and
//! is repeated at growing intervals, because the cause may be permanent. A load that takes a topic
//! back to an older state reports a gap. A value that a load drops by its date is not absent, so
//! the old one stays, and a jump of the wall clock starts another load.
//!
//! A value that a load does not bring has *aged out* of the log, which is a gap too. A clearing
//! expires, so the station also sends the last values that have outlived their time to live. A
//! station that lacks this capability causes no such gap, because it may have omitted a clearing.
//!
//! A station sends a gap with every load that has a value from before a *hole* in its log, as after
//! a restore. The view reports each hole once, and that gap also stands for the topics that go
//! back.
//!
//! After a move to another station, a value may be absent or older only because that station has
//! yet to copy it from a peer. The load then waits for `COPY_PATIENCE`. If the copy may still be to
//! come after that, the view reports a gap with the change.
//!
//! A refused fact leaves its topic's value as it is, and `Refusals` says when to read that topic
//! again. The exception is a load that refuses the value's own publisher, whose key may be stolen.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use super::moves::HeldValues;
use super::refusals::{Admitted, Refusals, Refused};
use super::stall::Stall;
use super::values::Values;
use super::{Change, Obstacle, Status, ViewId};
use crate::api::delivery::ViewPart;
use crate::code::{DropReason, GapReason, SubscribeRefusal, UnopenedReason};
use crate::link::PROBE_EVERY;
use crate::{
    ClientLimits, Delivery, Duration, GroupId, Instant, Item, LinkId, NodeId, Notice, Now,
    SequenceId, Subscribe, SubscriptionId, WallMs, soonest,
};

/// The pause before a load is repeated. It doubles until a load has no loss.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// A live view that only lacks some values pauses this many times as long.
const LIVE_FACTOR: u32 = 60;
/// The pause between two questions, which bounds the work that writers can cause.
const QUESTION_PAUSE: Duration = Duration::from_millis(100);
/// A station sends `progress` every 10 s, unless the node has asked for rarer probes.
const LONGEST_SILENCE: Duration = Duration::from_secs(14);
/// How long a load waits for its station to copy the values that another station had.
const COPY_PATIENCE: Duration = Duration::from_secs(2);
const MAX_LOSSES: usize = 64;
/// Frames carry ages, so their delay can date the end of one hole this much later, in ms.
const HOLE_MARGIN_MS: u64 = 1000;

/// What a view needs from its client.
pub(crate) trait Surroundings {
    /// The established links.
    fn live_links(&self) -> Vec<LinkId>;

    /// Starts a subscription that the application does not see.
    fn start(&mut self, request: Subscribe) -> SubscriptionId;

    fn stop(&mut self, id: SubscriptionId);

    fn take(&mut self, id: SubscriptionId) -> Option<Item>;

    /// Takes the facts that a subscription has refused since the last call, with their topics.
    fn take_refused(&mut self, id: SubscriptionId) -> Vec<(String, Refused)>;

    /// Starts a lookup for a fact of this publisher and date, unless the client has a verdict.
    fn look_up(&mut self, id: SubscriptionId, link: LinkId, fact: (NodeId, WallMs));

    /// Whether the client has a verdict that admits a fact of this publisher and date.
    fn admits(&mut self, id: SubscriptionId, fact: (NodeId, WallMs)) -> bool;

    fn reading(&self, id: SubscriptionId) -> Reading;

    /// The key of a link's station.
    fn station_of(&self, link: LinkId) -> Option<NodeId>;

    /// Whether a link's station sends the last values that have outlived their time to live.
    fn sends_expired_values(&self, link: LinkId) -> bool;

    /// The joined group that covers a fact.
    fn group_of(&self, fact: &Delivery) -> Option<GroupId>;

    /// Why the distributor refuses this node the current key, if it does.
    fn key_refusal(&self, group: GroupId) -> Option<UnopenedReason>;
}

/// The state of a feed or a question.
pub(crate) struct Reading {
    /// The offset at which the station has accepted it, unless the request has ended.
    pub(crate) start: Option<u64>,
    /// How many facts wait for a key or a lookup.
    pub(crate) waiting: usize,
    /// Whether the station may lack facts that one of its peers has.
    pub(crate) has_outstanding_peer: bool,
    /// The station has proved that it has what its peers had stored before this time.
    pub(crate) complete_until: WallMs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Loading,
    /// The load has not brought all values of an earlier station, and ends at this time.
    AwaitingCopies(Instant),
    Following,
    /// The feed may have missed a fact, so only another load makes the view live.
    Behind,
}

/// The newest fact of each topic that matches a filter. See [the module](crate::latest).
///
/// A topic has no value if its newest fact is `null`, has outlived an explicit time to live, or
/// cannot be decrypted. A view has up to [`lanes`](ClientLimits::lanes) topics, whose facts take up
/// to [`held_bytes`](ClientLimits::held_bytes). It reports a [loss](Change::Loss) beyond that.
#[derive(Debug)]
pub struct View {
    pub(crate) id: ViewId,
    /// The request of the feed, which also names its link.
    request: Subscribe,
    values: Values,
    refusals: Refusals,
    /// The station that has accepted the last feed, and the greatest offset that it has named.
    reached: Option<(NodeId, u64)>,
    /// Whether `reached` is about the present feed.
    is_accepted: bool,
    /// Whether the view has changed its station since a load last ended.
    has_moved: bool,
    /// Whether the present load reads the same station as the last one.
    is_reload: bool,
    /// The view has reported this station's holes that ended up to this time.
    holes_until: Option<WallMs>,
    /// Whether the present load has reported a hole.
    has_new_hole: bool,
    /// Whether the feed's station accounts for every topic of its log.
    sees_clearings: bool,
    /// Whether the present load or question has reported a loss that can hide any topic.
    has_loss: bool,
    held: HeldValues,
    feed: Option<SubscriptionId>,
    question: Option<SubscriptionId>,
    phase: Phase,
    reload_at: Option<Instant>,
    pause: Duration,
    /// Whether a fact was out of date since the last load without a loss.
    had_outdated: bool,
    ask_at: Instant,
    /// When the feed's station counts as silent. Its link lasts longer than that.
    silent_at: Instant,
    /// The links that have refused the feed since the last pause, and the latest reason.
    refusing: Vec<LinkId>,
    refusal: Option<SubscribeRefusal>,
    stall: Stall,
    /// Whether a value since the last load could not be decrypted, and the group of one that
    /// another token may open.
    has_unopened: bool,
    locked_group: Option<GroupId>,
    status: Status,
    obstacle: Option<Obstacle>,
    losses: VecDeque<Box<Notice>>,
    shown_status: Status,
    /// How many queued changes the application must take before it gets the new status. Counting
    /// them keeps a stream of later changes from holding the status back for ever.
    before_status: usize,
    /// Whether the application knows that there are changes.
    pub(crate) is_announced: bool,
}

impl View {
    /// The value of a topic.
    pub fn get(&self, topic: &str) -> Option<&Delivery> {
        self.values.get(topic)
    }

    /// All values, in the order of their topics.
    pub fn values(&self) -> impl Iterator<Item = &Delivery> {
        self.values.iter()
    }

    /// The topics whose newest fact the view has refused, in their order. Such a topic keeps the
    /// value that it had, and is read again once that fact's publisher is admitted.
    ///
    /// This names the topics of a loss with the reason [`LastRefused`](DropReason::LastRefused). It
    /// has up to 4,096 of those that never had a value.
    pub fn refused(&self) -> impl Iterator<Item = &str> {
        self.refusals.topics()
    }

    /// Whether the values are up to date.
    pub fn status(&self) -> Status {
        self.status
    }

    /// Why the view is refused, or why its loading is delayed.
    pub fn obstacle(&self) -> Option<Obstacle> {
        self.obstacle
    }

    pub(crate) fn new(id: ViewId, request: Subscribe, limits: &ClientLimits) -> Self {
        Self {
            id,
            request,
            values: Values::new(limits),
            refusals: Refusals::default(),
            reached: None,
            is_accepted: false,
            has_moved: false,
            is_reload: false,
            holes_until: None,
            has_new_hole: false,
            sees_clearings: false,
            has_loss: false,
            held: HeldValues::new(limits.held_bytes),
            feed: None,
            question: None,
            phase: Phase::Loading,
            reload_at: None,
            pause: FIRST_PAUSE,
            had_outdated: false,
            ask_at: Instant::ORIGIN,
            silent_at: Instant::ORIGIN,
            refusing: Vec::new(),
            refusal: None,
            stall: Stall::default(),
            has_unopened: false,
            locked_group: None,
            status: Status::Loading,
            obstacle: None,
            losses: VecDeque::new(),
            shown_status: Status::Loading,
            before_status: 0,
            is_announced: false,
        }
    }

    /// Takes what has arrived and starts what is due. Returns when to call it again at the latest.
    pub(crate) fn update(&mut self, now: Now, client: &mut impl Surroundings) -> Option<Instant> {
        self.check_log(client);
        for id in self.subscriptions() {
            for refused in client.take_refused(id) {
                self.handle_refused(now, refused);
            }
            while let Some(item) = client.take(id) {
                match item {
                    Item::Fact(fact) => self.handle_fact(now, client, id, &fact),
                    Item::Notice(notice) => self.handle_notice(now, client, id, notice),
                }
            }
        }
        let copies_at = self.await_copies(now, client);
        let is_reported = self.has_new_hole && self.is_reload;
        if let Some(since) = self.values.take_loss().filter(|_| !is_reported) {
            let reason = match self.is_reload {
                true => GapReason::Restored,
                false => GapReason::Expired,
            };
            self.report_gap(reason, since, now.wall);
        }
        self.has_new_hole &= self.phase == Phase::Loading;
        let links = client.live_links();
        self.update_feed(now, client, &links);
        let round_at = self.update_refusals(now, client);
        let ask_at = soonest(self.update_question(now, client), round_at);
        let expiry = self.values.expire(now.wall).map(|at| {
            let left = at.since(now.wall).unsigned_abs();
            now.mono.saturating_add_millis(left)
        });
        self.update_status(now, client, !links.is_empty());
        let review = match self.status {
            Status::Live => soonest(Some(self.silent_at), self.stall.poll_timeout()),
            // A delay can end without an item, if the lookup refuses the publisher.
            _ => (self.stall.holds_up(now.mono)).then(|| now.mono.saturating_add(FIRST_PAUSE)),
        };
        let deadlines = [self.reload_at, copies_at, ask_at, expiry, review];
        deadlines.into_iter().fold(None, soonest)
    }

    fn subscriptions(&self) -> impl Iterator<Item = SubscriptionId> + use<> {
        self.feed.into_iter().chain(self.question)
    }

    /// Compares the start of a new feed with how far the same station's log has reached before.
    fn check_log(&mut self, client: &impl Surroundings) {
        if !self.is_accepted
            && let Some(start) = self.feed.and_then(|id| client.reading(id).start)
            && let Some(station) = (self.request.view_link).and_then(|it| client.station_of(it))
        {
            let earlier = self.reached.replace((station, start));
            if earlier.is_some_and(|(id, offset)| id == station && offset > start) {
                self.values.set_log_shorter(true);
            }
            if earlier.is_some_and(|(id, _)| id != station) {
                (self.has_moved, self.holes_until) = (true, None);
            }
            self.is_reload = earlier.is_some() && !self.has_moved;
            self.is_accepted = true;
        }
    }

    fn handle_refused(&mut self, now: Now, (topic, refused): (String, Refused)) {
        self.values.handle_refused(&topic, refused.publisher);
        let offset = self.values.offset_of(&topic);
        if offset <= Some(refused.offset)
            && !(self.refusals).insert(now.mono, (topic, refused), offset.is_some())
        {
            self.retry_later(now);
        }
    }

    fn handle_fact(
        &mut self,
        now: Now,
        client: &impl Surroundings,
        from: SubscriptionId,
        fact: &Delivery,
    ) {
        if fact.anycast() {
            return;
        }
        // A station omits a last value that a newer fact has replaced since the request.
        if self.question == Some(from) && fact.view_part == Some(ViewPart::Stream) {
            return self.values.ask_again(fact.topic());
        }
        if let Some((_, offset)) = &mut self.reached {
            *offset = fact.place.max(*offset);
        }
        let follows_refused = self.refusals.handle_admitted(fact.topic(), fact.place);
        if !self.hold_back(now, fact) {
            self.apply(now, fact, follows_refused);
        }
        if let Some((reason, seal_key_id)) = fact.unopened()
            && !fact.has_outlived_ttl(now.wall)
        {
            self.has_unopened = true;
            if reason.refuses_token() {
                self.locked_group = client.group_of(fact);
            }
            use UnopenedReason::{NoGroup, NotAuthorized, PeriodExpired, TagInvalid};
            if !matches!(reason, NoGroup | NotAuthorized | PeriodExpired | TagInvalid) {
                self.retry_later(now);
            }
            self.report(Box::new(Notice::Unopened {
                of: SequenceId {
                    publisher: fact.publisher(),
                    topic: fact.topic().into(),
                    epoch: fact.epoch().unwrap_or(0),
                },
                seq: fact.seq(),
                seal_key_id,
                reason,
            }));
        }
    }

    /// Holds a last value of a new station back, if it may be an older one. Returns whether it did.
    fn hold_back(&mut self, now: Now, fact: &Delivery) -> bool {
        let is_loaded = self.has_moved && fact.view_part == Some(ViewPart::LastValue);
        let Some(stored_by) = is_loaded.then(|| self.values.may_go_back(fact)).flatten() else {
            return false;
        };
        let is_held = self.held.insert(fact, stored_by);
        if !is_held {
            self.handle_full(now, DropReason::BytesFull);
        }
        is_held
    }

    /// Applies the held values that a newer fact has overtaken, or whose station has its copies.
    fn release(&mut self, now: Now, feed: &Reading) {
        let due = self.held.take_if(|value, stored_by| {
            !feed.has_outstanding_peer
                || stored_by < feed.complete_until
                || self.values.offset_of(value.topic()) > Some(value.place)
        });
        due.iter().for_each(|value| self.apply(now, value, false));
    }

    fn apply(&mut self, now: Now, fact: &Delivery, follows_refused: bool) {
        if let Err(reason) = self.values.apply(now.wall, fact, follows_refused) {
            self.handle_full(now, reason);
        }
    }

    fn handle_full(&mut self, now: Now, reason: DropReason) {
        self.report_drop(now, reason);
        self.retry_later(now);
    }

    fn handle_notice(
        &mut self,
        now: Now,
        client: &mut impl Surroundings,
        from: SubscriptionId,
        notice: Box<Notice>,
    ) {
        let is_feed = self.feed == Some(from);
        match *notice {
            Notice::CaughtUp => self.handle_caught_up(now, client, from),
            Notice::Delayed { reason, .. } => self.stall.reason = Some(reason),
            Notice::SubscriptionRefused { reason, .. } if is_feed => {
                self.refusing.extend(self.request.view_link);
                self.refusal = Some(reason).filter(|it| *it != SubscribeRefusal::Draining);
                self.stop(client);
                self.fall_behind(now);
            }
            // A load answers a refused question too, and needs only one subscription.
            Notice::SubscriptionRefused { .. } | Notice::Ended { .. } => self.fall_behind(now),
            Notice::Dropped {
                reason: DropReason::LastRefused,
                ..
            } => self.report(notice),
            Notice::Dropped { reason, .. } if reason.is_passing() => {
                self.report(notice);
                self.fall_behind(now);
            }
            _ if !notice.is_loss() => {}
            _ if is_feed && self.phase != Phase::Loading => self.fall_behind(now),
            Notice::Gap {
                reason: GapReason::Restored | GapReason::PeerInterrupted,
                to,
                ..
            } => self.handle_hole(now, to, notice),
            // A fact that has expired on its way may be a last value by now. If the next load
            // has such a loss too, a clock is wrong.
            Notice::Dropped {
                reason: DropReason::OutOfDate,
                ..
            } if !mem::replace(&mut self.had_outdated, true) => {
                self.report(notice);
                self.retry_soon(now);
            }
            _ => {
                self.has_loss = true;
                self.report(notice);
                self.retry_later(now);
            }
        }
    }

    /// Reports a hole that has ended at `end`, unless an earlier load has reported it.
    fn handle_hole(&mut self, now: Now, end: WallMs, gap: Box<Notice>) {
        if self.holes_until < Some(end) {
            self.holes_until = Some(end.saturating_add(HOLE_MARGIN_MS).max(now.wall));
            (self.has_new_hole, self.has_loss) = (true, true);
            self.report(gap);
            self.retry_later(now);
        }
    }

    fn handle_caught_up(&mut self, now: Now, client: &mut impl Surroundings, from: SubscriptionId) {
        let reading = client.reading(from);
        if let Some(offset) = reading.start
            && self.phase != Phase::Behind
        {
            self.release(now, &reading);
            if self.has_moved && self.may_lack_copies(offset) {
                self.phase = Phase::AwaitingCopies(now.mono.saturating_add(COPY_PATIENCE));
            } else {
                self.conclude(now, offset);
            }
        }
        if self.question == Some(from) {
            client.stop(from);
            (self.question, self.ask_at) = (None, now.mono.saturating_add(QUESTION_PAUSE));
        } else if self.reload_at.is_none() {
            (self.pause, self.had_outdated) = (FIRST_PAUSE, false);
        }
    }

    /// Whether the load holds a value back, or has brought no fact at all for a topic that has one.
    fn may_lack_copies(&self, offset: u64) -> bool {
        !self.held.is_empty()
            || (self.values.unanswered(offset)).any(|topic| self.refusals.get(topic).is_none())
    }

    /// Ends a load that has waited for copies, or returns when to do so.
    fn await_copies(&mut self, now: Now, client: &impl Surroundings) -> Option<Instant> {
        let Phase::AwaitingCopies(until) = self.phase else {
            return None;
        };
        let feed = client.reading(self.feed?);
        let offset = feed.start?;
        self.release(now, &feed);
        if self.may_lack_copies(offset) {
            if now.mono < until {
                return Some(until);
            }
            if feed.has_outstanding_peer || feed.waiting > 0 {
                self.values.set_log_shorter(true);
            }
        }
        self.conclude(now, offset);
        None
    }

    /// Ends a load or a question that the station has accepted at `offset`.
    fn conclude(&mut self, now: Now, offset: u64) {
        for value in self.held.take_if(|_, _| true) {
            self.apply(now, &value, false);
        }
        if self.sees_clearings && !self.has_loss {
            self.report_aged_out(now, offset);
        }
        self.remove_unanswered(now, offset);
        self.values.set_log_shorter(false);
        (self.phase, self.has_moved, self.has_loss) = (Phase::Following, false, false);
    }

    fn report_aged_out(&mut self, now: Now, offset: u64) {
        let vanished = self.values.vanished(now.wall, offset);
        let aged = vanished.filter(|value| self.refusals.get(value.topic()).is_none());
        if let Some(since) = aged.map(Delivery::published_at).min() {
            self.report_gap(GapReason::AgedOut, since, now.wall);
        }
    }

    fn remove_unanswered(&mut self, now: Now, offset: u64) {
        let (is_load, mut is_unreported) = (self.phase != Phase::Following, false);
        self.values.remove_unanswered(offset, |topic, value| {
            self.refusals.get(topic).is_some_and(|refused| {
                // Only a refused last value has caused a notice.
                is_unreported |= refused.part == ViewPart::Stream;
                !is_load || value.is_none_or(|it| it.publisher() != refused.publisher)
            })
        });
        if is_unreported {
            self.report_drop(now, DropReason::LastRefused);
        }
    }

    /// Learns that bytes have arrived on a link. Returns whether that ends a silence.
    pub(crate) fn handle_input(&mut self, now: Now, link: LinkId, probe_every: Duration) -> bool {
        let is_own = self.request.view_link == Some(link);
        if is_own {
            self.silent_at = now.mono.saturating_add(match probe_every > PROBE_EVERY {
                true => probe_every,
                false => LONGEST_SILENCE,
            });
        }
        is_own && self.status == Status::Offline
    }

    /// Learns that the node has a new token, which may open what the last one did not.
    pub(crate) fn handle_token(&mut self, now: Now) {
        if self.has_unopened || self.status == Status::Refused {
            (self.refusal, self.locked_group, self.phase) = (None, None, Phase::Behind);
            self.reload_by(now.mono);
        }
    }

    /// Loads everything again at once, because the clock has decided what the last load dropped.
    pub(crate) fn handle_clock_jump(&mut self, now: Now) {
        (self.phase, self.pause, self.had_outdated) = (Phase::Behind, FIRST_PAUSE, false);
        self.holes_until = self.holes_until.filter(|until| *until <= now.wall);
        self.reload_by(now.mono);
    }

    /// Learns that a subscription has dropped a fact by its date. A clock is wrong then, and the
    /// station still has a value.
    pub(crate) fn handle_out_of_date(&mut self, from: SubscriptionId, topic: &str) {
        if self.subscriptions().any(|id| id == from) {
            self.values.keep(topic);
        }
    }

    /// Learns that a subscription's last value of this topic has outlived its time to live.
    pub(crate) fn handle_expired_value(&mut self, from: SubscriptionId, topic: &str) {
        if self.subscriptions().any(|id| id == from) {
            self.values.handle_expired(topic);
        }
    }

    fn fall_behind(&mut self, now: Now) {
        self.phase = Phase::Behind;
        self.retry_soon(now);
    }

    fn retry_soon(&mut self, now: Now) {
        self.reload_by(now.mono.saturating_add(self.pause));
    }

    fn retry_later(&mut self, now: Now) {
        self.reload_by(now.mono.saturating_add(LIVE_FACTOR * self.pause));
    }

    fn reload_by(&mut self, at: Instant) {
        self.reload_at = soonest(self.reload_at, Some(at));
    }

    fn report_drop(&mut self, now: Now, reason: DropReason) {
        self.report(Box::new(Notice::Dropped {
            reason,
            count: 1,
            publishers: 1,
            from: now.wall,
            to: now.wall,
        }));
    }

    /// Reports that topics have gone back or lost their values. A gap that the application has not
    /// taken grows instead.
    fn report_gap(&mut self, reason: GapReason, since: WallMs, now: WallMs) {
        let is_same =
            |it: &mut Box<_>| matches!(**it, Notice::Gap { reason: r, .. } if r == reason);
        let waiting = self.losses.pop_back_if(is_same);
        self.report(Box::new(Notice::Gap {
            from: waiting.map_or(now, |gap| gap.window().0).min(since),
            to: now,
            reason,
            count: None,
        }));
    }

    fn report(&mut self, loss: Box<Notice>) {
        if self.losses.len() == MAX_LOSSES {
            self.losses.pop_front();
        }
        self.losses.push_back(loss);
    }

    /// Starts a load if one is due, or if the feed has lost its link.
    fn update_feed(&mut self, now: Now, client: &mut impl Surroundings, links: &[LinkId]) {
        if let Some(Obstacle::Keys(group, _)) = self.obstacle
            && client.key_refusal(group).is_none()
        {
            self.handle_token(now);
        }
        let last_link = self.request.view_link.filter(|link| links.contains(link));
        if last_link.is_none() {
            self.stop(client);
        }
        if self.reload_at.take_if(|at| *at <= now.mono).is_some() {
            if self.feed.is_some() && self.phase == Phase::Loading {
                // On a slow link, a load that is always cut short would never end.
                return self.retry_soon(now);
            }
            self.pause = LONGEST_PAUSE.min(2 * self.pause);
            self.refusing.clear();
            self.stop(client);
        }
        self.refusing.retain(|link| links.contains(link));
        let mut candidates = last_link.iter().chain(links);
        if self.feed.is_none()
            && let Some(&link) = candidates.find(|link| !self.refusing.contains(link))
        {
            // The view counts as refused only once it has tried every link.
            if last_link != Some(link) && self.status != Status::Refused {
                self.refusal = None;
            }
            (self.phase, self.reload_at) = (Phase::Loading, None);
            (self.has_unopened, self.is_accepted, self.has_new_hole) = (false, false, false);
            (self.sees_clearings, self.has_loss) = (client.sends_expired_values(link), false);
            self.refusals = Refusals::default();
            self.held.clear();
            self.values.begin_load(now.wall);
            self.request.view_link = Some(link);
            self.feed = Some(client.start(self.request.clone()));
        }
    }

    /// Asks about refused publishers, and reads what they have written once they are admitted.
    /// Returns when to ask next.
    fn update_refusals(&mut self, now: Now, client: &mut impl Surroundings) -> Option<Instant> {
        let feed = self.feed.filter(|_| self.phase == Phase::Following)?;
        let link = self.request.view_link?;
        for fact in self.refusals.poll_round(now.mono) {
            client.look_up(feed, link, *fact);
        }
        let mut admits = |publisher, date| client.admits(feed, (publisher, date));
        while let Some(admitted) = self.refusals.take_admitted(&mut admits) {
            let Admitted::Topics(topics) = admitted else {
                self.reload_by(now.mono.saturating_add(FIRST_PAUSE));
                break;
            };
            for topic in topics {
                if let Err(reason) = self.values.doubt(&topic) {
                    self.handle_full(now, reason);
                }
            }
        }
        self.refusals.poll_timeout()
    }

    /// Starts the next question, or returns when it is due.
    fn update_question(&mut self, now: Now, client: &mut impl Surroundings) -> Option<Instant> {
        if self.phase != Phase::Following || self.question.is_some() || !self.values.has_doubts() {
            return None;
        }
        if now.mono < self.ask_at {
            return Some(self.ask_at);
        }
        let mut request = self.request.clone();
        request.filter = self.values.ask(&request.filter);
        self.question = Some(client.start(request));
        None
    }

    fn update_status(&mut self, now: Now, client: &impl Surroundings, has_link: bool) {
        if !has_link
            || self
                .feed
                .is_some_and(|id| client.reading(id).start.is_some())
        {
            self.refusal = None;
        }
        let waiting = self.subscriptions().map(|id| client.reading(id).waiting);
        self.stall.update(now.mono, waiting.sum());
        let keys = self.locked_group.filter(|_| has_link);
        let keys = keys.and_then(|group| Some(Obstacle::Keys(group, client.key_refusal(group)?)));
        let refusal = self.refusal.map(Obstacle::Station).or(keys);
        self.obstacle = refusal.or_else(|| self.stall.reason.map(Obstacle::Delayed));
        let status = match self.phase {
            _ if refusal.is_some() => Status::Refused,
            _ if self.feed.is_none() => Status::Offline,
            Phase::Following if self.silent_at <= now.mono => Status::Offline,
            Phase::Following if !self.stall.holds_up(now.mono) => Status::Live,
            _ => Status::Loading,
        };
        if mem::replace(&mut self.status, status) != status {
            self.before_status = self.values.changes();
        }
    }

    /// Ends the feed and the question.
    pub(crate) fn stop(&mut self, client: &mut impl Surroundings) {
        self.subscriptions().for_each(|id| client.stop(id));
        (self.feed, self.question, self.phase) = (None, None, Phase::Behind);
    }

    /// Returns true once, when there are changes that the application does not know of.
    pub(crate) fn take_ready(&mut self) -> bool {
        let has_changes = self.values.changes() > 0
            || !self.losses.is_empty()
            || self.status != self.shown_status;
        has_changes && !mem::replace(&mut self.is_announced, true)
    }

    pub(crate) fn poll_change(&mut self) -> Option<Change> {
        if let Some(loss) = self.losses.pop_front() {
            return Some(Change::Loss(loss));
        }
        let has_new_status = self.status != self.shown_status;
        while self.values.changes() > 0 && (!has_new_status || self.before_status > 0) {
            self.before_status = self.before_status.saturating_sub(1);
            if let Some(change) = self.values.take_change() {
                return Some(change);
            }
        }
        self.is_announced &= has_new_status;
        self.shown_status = self.status;
        has_new_status.then_some(Change::Status(self.status))
    }

    /// Each load has its own feed, by which a checker tells the loads apart.
    #[cfg(feature = "testbed")]
    pub(crate) fn feed(&self) -> Option<SubscriptionId> {
        self.feed
    }

    /// The values and the losses that wait, for a checker that must not affect later changes.
    #[cfg(feature = "testbed")]
    pub(crate) fn peek(
        &self,
    ) -> (
        impl Iterator<Item = &Delivery>,
        impl Iterator<Item = &Notice>,
    ) {
        (self.values.peek(), self.losses.iter().map(|loss| &**loss))
    }

    pub(crate) fn memory(&self) -> usize {
        size_of::<Self>() + self.values.memory() + self.held.memory() + self.refusals.memory()
    }
}
