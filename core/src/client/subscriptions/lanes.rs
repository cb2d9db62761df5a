//! The table of one subscription's *lanes*. A lane orders the messages (*facts*) of one publisher
//! on one topic, and has a ledger of how far each of that publisher's runs has come.
//!
//! A lane is *active* only while something waits in it, or while it watches several runs. Otherwise
//! it is *idle*, and consists of its ledgers alone. They stay in this table through any silence, so
//! the subscription still detects a lost message.
//!
//! After ten silent minutes, a lane *rests*. It then counts against `ClientLimits::resting_lanes`
//! instead of `ClientLimits::lanes`, and its ledgers can be evicted. A lane can also rest early. A
//! replay of history brings the publishers of several days within seconds, so at the limit a quiet
//! lane makes way for a new one. Other subscriptions may do the same, as that setting describes.
//!
//! If there is still no room for a new lane, `open` fails and the subscriber drops the fact as
//! `LanesFull`. The caller must follow each change of a lane with `store`, which updates the shared
//! counts and the lane's timer.

mod limits;
mod state;

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::mem;

use self::state::{LaneState, Ledger, Ledgers, Seen};
use super::active_lane::ActiveLane;
use super::eviction::Evicted;
use super::lane_map::LaneMap;
use super::marks::Marks;
use super::shared::{Context, Shared, Timer};
use super::start::StreamStart;
use super::types::{Fact, LaneId, LaneKey, LaneRef, Load};
use crate::api::request::Subscribe;
use crate::base::time::{Now, WallMs};
use crate::collections::btree::BTreeSet;
use crate::collections::list::List;
use crate::inbound::epoch_guess::EpochGuess;
use crate::inbound::lane::{Beginning, LaneConfig, Mode, Offer};
use crate::wire::LanePosition;
use crate::{NodeId, SubscriptionId};

/// The number of lanes that `retire_oldest` compares to find a quiet one.
const CANDIDATES: usize = 16;

/// With more lanes than this, one that has had only anycasts leaves the table as soon as it is
/// idle.
const FEW_LANES: usize = 1024;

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
    fn new_lane(&self, cx: &mut Context<'_>, key: &LaneKey) -> Box<ActiveLane> {
        let config = LaneConfig {
            mode: self.mode,
            // `follow` decides whether an epoch is owed from number 1.
            accepted_wall: cx.now.wall,
            sparse: self.sparse.contains(&key.publisher),
            forgotten: false,
            order_timeout: cx.shared.order_timeout,
            order_max_buffer: cx.shared.limits.order_max_buffer,
        };
        let mut lane = ActiveLane::new(cx.shared.spare.take(), config);
        lane.machine.raise_capacity(self.burst);
        cx.shared.crowding.active += 1;
        lane.wants_conflicts = self.wants_conflicts;
        lane
    }
}

#[derive(Debug)]
pub(super) struct Lanes {
    subscription: SubscriptionId,
    settings: Settings,
    table: LaneMap<LaneState>,
    /// The lanes that do not rest, in the order in which they are examined. It may also have the
    /// ids of removed lanes.
    awake: VecDeque<LaneId>,
    /// The lanes that have anything pending.
    busy: BTreeSet<LaneId>,
    /// The range of the epochs that this run and the earlier ones have forgotten.
    evicted: Evicted,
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
        let saved = request.resume.as_ref();
        let evicted = Evicted(saved.and_then(|saved| saved.evicted()));
        shared.has_evicted |= evicted.0.is_some();
        let room = shared
            .limits
            .lanes
            .saturating_add(shared.limits.resting_lanes);
        let room = room.saturating_add(saved.map_or(0, |saved| saved.lanes().len()) + 1);
        Self {
            subscription: id,
            settings: Settings {
                mode: request.mode,
                sparse: request.sparse.clone(),
                burst,
                reads_history: request.start().is_some(),
                gives_way: request.start().is_some() || shared.limits.all_lanes_give_way(),
                wants_conflicts: request.wants_conflicts,
            },
            table: LaneMap::new(room, &mut shared.rng),
            awake: VecDeque::new(),
            evicted,
            busy: BTreeSet::new(),
            start: StreamStart::new(request),
            bytes: 0,
            ready: Load::default(),
        }
    }

    /// Adds a sequence of a saved position, whose last publication expires at `until`.
    pub(super) fn restore(
        &mut self,
        shared: &mut Shared,
        key: LaneKey,
        saved: &LanePosition,
        until: WallMs,
    ) {
        let id = self.table.find(&key).map(|(id, _)| id);
        if let Some(id) = id.or_else(|| self.insert(shared, key))
            && let Some((_, state)) = self.table.get_mut(id)
        {
            let ledgers = state.ledgers_mut();
            match self.settings.mode {
                Mode::LatestOnly => ledgers.resume_latest(saved.epoch, saved.seq, until),
                _ => ledgers.resume(saved.epoch, saved.seq, &saved.untold, until),
            }
            shared.ranges += ledgers.get(saved.epoch).map_or(0, Ledger::extra_ranges);
        }
    }

    fn insert(&mut self, shared: &mut Shared, key: LaneKey) -> Option<LaneId> {
        let state = LaneState::Idle(Ledgers::default(), Seen::SAVED);
        (self.table.has_room() && shared.topics.retain(key.topic))
            .then(|| self.table.insert(key, state))
    }

    /// Lets each blocked lane keep at least this many facts, from its next activation on.
    pub(super) fn raise_capacity(&mut self, facts: usize) {
        self.settings.burst = self.settings.burst.max(facts);
    }

    pub(super) fn reference(&self, id: LaneId) -> LaneRef {
        let subscription = self.subscription;
        LaneRef { subscription, id }
    }

    /// Finds a lane that does not rest.
    pub(super) fn find(&self, key: &LaneKey) -> Option<LaneId> {
        let (id, state) = self.table.find(key)?;
        (!state.rests()).then_some(id)
    }

    /// Whether the lane exists, at rest or not.
    pub(super) fn contains(&self, key: &LaneKey) -> bool {
        self.table.find(key).is_some()
    }

    pub(super) fn has_publisher(&self, publisher: &NodeId) -> bool {
        self.table.has_publisher(publisher)
    }

    pub(super) fn holds_facts(&self) -> bool {
        self.bytes > 0
    }

    /// Whether a lane waits for a missing number. No position lists the numbers behind that, even
    /// if their facts were delivered, dropped or had expired, so the next run must get those again.
    pub(super) fn awaits_numbers(&self) -> bool {
        self.busy().any(|lane| lane.is_waiting)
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

    fn ledger(&self, key: &LaneKey, epoch: u64, seq: u64) -> Option<&Ledger> {
        let is_sparse = epoch == 0 && self.settings.sparse.contains(&key.publisher);
        (self.table.find(key)?.1.ledgers()).of_fact(epoch, seq, is_sparse)
    }

    /// Whether the lane has moved past this number.
    pub(super) fn covers(&self, key: &LaneKey, epoch: u64, seq: u64) -> bool {
        (self.ledger(key, epoch, seq)).is_some_and(|ledger| ledger.covers(seq))
    }

    /// Whether the lane has delivered this number or reported it as missing.
    pub(super) fn is_reported(&self, key: &LaneKey, epoch: u64, seq: u64) -> bool {
        (self.ledger(key, epoch, seq)).is_some_and(|ledger| ledger.is_reported(seq))
    }

    /// Whether the lane would take a fact with this number for a repeat.
    pub(super) fn is_repeat(&self, key: &LaneKey, epoch: u64, seq: u64) -> bool {
        let Some(ledger) = self.ledger(key, epoch, seq) else {
            return false;
        };
        let lane = self.table.find(key).and_then(|(_, state)| state.active());
        ledger.has_had(seq) || lane.is_some_and(|it| it.machine.is_repeat(ledger.epoch, seq))
    }

    /// Whether the subscription may have had a sequence with this epoch, and forgotten it.
    pub(super) fn may_have_evicted(&self, epoch: u64) -> bool {
        self.evicted.may_include(epoch)
    }

    pub(super) fn is_latest_only(&self) -> bool {
        self.settings.mode == Mode::LatestOnly
    }

    /// How far each sequence has advanced, including those that carry over from an earlier run.
    ///
    /// For a subscription to history, the skipped numbers stay open, because another station's
    /// backlog can still bring them after a restart.
    pub(super) fn snapshot(&self, shared: &Shared) -> Marks {
        let mut marks = Marks::snapshot(self.evicted, self.settings.mode);
        for (_, key, state) in self.table.iter() {
            let topic = shared.topics.name(key.topic).as_bytes();
            for (ledger, edge) in state.all_ledgers().filter_map(|it| Some((it, it.edge()?))) {
                let (key, mut open) = (
                    (key.publisher, topic, ledger.epoch),
                    ledger.open(self.reads_history()),
                );
                let until = match self.is_latest_only() {
                    true => state.ledgers().until_to_save(ledger),
                    false => ledger.until,
                };
                marks.restore(key, until, edge, &mut open);
            }
        }
        marks
    }

    /// The lanes that have anything pending.
    pub(super) fn busy(&self) -> impl Iterator<Item = &ActiveLane> {
        self.busy
            .iter()
            .filter_map(|id| self.table.get(*id)?.active())
    }

    pub(super) fn busy_ids(&self) -> Vec<LaneId> {
        self.busy.iter().copied().collect()
    }

    /// Returns a lane if it is active.
    pub(super) fn get_mut(&mut self, id: LaneId) -> Option<(&LaneKey, &mut ActiveLane)> {
        match self.table.get_mut(id)? {
            (key, LaneState::Active(lane)) => Some((key, lane)),
            (_, LaneState::Idle(..)) => None,
        }
    }

    /// Moves an idle lane past the next fact of its sequence, if `prepare` returns what the caller
    /// then delivers. `prepare` runs only for such a fact.
    #[inline]
    pub(super) fn advance<T>(
        &mut self,
        now: Now,
        id: LaneId,
        fact: &Fact,
        prepare: impl FnOnce() -> Option<T>,
    ) -> Option<T> {
        let (_, LaneState::Idle(ledgers, seen)) = self.table.get_mut(id)? else {
            return None;
        };
        let dated = (&fact.offer, fact.delivery.published_at());
        let prepared = ledgers.pass_next(self.settings.mode, dated, prepare)?;
        *seen = Seen(now.mono);
        Some(prepared)
    }

    /// Returns a lane in its active form. Call `store` after changing it.
    fn activate(&mut self, cx: &mut Context<'_>, id: LaneId) -> Option<&mut ActiveLane> {
        let (key, state) = self.table.get_mut(id)?;
        let counted = state.evictable();
        if let LaneState::Idle(ledgers, seen) = state {
            let mut lane = self.settings.new_lane(cx, key);
            lane.machine
                .wake(cx.now.mono, mem::take(ledgers), seen.recently());
            lane.counted_ledgers = counted;
            *state = LaneState::Active(lane);
        }
        self.get_mut(id).map(|(_, lane)| lane)
    }

    /// Finds, wakes or creates the lane of a fact. Returns `None` at `ClientLimits::lanes`.
    #[inline]
    pub(super) fn open(&mut self, cx: &mut Context<'_>, fact: &Fact) -> Option<LaneId> {
        match self.table.find(&fact.key) {
            Some((id, state)) if !state.rests() => Some(id),
            _ if cx.shared.lanes >= cx.shared.limits.lanes => None,
            found => {
                let id = found.map(|(id, _)| id);
                let id = id.or_else(|| self.insert(cx.shared, fact.key))?;
                self.wake(cx, id, fact).map(|()| id)
            }
        }
    }

    /// Activates a lane that is new or has rested.
    fn wake(&mut self, cx: &mut Context<'_>, id: LaneId, fact: &Fact) -> Option<()> {
        cx.shared.lanes += 1;
        if self.awake.len() > 2 * self.table.len() + CANDIDATES {
            self.awake.retain(|id| self.table.get(*id).is_some());
        }
        self.awake.push_back(id);
        let Offer { epoch, seq, .. } = fact.offer;
        let may_be_evicted = self.may_be_evicted(fact);
        let machine = &mut self.activate(cx, id)?.machine;
        // A publisher without epochs has restarted if it repeats a number after a long silence.
        let has_restarted = |leader: &Ledger| {
            let is_after = leader.until < fact.delivery.published_at();
            EpochGuess::made_up(leader.epoch) && leader.covers(seq) && is_after
        };
        let leader = machine.ledgers.get(machine.ledgers.leader);
        if epoch == 0 && !fact.offer.anycast && leader.map_or(may_be_evicted, has_restarted) {
            machine.forget_guesses(seq > 1);
        }
        Some(())
    }

    /// Whether a fact whose epoch is unknown may continue a sequence that was evicted.
    fn may_be_evicted(&self, fact: &Fact) -> bool {
        // For a live fact, `copy_possible` says that the table of hashes has or has had its number.
        // Even number 1 may then have been delivered before.
        let may_be_copy = fact.offer.copy_possible && !fact.delivery.historic;
        (fact.offer.seq > 1 || may_be_copy) && self.may_have_evicted(fact.offer.epoch)
    }

    /// Returns the active form of a lane, which has a ledger for `fact`. Then call `store`. Its gap
    /// timers pause during a replay, or while the subscription `is_behind`.
    ///
    /// Returns `None` if the lane is too full to begin that epoch.
    pub(super) fn follow(
        &mut self,
        cx: &mut Context<'_>,
        id: LaneId,
        fact: &Fact,
        is_behind: bool,
    ) -> Option<&mut ActiveLane> {
        let (now, epoch) = (cx.now, fact.offer.epoch);
        let beginning = if self.may_be_evicted(fact) {
            Beginning::Evicted
        } else if self.start.owes_from_one(now.wall, fact) {
            Beginning::AtOne
        } else {
            Beginning::Anywhere
        };
        let max_orders = cx.shared.limits.lane_epochs;
        let is_behind = is_behind || cx.host.is_replaying(self.subscription);
        let lane = self.activate(cx, id)?;
        if is_behind {
            lane.machine.replay_progress(now);
        }
        let is_stated = epoch != 0 && !fact.offer.anycast;
        (!is_stated || lane.machine.follow(now, epoch, max_orders, beginning)).then_some(lane)
    }

    /// Updates the shared counts and the timer of a changed lane, which becomes idle if it can.
    pub(super) fn store(&mut self, cx: &mut Context<'_>, id: LaneId) {
        let timer = Timer::Lane(self.reference(id));
        let Some((key, state @ LaneState::Active(_))) = self.table.get_mut(id) else {
            return;
        };
        let (evictable, shared) = (state.evictable(), &mut *cx.shared);
        let LaneState::Active(lane) = state else {
            return;
        };
        shared.resting =
            shared.resting + evictable - mem::replace(&mut lane.counted_ledgers, evictable);
        shared.ranges = (shared.ranges).wrapping_add_signed(lane.machine.take_added_ranges());
        let before = mem::replace(&mut lane.charged, lane.bytes);
        self.bytes = self.bytes + lane.bytes - before;
        let ready = lane.ready();
        self.ready += ready;
        self.ready -= mem::replace(&mut lane.counted_ready, ready);
        shared.bytes.resize(Some(key.publisher), before, lane.bytes);
        shared.crowding.waiting -= usize::from(lane.is_waiting);
        lane.is_waiting = lane.machine.is_waiting();
        shared.crowding.waiting += usize::from(lane.is_waiting);
        let is_busy = lane.machine.rest_at().is_none();
        if mem::replace(&mut lane.is_busy, is_busy) != is_busy {
            match is_busy {
                true => self.busy.insert(id),
                false => self.busy.remove(&id),
            };
        }
        match lane.machine.poll_timeout() {
            // The timer may fire early. Otherwise every fact would have to move it.
            Some(due) => shared.timers.advance(timer, &mut lane.timer, Some(due)),
            None => shared.timers.set(timer, &mut lane.timer, None),
        }
        if is_busy {
            return;
        }
        // The lane's next fact pauses its timers again.
        lane.machine.replay_end(cx.now);
        let may_shrink = shared.crowding.is_crowded() && !lane.machine.is_guessing();
        if may_shrink || !lane.machine.knows_more() {
            let seen = Seen(lane.machine.last_seen());
            match lane.machine.ledgers.list.count() == 0 && shared.lanes > FEW_LANES {
                true => self.remove(shared, id),
                false => self.make_idle(shared, id, seen),
            }
        }
    }

    /// Leaves only a lane's ledgers. Its reorder buffer is lost, unless it is empty.
    fn make_idle(&mut self, shared: &mut Shared, id: LaneId, seen: Seen) {
        let timer = Timer::Lane(self.reference(id));
        let Some((key, state)) = self.table.get_mut(id) else {
            return;
        };
        shared.lanes -= usize::from(!state.rests() && seen.recently().is_none());
        shared.resting -=
            (state.active()).map_or_else(|| state.evictable(), |it| it.counted_ledgers);
        let idle = LaneState::Idle(mem::take(state.ledgers_mut()), seen);
        shared.resting += idle.evictable();
        if let LaneState::Active(mut lane) = mem::replace(state, idle) {
            shared.crowding.active -= 1;
            shared.timers.set(timer, &mut lane.timer, None);
            if !lane.is_busy {
                shared.spare.get_or_insert(lane);
                return;
            }
            self.busy.remove(&id);
            shared.crowding.waiting -= usize::from(lane.is_waiting);
            self.bytes -= lane.charged;
            self.ready -= lane.counted_ready;
            shared.bytes.resize(Some(key.publisher), lane.charged, 0);
        }
    }

    fn rest(&mut self, shared: &mut Shared, id: LaneId) {
        match self.table.get(id).map(|lane| lane.ledgers().list.count()) {
            Some(0) => self.remove(shared, id),
            _ => self.make_idle(shared, id, Seen::SILENT),
        }
    }

    /// Lets an old lane rest that holds nothing, and returns whether there was one.
    pub(super) fn retire_oldest(&mut self, shared: &mut Shared) -> bool {
        let count = self.awake.len().min(CANDIDATES);
        for _ in 0..self.awake.len().div_ceil(CANDIDATES) {
            let age = |at: usize| Some((self.table.get(self.awake[at])?.rest_at()?, at));
            let oldest = (0..count).filter_map(age).min();
            if let Some(id) = oldest.and_then(|(_, at)| self.awake.remove(at)) {
                self.awake.rotate_left(count - 1);
                self.rest(shared, id);
                return true;
            }
            self.awake.rotate_left(count);
        }
        false
    }

    /// Lets the silent lanes rest. Examines up to `budget` of them.
    pub(super) fn sweep(&mut self, cx: &mut Context<'_>, budget: usize) {
        let is_silent = |state: &LaneState| match state.active() {
            Some(lane) if lane.machine.is_guessing() => lane.machine.is_expired(cx.now),
            _ => state.rest_at().is_some_and(|at| at <= cx.now.mono),
        };
        for _ in 0..budget.min(self.awake.len()) {
            let Some(id) = self.awake.pop_front() else {
                break;
            };
            match self.table.get(id).map(is_silent) {
                Some(true) => self.rest(cx.shared, id),
                Some(false) => self.awake.push_back(id),
                None => {}
            }
        }
        self.awake.shrink_to(2 * self.awake.len());
    }

    /// Removes all lanes. With `keeps_positions`, their ledgers stay, so that the reader can still
    /// commit while it drains its stream. A lane with blocked output has no known position, so the
    /// next run may repeat its facts.
    pub(super) fn clear(&mut self, shared: &mut Shared, keeps_positions: bool) {
        self.awake = VecDeque::new();
        for id in Vec::from_iter(self.table.iter().map(|(id, ..)| id)) {
            let is_blocked = self
                .get_mut(id)
                .is_some_and(|(_, it)| it.machine.is_ready());
            match keeps_positions && !is_blocked {
                true => self.make_idle(shared, id, Seen::SAVED),
                false => self.remove(shared, id),
            }
        }
    }

    fn remove(&mut self, shared: &mut Shared, id: LaneId) {
        self.make_idle(shared, id, Seen::SAVED);
        if let Some((key, state)) = self.table.remove(id) {
            shared.ranges -= state.all_ledgers().map(Ledger::extra_ranges).sum::<usize>();
            shared.topics.release(key.topic);
        }
    }

    /// The number of lanes, at rest or not.
    pub(super) fn len(&self) -> usize {
        self.table.len()
    }

    /// The bytes of the lanes that rest, and of the others.
    pub(super) fn memory(&self) -> [usize; 2] {
        let resting = self.table.iter().filter(|(.., lane)| lane.rests()).count();
        let share = self.table.memory() / self.len().max(1) * resting;
        let mut bytes = [share, self.table.memory() - share];
        bytes[1] += self.awake.capacity() * size_of::<LaneId>();
        for (.., lane) in self.table.iter() {
            bytes[usize::from(!lane.rests())] += lane.memory();
        }
        bytes
    }
}
