//! Flow control for subscriptions: decides how much credit to grant to each station.
//!
//! Credit limits the events and bytes that a station may send, so that a slow reader's backlog
//! stays at the station and does not block the link. The coordinator computes the readers' `Room`,
//! and calls `renew` for each *watched* subscription: one that uses credit or is about to report
//! `CaughtUp`. To save frames, `renew` grants only when a station gains half a window, or on the
//! `TICK` timer. It grants nothing while the readers have no room.
//!
//! A station that has used up its credit is *starved*. It may hold a missing publication, so the
//! readers suspend their gap timers as during a replay. A station that sends beyond its credit no
//! longer counts as paced, so the client stops reading its link while a pausing reader's queue is
//! full.

use super::frames::REPLAY_HEARTBEAT;
use super::{Timer, Upstream, UpstreamSubscription};
use crate::base::time::{Duration, Instant, Now};
use crate::client::types::{Load, Paced, UpstreamId};
use crate::wire::{self, CreditLimits};
use crate::{LinkId, OnFull, Subscribe, SubscriptionId};

/// The interval at which a slow reader's credit is renewed. Stations expect that once a second.
const TICK: Duration = Duration::from_millis(400);

/// What causes a renewal of credit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Renewal {
    Input,
    /// A reader has taken items. That call has no time, so the client's clock can be a tick old.
    Taken,
    /// The timer, which also grants less than half a window.
    Tick,
}

/// What the readers of a subscription can take.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Room {
    /// What each station may have outstanding now.
    pub(crate) free: Load,
    /// What it may have outstanding at most.
    pub(crate) window: Load,
}

impl Room {
    pub(super) fn limits(&self) -> CreditLimits {
        CreditLimits {
            items: self.free.items as u64,
            bytes: self.free.bytes as u64,
        }
    }

    /// Whether a station with `left` has used half of its window.
    fn is_tight(&self, left: CreditLimits) -> bool {
        left.items <= self.window.items as u64 / 2 || left.bytes <= self.window.bytes as u64 / 2
    }

    /// Whether granting the free room would add half a window to `left`.
    fn is_worth_granting(&self, left: CreditLimits) -> bool {
        let gains = |free: usize, left, window: usize| {
            (free as u64).saturating_sub(left) >= window.div_ceil(2) as u64
        };
        gains(self.free.items, left.items, self.window.items)
            || gains(self.free.bytes, left.bytes, self.window.bytes)
    }
}

#[derive(Debug, Default)]
pub(super) struct Pacing {
    /// Whether the reader paces live traffic too, and not only replays.
    pub(super) withholds_credit: bool,
    /// Whether its queue waits even at a station without credit.
    pauses: bool,
    /// Whether a station has used up its credit.
    pub(super) is_starved: bool,
    pub(super) tick: Option<Instant>,
    /// The publications that wait for the driver to check their signatures.
    unverified: Load,
}

impl Pacing {
    pub(super) fn new(request: &Subscribe) -> Self {
        Self {
            withholds_credit: request.withholds_credit(),
            pauses: request.on_full == OnFull::Pause,
            ..Self::default()
        }
    }
}

impl UpstreamSubscription {
    /// Whether the reader is owed `CaughtUp`. No credit is granted then, so that the lanes empty.
    pub(super) fn is_finishing(&self) -> bool {
        self.history.as_ref().is_some_and(|plan| plan.is_due())
    }

    /// Recomputes whether a station has used up its credit, and returns whether that has changed.
    pub(super) fn update_starved(&mut self) -> bool {
        let is_starved =
            !self.is_finishing() && self.requests.values().any(|request| request.is_starved());
        core::mem::replace(&mut self.pacing.is_starved, is_starved) != is_starved
    }
}

impl Upstream {
    /// The number of subscriptions that need [`renew`](Self::renew).
    pub(crate) fn watched(&self) -> usize {
        self.watched.len()
    }

    #[inline]
    pub(crate) fn is_watched(&self, id: UpstreamId) -> bool {
        self.watched.contains(&id)
    }

    #[inline]
    pub(crate) fn watched_for(&self, reader: SubscriptionId) -> Option<UpstreamId> {
        self.watched.first()?;
        self.by_reader.get(&reader).copied()
    }

    #[inline]
    pub(crate) fn watched_after(&self, last: Option<UpstreamId>) -> Option<UpstreamId> {
        use core::ops::Bound::{Excluded, Unbounded};
        let mut later = self
            .watched
            .range((last.map_or(Unbounded, Excluded), Unbounded));
        later.next().copied()
    }

    /// Whether the station on a link keeps to the credit of a reader.
    pub(crate) fn is_paced(&self, link: LinkId, reader: SubscriptionId) -> bool {
        let request = self.of_reader(reader).and_then(|s| s.requests.get(&link));
        request.is_some_and(|request| request.credit.is_some() && !request.is_overdrawn)
    }

    /// How far credit limits the readers. `None` if that changes nothing, as without any request.
    pub(crate) fn paced(&self, id: UpstreamId) -> Option<Paced> {
        let subscription = self.subscriptions.get(id).filter(|s| !s.pacing.pauses)?;
        let requests = subscription.requests.values();
        let paced = requests.filter(|request| request.credit.is_some()).count();
        match subscription.requests.len() {
            0 => None,
            all if all == paced => Some(Paced::Fully),
            _ if paced > 0 || subscription.is_finishing() => Some(Paced::Partly),
            _ => Some(Paced::No),
        }
    }

    pub(crate) fn unverified(&self, id: UpstreamId) -> Load {
        let subscription = self.subscriptions.get(id);
        subscription
            .map(|s| s.pacing.unverified)
            .unwrap_or_default()
    }

    pub(crate) fn add_unverified(&mut self, id: UpstreamId, load: Load) {
        if let Some(subscription) = self.subscriptions.get_mut(id) {
            subscription.pacing.unverified += load;
        }
    }

    pub(crate) fn remove_unverified(&mut self, id: UpstreamId, load: Load) {
        if let Some(subscription) = self.subscriptions.get_mut(id) {
            subscription.pacing.unverified -= load;
        }
    }

    /// Passes new credit for each station to `send`.
    pub(crate) fn renew(
        &mut self,
        now: Now,
        id: UpstreamId,
        room: Room,
        cause: Renewal,
        mut send: impl FnMut(LinkId, wire::Credit),
    ) {
        let Some(subscription) = self.subscriptions.get_mut(id) else {
            return;
        };
        let is_finishing = subscription.is_finishing();
        // Facts after `until` take no room, so credit would bring the whole rest of the log.
        let plan = subscription.history.as_ref();
        let is_over = subscription.until.is_some() && plan.is_some_and(|plan| !plan.is_reading());
        let (mut is_watched, mut needs_tick) = (is_finishing, is_finishing);
        for (link, request) in &mut subscription.requests {
            let Some(credit) = &mut request.credit else {
                continue;
            };
            is_watched = true;
            if request.pending.is_some() || is_finishing || is_over {
                continue;
            }
            let has_room = room.free.items > 0 && room.free.bytes > 0;
            let is_due =
                has_room && (cause == Renewal::Tick || room.is_worth_granting(credit.left()));
            if is_due && credit.grant(room.limits()) {
                let (id, limits) = (request.id, credit.limits());
                send(*link, wire::Credit { id, limits });
            }
            needs_tick |= room.is_tight(credit.left());
        }
        if needs_tick {
            let at = Some(now.mono.saturating_add(TICK));
            self.timers
                .advance(Timer::Tick(id), &mut subscription.pacing.tick, at);
        }
        if !is_watched {
            self.watched.remove(&id);
        }
        // After `Taken`, the client's clock may be old, so the gap timers would resume in the past.
        // The next input or tick resumes them instead.
        if cause == Renewal::Taken && subscription.pacing.is_starved {
            return;
        }
        let elapsed = now.mono.saturating_since(subscription.replay_announced_at);
        if subscription.update_starved()
            || subscription.pacing.is_starved && elapsed >= REPLAY_HEARTBEAT
        {
            self.announce_replay(now, id);
        }
    }
}
