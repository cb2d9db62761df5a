//! The lanes of one subscription, one per publisher and topic.
//!
//! A lane is *active* while it holds facts or tracks a gap, and *compact* otherwise. After ten
//! silent minutes it becomes *idle* and keeps only enough to prevent a second delivery. An idle
//! lane is forgotten when its publications have expired.
//!
//! History brings the publishers of days within seconds. The lanes of such a subscription therefore
//! also give way at the limits, oldest first, and their publications expire by its floor.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem;

use super::active_lane::ActiveLane;
use super::checkpoint::{Checkpoints, LanePositions};
use super::holes::Holes;
use super::lane_map::LaneMap;
use super::shared::{Context, Shared, Timer};
use super::topics::Topics;
use super::types::{Fact, LaneId, LaneKey, LaneRef, Load};
use crate::inbound::lane::{CompactLane, Coverage, IdleLane, LaneConfig, Mode};
use crate::request::Subscribe;
use crate::time::{Duration, Instant, Now, WallMs};
use crate::wire::SKEW_MS;
use crate::{NodeId, SubscriptionId};

/// The number of lanes among which the oldest one gives way.
const CANDIDATES: usize = 16;

#[derive(Debug)]
enum LaneState {
    Compact(CompactLane),
    Active(Box<ActiveLane>),
}

impl LaneState {
    /// When the lane may become idle. `None` while it has anything pending.
    fn rest_at(&self) -> Option<Instant> {
        match self {
            Self::Compact(lane) => Some(lane.rest_at()),
            Self::Active(lane) => lane.machine.rest_at(),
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
    /// When a station first accepted the subscription.
    accepted_at: Option<WallMs>,
}

impl Settings {
    fn new_lane(&self, cx: &mut Context<'_>, key: &LaneKey, forgotten: bool) -> Box<ActiveLane> {
        let config = LaneConfig {
            mode: self.mode,
            accepted_wall: self.accepted_at.unwrap_or(cx.now.wall),
            sparse: self.sparse.contains(&key.publisher),
            forgotten,
            order_timeout: cx.shared.order_timeout,
            order_max_buffer: cx.shared.limits.order_max_buffer,
        };
        let mut lane = ActiveLane::new(cx.shared.spare.take(), config);
        lane.machine.raise_capacity(self.burst);
        lane
    }
}

#[derive(Debug)]
pub(super) struct Lanes {
    subscription: SubscriptionId,
    settings: Settings,
    live: LaneMap<LaneState>,
    idle: LaneMap<IdleLane>,
    /// When a lane was last forgotten.
    forgotten_at: Option<WallMs>,
    /// The greatest epoch of any forgotten lane.
    forgotten_epoch: u64,
    /// The size of the facts in all lanes.
    bytes: usize,
    /// The facts that could leave their lanes.
    waiting: Load,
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
                accepted_at: None,
            },
            live: LaneMap::new(shared.limits.lanes, &mut shared.rng),
            idle: LaneMap::new(shared.limits.resting_lanes, &mut shared.rng),
            forgotten_at: None,
            forgotten_epoch: 0,
            bytes: 0,
            waiting: Load::default(),
        }
    }

    pub(super) fn handle_accepted(&mut self, now: Now) {
        self.settings.accepted_at.get_or_insert(now.wall);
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

    pub(super) fn contains(&self, key: &LaneKey) -> bool {
        self.live.find(key).is_some() || self.idle.find(key).is_some()
    }

    pub(super) fn holds_facts(&self) -> bool {
        self.bytes > 0
    }

    pub(super) fn waiting(&self) -> Load {
        self.waiting
    }

    pub(super) fn reads_history(&self) -> bool {
        self.settings.reads_history
    }

    /// The time by which idle lanes expire.
    fn expiry_clock(&self, cx: &Context<'_>) -> Now {
        let floor = self
            .reads_history()
            .then(|| cx.host.floor(self.subscription));
        let wall = floor
            .flatten()
            .map_or(cx.now.wall, |floor| floor.min(cx.now.wall));
        Now::new(cx.now.mono, wall)
    }

    /// Whether the lane has moved past this number.
    pub(super) fn covers(&self, key: &LaneKey, epoch: u64, seq: u64) -> bool {
        match self.live.find(key) {
            Some((_, LaneState::Compact(lane))) => lane.covers(epoch, seq),
            Some((_, LaneState::Active(lane))) => lane.machine.covers(epoch, seq),
            None => matches!(self.idle.find(key), Some((_, lane)) if lane.covers(epoch, seq)),
        }
    }

    /// Whether the lane has delivered this number or reported it as missing.
    pub(super) fn is_reported(&self, key: &LaneKey, epoch: u64, seq: u64) -> bool {
        match self.live.find(key) {
            Some((_, LaneState::Compact(lane))) => lane.is_accounted_for(epoch, seq),
            Some((_, LaneState::Active(lane))) => lane.machine.is_accounted_for(epoch, seq),
            None => {
                matches!(self.idle.find(key), Some((_, lane)) if lane.is_accounted_for(epoch, seq))
            }
        }
    }

    pub(super) fn is_latest_only(&self) -> bool {
        self.settings.mode == Mode::LatestOnly
    }

    /// How far each lane has advanced in each of its epochs. History leaves its holes open, because
    /// a peer's backlog can fill them after a restart.
    fn coverage(&self) -> impl Iterator<Item = (&LaneKey, Coverage)> {
        let has_holes = self.reads_history();
        let live = self.live.iter().map(move |(_, key, state)| match state {
            LaneState::Compact(lane) => (key, [Some(lane.coverage()), None]),
            LaneState::Active(lane) if has_holes => (key, lane.machine.coverage_with_holes()),
            LaneState::Active(lane) => (key, lane.machine.coverage()),
        });
        let idle = self.idle.iter().map(move |(_, key, lane)| match has_holes {
            true => (key, lane.coverage_with_holes()),
            false => (key, lane.coverage()),
        });
        live.chain(idle)
            .flat_map(|(key, epochs)| epochs.into_iter().flatten().map(move |epoch| (key, epoch)))
    }

    /// The positions of all lanes, including those that carry over from an earlier run.
    pub(super) fn positions<'a>(
        &self,
        checkpoints: &'a Checkpoints,
        holes: Option<&Holes>,
        topics: &'a Topics,
    ) -> LanePositions<'a> {
        let mut positions = checkpoints.saved_positions();
        for (key, covered) in self.coverage() {
            let sequence = (key.publisher, topics.name(key.topic), covered.epoch);
            let open = holes.and_then(|holes| holes.of(sequence));
            let mut open = open.cloned().unwrap_or_default();
            for (first, last) in covered.unreported.as_slice() {
                open.insert(*first, *last);
            }
            positions.add(sequence, covered.edge, open.as_slice());
        }
        positions
    }

    pub(super) fn active(&self) -> impl Iterator<Item = (LaneId, &ActiveLane)> {
        self.live.iter().filter_map(|(id, _, state)| match state {
            LaneState::Active(lane) => Some((id, &**lane)),
            LaneState::Compact(_) => None,
        })
    }

    pub(super) fn active_ids(&self) -> Vec<LaneId> {
        self.active().map(|(id, _)| id).collect()
    }

    /// Returns a lane if it is active.
    pub(super) fn get_mut(&mut self, id: LaneId) -> Option<(&LaneKey, &mut ActiveLane)> {
        match self.live.get_mut(id)? {
            (key, LaneState::Active(lane)) => Some((key, lane)),
            (_, LaneState::Compact(_)) => None,
        }
    }

    /// Moves a compact lane past the next fact of its sequence, and returns whether it did. The
    /// caller then delivers the fact.
    pub(super) fn advance(&mut self, now: Now, id: LaneId, fact: &Fact) -> bool {
        if let Some((_, LaneState::Compact(lane))) = self.live.get_mut(id)
            && let Some(next) = lane.after_next(now.mono, &fact.offer)
        {
            *lane = next;
            return true;
        }
        false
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
    pub(super) fn open(
        &mut self,
        cx: &mut Context<'_>,
        fact: &Fact,
        checkpoints: Option<&mut Checkpoints>,
    ) -> Option<LaneId> {
        let key = &fact.key;
        if let Some(id) = self.find(key) {
            return Some(id);
        }
        if cx.shared.lanes >= cx.shared.limits.lanes || !self.live.has_room() {
            return None;
        }
        // A forgotten lane was silent for ten minutes, and a publisher's clock is at most five
        // minutes ahead. The lane cannot have seen an epoch from its last five minutes.
        let began = WallMs::new(fact.offer.epoch / 1000 + SKEW_MS);
        let forgotten = match self.reads_history() {
            true => self.forgotten_at.is_some() && fact.offer.epoch <= self.forgotten_epoch,
            false => self.forgotten_at.is_some_and(|at| began <= at),
        };
        // An idle record is the lane's own history, so nothing of this lane is forgotten.
        let forgotten = forgotten && !(self.reads_history() && self.idle.find(key).is_some());
        let mut lane = self.settings.new_lane(cx, key, forgotten);
        cx.shared.topics.retain(key.topic);
        if let Some((id, &idle)) = self.idle.find(key) {
            let mut clock = self.expiry_clock(cx);
            if self.reads_history() {
                // The floor may have passed this fact while it waited for a check or a lookup.
                clock.wall = clock.wall.min(fact.offer.until);
            }
            lane.machine.wake(clock, idle);
            self.remove_idle(cx, id);
        } else if let Some(checkpoints) = checkpoints {
            for saved in checkpoints.take_saved(&key.publisher, fact.delivery.topic()) {
                let resumed = lane.machine.resume(saved.epoch, saved.seq, &saved.untold);
                debug_assert!(resumed, "a new lane has room for two epochs");
            }
        }
        cx.shared.lanes += 1;
        Some(self.live.insert(*key, LaneState::Active(lane)))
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
        let before = mem::replace(&mut lane.charged, lane.bytes);
        self.bytes = self.bytes + lane.bytes - before;
        let ready = lane.ready();
        self.waiting += ready;
        self.waiting -= mem::replace(&mut lane.waiting, ready);
        cx.shared
            .bytes
            .resize(Some(key.publisher), before, lane.bytes);
        if let Some(compact) = lane.machine.compact() {
            // A compact lane needs no timer, because the sweep retires it.
            cx.shared.timers.set(timer, &mut lane.timer, None);
            if let LaneState::Active(lane) = mem::replace(state, LaneState::Compact(compact)) {
                cx.shared.spare.get_or_insert(lane);
            }
            return;
        }
        // A lane that was blocked for long is overdue, but `poll_item` must not make a timer due.
        let soon = cx.now.mono.saturating_add(Duration::from_micros(1));
        let retire_at = || lane.machine.rest_at().map(|at| at.max(soon));
        let deadline = lane.machine.poll_timeout().or_else(retire_at);
        // The timer may fire early. Otherwise every fact would have to move it.
        cx.shared.timers.advance(timer, &mut lane.timer, deadline);
    }

    /// Makes a lane idle if it has been silent for long enough. At `ClientLimits::resting_lanes`
    /// the lane is forgotten instead, and the reader gets `Resynced` if the publisher returns.
    pub(super) fn retire(&mut self, cx: &mut Context<'_>, id: LaneId) {
        let floor = self.reads_history().then(|| self.expiry_clock(cx).wall);
        let Some(idle) = self.activate(cx, id).and_then(|lane| match floor {
            Some(floor) => lane.machine.rest_above(cx.now, floor),
            None => lane.machine.rest(cx.now),
        }) else {
            return self.store(cx, id);
        };
        self.replace_with_idle(cx, id, idle);
    }

    /// Makes an old lane idle that holds nothing, and returns whether there was one.
    pub(super) fn retire_oldest(&mut self, cx: &mut Context<'_>) -> bool {
        let oldest = self.live.scan_oldest(CANDIDATES, LaneState::rest_at);
        let oldest = oldest.or_else(|| self.live.scan_oldest(usize::MAX, LaneState::rest_at));
        let now = cx.now;
        let idle =
            oldest.and_then(|id| Some((id, self.activate(cx, id)?.machine.rest_early(now)?)));
        idle.map(|(id, idle)| self.replace_with_idle(cx, id, idle))
            .is_some()
    }

    fn replace_with_idle(&mut self, cx: &mut Context<'_>, id: LaneId, idle: IdleLane) {
        let has_room = |cx: &Context<'_>| cx.shared.idle_lanes < cx.shared.limits.resting_lanes;
        if self.reads_history()
            && !has_room(cx)
            && let Some(oldest) = self.idle.scan_oldest(CANDIDATES, |lane| Some(lane.until()))
        {
            self.forget_idle(cx, oldest);
        }
        if let Some((&key, _)) = self.live.get_mut(id)
            && has_room(cx)
            && self.idle.has_room()
        {
            cx.shared.topics.retain(key.topic);
            cx.shared.idle_lanes += 1;
            self.idle.insert(key, idle);
        } else {
            self.record_forgotten(cx.now, &idle);
        }
        self.remove(cx, id);
    }

    fn forget_idle(&mut self, cx: &mut Context<'_>, id: LaneId) {
        if let Some(lane) = self.remove_idle(cx, id) {
            self.record_forgotten(cx.now, &lane);
        }
    }

    fn record_forgotten(&mut self, now: Now, lane: &IdleLane) {
        self.forgotten_at = Some(now.wall);
        for (epoch, _) in lane.edges().into_iter().flatten() {
            self.forgotten_epoch = self.forgotten_epoch.max(epoch);
        }
    }

    /// Retires silent compact lanes and forgets expired idle ones.
    pub(super) fn sweep(&mut self, cx: &mut Context<'_>, budget: usize) {
        let now = cx.now;
        let silent = |state: &_| matches!(state, LaneState::Compact(l) if l.rest_at() <= now.mono);
        for id in self.live.scan(budget, silent) {
            self.retire(cx, id);
        }
        let clock = self.expiry_clock(cx);
        for id in self.idle.scan(budget, |lane| lane.is_expired(clock)) {
            self.forget_idle(cx, id);
        }
    }

    pub(super) fn clear(&mut self, cx: &mut Context<'_>) {
        for id in self.live.scan(usize::MAX, |_| true) {
            self.remove(cx, id);
        }
        for id in self.idle.scan(usize::MAX, |_| true) {
            self.remove_idle(cx, id);
        }
    }

    pub(super) fn remove(&mut self, cx: &mut Context<'_>, id: LaneId) {
        let timer = Timer::Lane(self.reference(id));
        let Some((key, state)) = self.live.remove(id) else {
            return;
        };
        if let LaneState::Active(mut lane) = state {
            self.bytes -= lane.charged;
            self.waiting -= lane.waiting;
            cx.shared.bytes.resize(Some(key.publisher), lane.charged, 0);
            cx.shared.timers.set(timer, &mut lane.timer, None);
        }
        cx.shared.lanes -= 1;
        cx.shared.topics.release(key.topic);
    }

    fn remove_idle(&mut self, cx: &mut Context<'_>, id: LaneId) -> Option<IdleLane> {
        let (key, lane) = self.idle.remove(id)?;
        cx.shared.idle_lanes -= 1;
        cx.shared.topics.release(key.topic);
        Some(lane)
    }

    pub(super) fn memory(&self) -> usize {
        self.live.memory() + self.active().map(|(_, lane)| lane.memory()).sum::<usize>()
    }

    pub(super) fn idle_memory(&self) -> usize {
        self.idle.memory()
    }
}
