//! Holds the reorder buffers of one subscription, and shrinks the idle ones so that many publishers
//! fit in memory. Each buffer, called a *lane*, orders the messages (*facts*) of one publisher on
//! one topic.
//!
//! A lane has three forms. It is *active* while it holds facts or tracks missing ones, and becomes
//! *compact* when it needs little more than its next sequence number. After ten silent minutes it
//! *rests*: only its progress remains, in the table [`Resting`], until its next fact brings it
//! back. Every form keeps that progress, so the subscription detects a lost message after any
//! silence. If `Resting` has had to forget it, the lane warns of a possible loss with `Resynced`.
//!
//! A lane can also rest early. A replay of history brings the publishers of several days within
//! seconds, so at `ClientLimits::lanes` a quiet lane makes way for a new one. Other subscriptions
//! may do the same, as that setting describes. When many lanes are active, one that has nothing
//! pending but cannot become compact rests at once.
//!
//! If there is still no room for a new lane, `open` fails and the subscriber drops the fact as
//! `LanesFull`. The caller must follow each change of a lane with `store`, which updates the shared
//! counts and the lane's timer.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem;

use super::active_lane::ActiveLane;
use super::holes::{Holes, Ranges};
use super::lane_map::LaneMap;
use super::lane_positions::{LanePositions, Progress};
use super::resting::{Owner, Resting};
use super::shared::{Context, Shared, Timer};
use super::start::StreamStart;
use super::types::{Fact, LaneId, LaneKey, LaneRef, Load};
use crate::api::request::Subscribe;
use crate::base::time::{Duration, Instant, Now};
use crate::collections::btree::BTreeSet;
use crate::inbound::epoch_guess::EpochGuess;
use crate::inbound::lane::{
    Busy, CompactLane, LaneConfig, Mode, Offer, Past, RestingEpoch, until_of_date,
};
use crate::wire::MAX_UNREPORTED;
use crate::{NodeId, SubscriptionId};

/// The number of lanes that `retire_oldest` compares to find a quiet one.
const CANDIDATES: usize = 16;

#[derive(Debug)]
enum LaneState {
    Compact(CompactLane),
    Active(Box<ActiveLane>),
}

impl LaneState {
    fn active(&self) -> Option<&ActiveLane> {
        match self {
            Self::Compact(_) => None,
            Self::Active(lane) => Some(lane),
        }
    }

    /// When the lane may rest. `None` while it has anything pending.
    fn rest_at(&self) -> Option<Instant> {
        match self {
            Self::Compact(lane) => Some(lane.rest_at()),
            Self::Active(lane) => lane.machine.rest_at(),
        }
    }

    fn resting_epochs(&self) -> Vec<(u64, RestingEpoch)> {
        match self {
            Self::Compact(lane) => alloc::vec![lane.resting_epoch()],
            Self::Active(lane) => lane.machine.resting_epochs(),
        }
    }
}

const _: () = assert!(size_of::<LaneState>() <= 40);

/// The settings of a subscription that apply to its lanes.
#[derive(Debug)]
struct Settings {
    mode: Mode,
    sparse: Vec<NodeId>,
    /// The facts that a blocked lane can keep, if that is more than `order_max_buffer`.
    burst: usize,
    reads_history: bool,
    /// Whether a lane rests early when another needs its room.
    gives_way: bool,
    wants_conflicts: bool,
}

impl Settings {
    fn new_lane(&self, cx: &mut Context<'_>, key: &LaneKey, forgotten: bool) -> Box<ActiveLane> {
        let config = LaneConfig {
            mode: self.mode,
            // `follow` decides whether an epoch is owed from number 1.
            accepted_wall: cx.now.wall,
            sparse: self.sparse.contains(&key.publisher),
            forgotten,
            order_timeout: cx.shared.order_timeout,
            order_max_buffer: cx.shared.limits.order_max_buffer,
        };
        let mut lane = ActiveLane::new(cx.shared.spare.take(), config);
        lane.machine.raise_capacity(self.burst);
        lane.machine.keep_stated();
        cx.shared.crowding.active += 1;
        lane.wants_conflicts = self.wants_conflicts;
        lane
    }
}

#[derive(Debug)]
pub(super) struct Lanes {
    subscription: SubscriptionId,
    settings: Settings,
    live: LaneMap<LaneState>,
    /// The lanes that have anything pending, or whose gap timers are paused.
    busy: BTreeSet<LaneId>,
    pub(super) start: StreamStart,
    /// The size of the facts in all lanes.
    bytes: usize,
    /// The facts that could leave their lanes.
    ready: Load,
}

impl Lanes {
    pub(super) fn new(
        id: SubscriptionId,
        request: &Subscribe,
        burst: usize,
        shared: &mut Shared,
    ) -> Self {
        Self {
            subscription: id,
            settings: Settings {
                mode: request.mode,
                sparse: request.sparse.clone(),
                burst,
                reads_history: request.history.is_some(),
                gives_way: request.history.is_some() || shared.limits.all_lanes_give_way(),
                wants_conflicts: request.wants_conflicts,
            },
            live: LaneMap::new(shared.limits.lanes, &mut shared.rng),
            busy: BTreeSet::new(),
            start: StreamStart::new(request),
            bytes: 0,
            ready: Load::default(),
        }
    }

    /// Lets each blocked lane keep at least this many facts, from its next activation on.
    pub(super) fn raise_capacity(&mut self, facts: usize) {
        self.settings.burst = self.settings.burst.max(facts);
    }

    pub(super) fn reference(&self, id: LaneId) -> LaneRef {
        let subscription = self.subscription;
        LaneRef { subscription, id }
    }

    /// Finds an active or compact lane.
    pub(super) fn find(&self, key: &LaneKey) -> Option<LaneId> {
        self.live.find(key).map(|(id, _)| id)
    }

    fn owner(&self, key: &LaneKey) -> Owner {
        (self.subscription, *key)
    }

    /// Whether the lane exists, at rest or not.
    pub(super) fn contains(&self, resting: &Resting, key: &LaneKey) -> bool {
        self.live.find(key).is_some() || resting.ranks(self.owner(key)).next().is_some()
    }

    pub(super) fn holds_facts(&self) -> bool {
        self.bytes > 0
    }

    pub(super) fn ready(&self) -> Load {
        self.ready
    }

    pub(super) fn gives_way(&self) -> bool {
        self.settings.gives_way
    }

    /// Whether the facts behind gaps take so much room that further history could be dropped. They
    /// take no credit, and a replay pauses their timers.
    pub(super) fn holds_too_much(&self, shared: &Shared) -> bool {
        self.reads_history() && self.bytes - self.ready.bytes > shared.limits.held_bytes / 8
    }

    fn reads_history(&self) -> bool {
        self.settings.reads_history
    }

    /// Whether the lane has moved past this number.
    pub(super) fn covers(&self, resting: &Resting, key: &LaneKey, epoch: u64, seq: u64) -> bool {
        self.live_covers(key, epoch, seq) || self.resting_covers(resting, key, epoch, seq)
    }

    fn live_covers(&self, key: &LaneKey, epoch: u64, seq: u64) -> bool {
        self.live.find(key).is_some_and(|(_, state)| match state {
            LaneState::Compact(lane) => lane.covers(epoch, seq),
            LaneState::Active(lane) => lane.machine.covers(epoch, seq),
        })
    }

    fn resting_covers(&self, resting: &Resting, key: &LaneKey, epoch: u64, seq: u64) -> bool {
        (resting.get(self.owner(key), epoch)).is_some_and(|known| seq <= known.edge)
    }

    /// Whether the lane has delivered this number or reported it as missing.
    pub(super) fn is_reported(
        &self,
        resting: &Resting,
        key: &LaneKey,
        epoch: u64,
        seq: u64,
    ) -> bool {
        let is_reported = self.live.find(key).is_some_and(|(_, state)| match state {
            LaneState::Compact(lane) => lane.is_accounted_for(epoch, seq),
            LaneState::Active(lane) => lane.machine.is_accounted_for(epoch, seq),
        });
        let known = || resting.get(self.owner(key), epoch);
        is_reported || known().is_some_and(|known| known.is_accounted_for(seq))
    }

    pub(super) fn is_latest_only(&self) -> bool {
        self.settings.mode == Mode::LatestOnly
    }

    /// Whether a `latest_only` lane has had this fact in an epoch that it no longer tracks.
    #[inline]
    pub(super) fn has_passed_epoch(&self, resting: &Resting, fact: &Fact) -> bool {
        let Offer { epoch, seq, .. } = fact.offer;
        // An epoch that has taken over again keeps its outdated entry in `resting`.
        self.is_latest_only()
            && !fact.offer.anycast
            && self.resting_covers(resting, &fact.key, epoch, seq)
            && !self.live_covers(&fact.key, epoch, seq)
    }

    /// How far each sequence has advanced, including those that carry over from an earlier run.
    pub(super) fn positions<'a>(
        &self,
        shared: &'a Shared,
        holes: Option<&Holes>,
    ) -> LanePositions<'a> {
        let progress = |key: &LaneKey, epoch, known: &RestingEpoch| {
            let sequence = (key.publisher, shared.topics.name(key.topic), epoch);
            let holes = holes.and_then(|holes| holes.of(sequence));
            Progress {
                sequence,
                seq: known.edge,
                open: self.open_numbers(known, holes),
                until: known.until,
            }
        };
        let mut all = Vec::new();
        for (_, key, state) in self.live.iter() {
            let epochs = state.resting_epochs();
            all.extend(
                epochs
                    .iter()
                    .map(|(epoch, known)| progress(key, *epoch, known)),
            );
        }
        let resting = shared.resting.of_subscription(self.subscription);
        all.extend(resting.map(|(key, epoch, known)| progress(key, epoch, &known)));
        LanePositions::new(all, shared.resting.evicted(self.subscription))
    }

    /// The sequence numbers that the subscription has passed but still delivers after the program
    /// restarts. For a subscription to history they include the skipped ones, because another
    /// station's backlog can still bring them.
    fn open_numbers(&self, known: &RestingEpoch, holes: Option<&Ranges>) -> Vec<(u64, u64)> {
        let room = match self.reads_history() {
            true => MAX_UNREPORTED - known.unreported().len(),
            false => 0,
        };
        let missing = known.missing().iter().rev().take(room);
        let mut open = holes.cloned().unwrap_or_default();
        for (first, last) in known.unreported().iter().chain(missing) {
            open.insert(*first, *last);
        }
        open.as_slice().to_vec()
    }

    /// The lanes that have anything pending, or whose gap timers are paused.
    pub(super) fn busy(&self) -> impl Iterator<Item = &ActiveLane> {
        self.busy
            .iter()
            .filter_map(|id| self.live.get(*id)?.active())
    }

    pub(super) fn busy_ids(&self) -> Vec<LaneId> {
        self.busy.iter().copied().collect()
    }

    /// Returns a lane if it is active.
    pub(super) fn get_mut(&mut self, id: LaneId) -> Option<(&LaneKey, &mut ActiveLane)> {
        match self.live.get_mut(id)? {
            (key, LaneState::Active(lane)) => Some((key, lane)),
            (_, LaneState::Compact(_)) => None,
        }
    }

    /// Moves a compact lane past the next fact of its sequence, if `prepare` returns what the
    /// caller then delivers. `prepare` runs only for such a fact.
    #[inline]
    pub(super) fn advance<T>(
        &mut self,
        now: Now,
        id: LaneId,
        fact: &Fact,
        prepare: impl FnOnce() -> Option<T>,
    ) -> Option<T> {
        let (mut offer, date) = (fact.offer, fact.delivery.published_at());
        if self.is_latest_only() {
            offer.until = until_of_date(date);
        }
        if let Some((_, LaneState::Compact(lane))) = self.live.get_mut(id)
            && lane.until() >= date
            && let Some(next) = lane.after_next(now.mono, &offer)
        {
            let prepared = prepare()?;
            *lane = next;
            return Some(prepared);
        }
        None
    }

    /// Returns a lane in its active form. Call `store` after changing it.
    pub(super) fn activate(&mut self, cx: &mut Context<'_>, id: LaneId) -> Option<&mut ActiveLane> {
        let (key, state) = self.live.get_mut(id)?;
        if let LaneState::Compact(compact) = state {
            let mut lane = self.settings.new_lane(cx, key, false);
            lane.machine.expand(compact);
            *state = LaneState::Active(lane);
        }
        self.get_mut(id).map(|(_, lane)| lane)
    }

    /// Finds, wakes or creates the lane of a fact. Returns `None` at `ClientLimits::lanes`.
    pub(super) fn open(&mut self, cx: &mut Context<'_>, fact: &Fact) -> Option<LaneId> {
        let key = &fact.key;
        if let Some(id) = self.find(key) {
            return Some(id);
        }
        if cx.shared.lanes >= cx.shared.limits.lanes || !self.live.has_room() {
            return None;
        }
        cx.shared.topics.retain(key.topic);
        cx.shared.lanes += 1;
        let lane = self.wake(cx, fact);
        Some(self.live.insert(*key, LaneState::Active(lane)))
    }

    /// Creates a lane. If it was resting, this restores its leading epoch, which is normally the
    /// publisher's latest. `follow` brings the others back.
    fn wake(&self, cx: &mut Context<'_>, fact: &Fact) -> Box<ActiveLane> {
        let (owner, Offer { epoch, seq, .. }) = (self.owner(&fact.key), fact.offer);
        let Shared {
            resting, topics, ..
        } = cx.shared;
        let mut take_leading = || {
            let (_, epoch) = resting.ranks(owner).max()?;
            Some((epoch, resting.remove(topics, owner, epoch)?))
        };
        let leading = take_leading();
        // `follow` does not restore epochs in `latest_only` or for a publisher without epochs, so
        // such a lane needs its second epoch now.
        let is_on_its_own = epoch == 0 || self.is_latest_only();
        let next = is_on_its_own.then(take_leading).flatten();
        if let Some((leading, _)) = &leading {
            resting.mark_superseded(owner, *leading);
        }
        // A publisher without epochs has restarted if it repeats a number after a long silence.
        let has_restarted = leading.as_ref().is_some_and(|(leading, known)| {
            let is_after = known.until < fact.delivery.published_at();
            epoch == 0 && EpochGuess::made_up(*leading) && seq <= known.edge && is_after
        });
        let is_unknown = has_restarted || leading.is_none() && self.may_be_evicted(resting, fact);
        let forgotten = is_on_its_own && is_unknown && seq > 1 && !fact.offer.anycast;
        let mut lane = self.settings.new_lane(cx, &fact.key, forgotten);
        match &leading {
            Some((epoch, _)) if has_restarted => {
                let next = next.map_or(0, |(next, _)| next);
                lane.machine.begin_after(*epoch, next);
            }
            Some((epoch, known)) => {
                let next = next.as_ref().map(|(epoch, known)| (*epoch, known));
                lane.machine.wake_with(cx.now, (*epoch, known), next);
            }
            None => {}
        }
        lane
    }

    /// Whether a fact whose epoch is unknown may continue a sequence that was evicted.
    fn may_be_evicted(&self, resting: &Resting, fact: &Fact) -> bool {
        // For a live fact, `copy_possible` says that deduplication may have evicted it early. Even
        // number 1 may then have been delivered before.
        let may_be_copy = fact.offer.copy_possible && !fact.delivery.historic;
        let evicted = resting.evicted(self.subscription);
        (fact.offer.seq > 1 || may_be_copy) && evicted.may_include(fact.offer.epoch)
    }

    /// Returns the active form of a lane, which tracks the epoch of `fact`. Then call `store`.
    ///
    /// Fails with `Busy` if the lane is too full to begin that epoch. `None` if there is no lane.
    pub(super) fn follow(
        &mut self,
        cx: &mut Context<'_>,
        id: LaneId,
        fact: &Fact,
    ) -> Option<Result<&mut ActiveLane, Busy>> {
        let (owner, epoch) = (self.owner(&fact.key), fact.offer.epoch);
        if fact.offer.anycast || !self.activate(cx, id)?.machine.lacks(epoch) {
            return self.activate(cx, id).map(Ok);
        }
        let Shared {
            resting,
            topics,
            limits,
            ..
        } = cx.shared;
        let known = resting.get(owner, epoch);
        let past = match known.as_deref() {
            Some(known) => Past::Known(known),
            None if self.may_be_evicted(resting, fact) => Past::Evicted,
            None => Past::New {
                at_one: self.start.owes_from_one(cx.now.wall, fact),
            },
        };
        let (_, lane) = self.get_mut(id)?;
        match lane.machine.follow(cx.now, epoch, past, limits.lane_epochs) {
            Ok(replaced) => {
                resting.remove(topics, owner, epoch);
                if let Some(replaced) = replaced {
                    resting.insert(topics, owner, replaced, false);
                }
                Some(Ok(lane))
            }
            Err(Busy) => Some(Err(Busy)),
        }
    }

    /// Updates the byte budget and the timer of a changed lane, and compacts the lane if possible.
    pub(super) fn store(&mut self, cx: &mut Context<'_>, id: LaneId) {
        let timer = Timer::Lane(self.reference(id));
        let Some((key, state)) = self.live.get_mut(id) else {
            return;
        };
        let LaneState::Active(lane) = state else {
            return;
        };
        while let Some(displaced) = lane.machine.take_displaced() {
            let (owner, shared) = ((self.subscription, *key), &mut *cx.shared);
            (shared.resting).insert(&mut shared.topics, owner, displaced, false);
        }
        let before = mem::replace(&mut lane.charged, lane.bytes);
        self.bytes = self.bytes + lane.bytes - before;
        let ready = lane.ready();
        self.ready += ready;
        self.ready -= mem::replace(&mut lane.counted_ready, ready);
        cx.shared
            .bytes
            .resize(Some(key.publisher), before, lane.bytes);
        let is_idle = lane.machine.rest_at().is_some();
        let must_shrink = is_idle && cx.shared.crowding.is_crowded();
        if must_shrink {
            // The lane's next fact pauses its timers again.
            lane.machine.replay_end(cx.now);
        }
        let crowding = &mut cx.shared.crowding;
        crowding.waiting -= usize::from(lane.is_waiting);
        lane.is_waiting = lane.machine.is_waiting();
        crowding.waiting += usize::from(lane.is_waiting);
        let is_busy = !is_idle || lane.machine.is_paused();
        if mem::replace(&mut lane.is_busy, is_busy) != is_busy {
            match is_busy {
                true => self.busy.insert(id),
                false => self.busy.remove(&id),
            };
        }
        if let Some(compact) = lane.machine.compact() {
            crowding.active -= 1;
            // A compact lane needs no timer, because the sweep retires it.
            cx.shared.timers.set(timer, &mut lane.timer, None);
            if let LaneState::Active(lane) = mem::replace(state, LaneState::Compact(compact)) {
                cx.shared.spare.get_or_insert(lane);
            }
            return;
        }
        // Rest early only if the resting table is at least as large as the table of lanes.
        // Otherwise it would evict sequences for which the lanes still have room.
        let limits = &cx.shared.limits;
        if must_shrink
            && limits.resting_lanes >= limits.lanes
            && !lane.machine.has_transient_state()
        {
            return self.rest(cx, id, false);
        }
        // A lane that was blocked for long is overdue, but `poll_item` must not make a timer due.
        let soon = cx.now.mono.saturating_add(Duration::from_micros(1));
        let retire_at = || lane.machine.rest_at().map(|at| at.max(soon));
        let deadline = lane.machine.poll_timeout().or_else(retire_at);
        // The timer may fire early. Otherwise every fact would have to move it.
        cx.shared.timers.advance(timer, &mut lane.timer, deadline);
    }

    /// Lets a lane rest if it has been silent for long enough.
    pub(super) fn retire(&mut self, cx: &mut Context<'_>, id: LaneId) {
        match self
            .get_mut(id)
            .map(|(_, lane)| lane.machine.may_rest(cx.now))
        {
            Some(true) => self.rest(cx, id, false),
            _ => self.store(cx, id),
        }
    }

    /// Lets an old lane rest that holds nothing, and returns whether there was one.
    pub(super) fn retire_oldest(&mut self, cx: &mut Context<'_>) -> bool {
        let oldest = self.live.scan_oldest(CANDIDATES, LaneState::rest_at);
        oldest.map(|id| self.rest(cx, id, false)).is_some()
    }

    /// Lets the silent compact lanes rest.
    pub(super) fn sweep(&mut self, cx: &mut Context<'_>, budget: usize) {
        let now = cx.now;
        let silent = |state: &_| matches!(state, LaneState::Compact(l) if l.rest_at() <= now.mono);
        for id in self.live.scan(budget, silent) {
            self.rest(cx, id, false);
        }
    }

    /// Moves a lane's epochs to the resting table. With `is_saved`, they are part of the position
    /// of an ended subscription, and are never evicted.
    fn rest(&mut self, cx: &mut Context<'_>, id: LaneId, is_saved: bool) {
        if let Some((&key, state)) = self.live.get_mut(id) {
            let (owner, shared) = ((self.subscription, key), &mut *cx.shared);
            for epoch in state.resting_epochs() {
                (shared.resting).insert(&mut shared.topics, owner, epoch, is_saved);
            }
        }
        self.remove(cx, id);
    }

    /// Removes all lanes. With `keeps_positions`, the reader can still commit while it drains its
    /// stream. A lane with blocked output has no known position, so the next run may repeat its
    /// facts.
    pub(super) fn clear(&mut self, cx: &mut Context<'_>, keeps_positions: bool) {
        for id in self.live.scan(usize::MAX, |_| true) {
            match self.get_mut(id).filter(|(_, lane)| lane.machine.is_ready()) {
                None if keeps_positions => self.rest(cx, id, true),
                None => self.remove(cx, id),
                Some((&key, _)) => {
                    let shared = &mut *cx.shared;
                    (shared.resting).remove_lane(&mut shared.topics, self.owner(&key));
                    self.remove(cx, id);
                }
            }
        }
        if !keeps_positions {
            cx.shared.forget(self.subscription);
        }
    }

    fn remove(&mut self, cx: &mut Context<'_>, id: LaneId) {
        let timer = Timer::Lane(self.reference(id));
        let Some((key, state)) = self.live.remove(id) else {
            return;
        };
        if let LaneState::Active(mut lane) = state {
            self.busy.remove(&id);
            cx.shared.crowding.active -= 1;
            cx.shared.crowding.waiting -= usize::from(lane.is_waiting);
            self.bytes -= lane.charged;
            self.ready -= lane.counted_ready;
            cx.shared.bytes.resize(Some(key.publisher), lane.charged, 0);
            cx.shared.timers.set(timer, &mut lane.timer, None);
        }
        cx.shared.lanes -= 1;
        cx.shared.topics.release(key.topic);
    }

    pub(super) fn memory(&self) -> usize {
        let active = self.live.iter().filter_map(|(.., state)| state.active());
        self.live.memory() + active.map(ActiveLane::memory).sum::<usize>()
    }
}
