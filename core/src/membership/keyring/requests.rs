//! Tracks and limits a keyring's requests for the decryption keys that received publications name,
//! but that it does not hold.
//!
//! A publisher can invent key ids, and each would make every subscriber call the distributor, the
//! node that hands out keys. So each publisher has a quota of `PULLS_PER_PUBLISHER` requests per
//! rotation of the group's key. A request that brings a key does not count, if the keyring has room
//! for that key. Nor does a request for history. If the distributor answers that a key is unknown
//! or has expired, the slot caches that for up to `REMEMBERED`.
//!
//! The table has a fixed size, and a new request never evicts one that is pending or still counts
//! towards a quota. Without room or quota, the publication waits if a pending request may free
//! some. Otherwise the keyring reports `UnknownPeriod` without asking. A request that reaches its
//! deadline fails as `NoDistributor`.

use core::fmt;

use super::MAX_ROTATION_MS;
use crate::NodeId;
use crate::base::time::{Duration, Instant, WallMs, soonest};
use crate::code::UnopenedReason;
use crate::collections::TableKey;

/// The maximum number of one publisher's requests by id that are pending, or have failed in the
/// current rotation.
pub const PULLS_PER_PUBLISHER: usize = 3;
/// How long the keyring caches the answer that a period does not exist.
pub const REMEMBERED: Duration = Duration::from_secs(65 * 60);

/// The key period of a received publication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub(crate) id: [u8; 8],
    /// For history, the time at which the period must have been valid. Otherwise that is now.
    pub(crate) published_at: Option<WallMs>,
}

impl Wanted {
    pub(crate) const fn now(id: [u8; 8]) -> Self {
        Self {
            id,
            published_at: None,
        }
    }

    pub(super) const fn is_history(&self) -> bool {
        self.published_at.is_some()
    }

    /// Whether both times could lie in one period. A refusal says nothing about other times.
    fn is_near(&self, other: &Self) -> bool {
        match (self.published_at, other.published_at) {
            (Some(own), Some(other)) => own.since(other).unsigned_abs() <= MAX_ROTATION_MS,
            (own, other) => own == other,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Free,
    /// Awaiting an answer. `sent` is set once `poll` has returned the request.
    Pending {
        deadline: Instant,
        sent: bool,
    },
    /// Finished without adding a key. The slot still counts towards the publisher's quota.
    Done,
    /// Failed for a reason that may be temporary.
    Failed(UnopenedReason),
    /// The period does not exist. No new request is sent before `until`.
    Denied {
        reason: UnopenedReason,
        until: Instant,
    },
}

/// Storage for one key request.
#[derive(Clone, Copy)]
pub struct RequestSlot {
    wanted: Wanted,
    publisher: [u64; 2],
    /// The end of the publisher's quota window.
    counts_until: Instant,
    state: State,
}

impl RequestSlot {
    /// An empty slot.
    pub const EMPTY: Self = Self {
        wanted: Wanted::now([0; 8]),
        publisher: [0; 2],
        counts_until: Instant::ORIGIN,
        state: State::Free,
    };

    fn is_of(&self, id: &[u8; 8]) -> bool {
        self.state != State::Free && self.wanted.id == *id
    }

    #[cfg(feature = "alloc")]
    fn passing_failure(&self) -> Option<UnopenedReason> {
        match self.state {
            State::Failed(reason) if reason.is_passing() => Some(reason),
            _ => None,
        }
    }

    fn counts(&self, now: Instant) -> bool {
        self.state != State::Free && self.counts_until > now
    }

    /// Returns the slot's eviction rank, earliest first, or `None` if it must stay.
    fn eviction_rank(&self, now: Instant) -> Option<Instant> {
        match self.state {
            State::Free => Some(Instant::ORIGIN),
            State::Pending { .. } => None,
            _ if self.counts(now) => None,
            State::Done | State::Failed(_) => Some(self.counts_until),
            State::Denied { until, .. } => Some(until.max(self.counts_until)),
        }
    }
}

impl Default for RequestSlot {
    fn default() -> Self {
        Self::EMPTY
    }
}

impl fmt::Debug for RequestSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RequestSlot")
            .field("state", &self.state)
            .finish()
    }
}

/// The request status of a missing key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestStatus {
    Pending,
    Denied(UnopenedReason),
    Failed(UnopenedReason),
    Unknown,
}

/// The result of an attempt to request a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    Queued,
    /// The publisher's quota or the table is full, but a pending request may still make room.
    Postponed,
    /// The publisher's quota or the table is full.
    Refused,
}

#[derive(Debug)]
pub(super) struct KeyRequests<U> {
    slots: U,
    /// Whether `poll` may have a request to return.
    unsent: bool,
}

impl<U: AsRef<[RequestSlot]> + AsMut<[RequestSlot]>> KeyRequests<U> {
    pub(super) fn new(mut slots: U) -> Self {
        slots.as_mut().fill(RequestSlot::EMPTY);
        Self {
            slots,
            unsent: false,
        }
    }

    /// A pending request takes precedence over a denial, and a denial over a failure.
    pub(super) fn status(&self, now: Instant, wanted: &Wanted) -> RequestStatus {
        let mut status = RequestStatus::Unknown;
        let slots = self.slots.as_ref().iter();
        for slot in slots.filter(|slot| slot.is_of(&wanted.id)) {
            match slot.state {
                State::Pending { .. } => return RequestStatus::Pending,
                _ if !slot.wanted.is_near(wanted) => (),
                State::Denied { reason, until } if until > now => {
                    status = RequestStatus::Denied(reason)
                }
                State::Failed(reason) if status == RequestStatus::Unknown => {
                    status = RequestStatus::Failed(reason)
                }
                _ => (),
            }
        }
        status
    }

    /// Queues a request if there is room for it.
    pub(super) fn ask(
        &mut self,
        now: Instant,
        wanted: Wanted,
        publisher: &NodeId,
        rotation: Duration,
        timeout: Duration,
    ) -> Attempt {
        let publisher = publisher.prefix();
        let mut window = None;
        let (mut used, mut place, mut eviction_rank) = (0, None, None);
        for (at, slot) in self.slots.as_ref().iter().enumerate() {
            if slot.publisher == publisher && slot.counts(now) {
                used += 1;
                window = Some(slot.counts_until);
            }
            let room = slot.eviction_rank(now);
            if room
                .is_some_and(|room| eviction_rank.is_none_or(|eviction_rank| room < eviction_rank))
            {
                (eviction_rank, place) = (room, Some(at));
            }
        }
        let has_quota = used < PULLS_PER_PUBLISHER || wanted.is_history();
        let (Some(place), true) = (place, has_quota) else {
            let may_make_room = |slot: &RequestSlot| {
                matches!(slot.state, State::Pending { .. })
                    && (has_quota || slot.publisher == publisher)
            };
            return match self.slots.as_ref().iter().any(may_make_room) {
                true => Attempt::Postponed,
                false => Attempt::Refused,
            };
        };
        self.slots.as_mut()[place] = RequestSlot {
            wanted,
            publisher,
            counts_until: match wanted.is_history() {
                true => now,
                false => window.unwrap_or_else(|| now.saturating_add(rotation)),
            },
            state: State::Pending {
                deadline: now.saturating_add(timeout),
                sent: false,
            },
        };
        self.unsent = true;
        Attempt::Queued
    }

    /// Returns the next unsent request and its deadline.
    pub(super) fn poll(&mut self) -> Option<([u8; 8], Instant)> {
        if !self.unsent {
            return None;
        }
        let mut slots = self.slots.as_mut().iter_mut();
        let next = slots.find_map(|slot| match &mut slot.state {
            State::Pending { deadline, sent } if !*sent => {
                *sent = true;
                Some((slot.wanted.id, *deadline))
            }
            _ => None,
        });
        self.unsent = next.is_some();
        next
    }

    fn pending(&mut self, id: &[u8; 8]) -> Option<&mut State> {
        let slots = self.slots.as_mut().iter_mut();
        slots
            .filter(|slot| slot.wanted.id == *id)
            .map(|slot| &mut slot.state)
            .find(|state| matches!(state, State::Pending { .. }))
    }

    /// Returns what the pending request for `id` asks for.
    pub(super) fn requested(&self, id: &[u8; 8]) -> Option<Wanted> {
        let slots = self.slots.as_ref().iter();
        let mut pending = slots.filter(|slot| matches!(slot.state, State::Pending { .. }));
        pending.find(|slot| slot.is_of(id)).map(|slot| slot.wanted)
    }

    /// Completes a request. Unless it was `useful`, it still counts towards the quota.
    pub(super) fn complete(&mut self, id: &[u8; 8], useful: bool) {
        if let Some(state) = self.pending(id) {
            *state = if useful { State::Free } else { State::Done };
        }
    }

    /// Fails a request and caches permanent refusals. Returns `false` if none was pending.
    pub(super) fn fail(&mut self, now: Instant, id: &[u8; 8], reason: UnopenedReason) -> bool {
        let state = match reason {
            UnopenedReason::UnknownPeriod | UnopenedReason::PeriodExpired => State::Denied {
                reason,
                until: now.saturating_add(REMEMBERED),
            },
            _ => State::Failed(reason),
        };
        self.pending(id).map(|pending| *pending = state).is_some()
    }

    /// Fails overdue requests and returns their number.
    pub(super) fn expire(&mut self, now: Instant) -> u64 {
        let mut failed = 0;
        for slot in self.slots.as_mut() {
            if let State::Pending { deadline, .. } = slot.state
                && deadline <= now
            {
                slot.state = State::Failed(UnopenedReason::NoDistributor);
                failed += 1;
            }
        }
        failed
    }

    /// Clears temporary failures after a token change. They still count towards the quota.
    pub(super) fn forget_failures(&mut self) {
        for slot in self.slots.as_mut() {
            if matches!(slot.state, State::Failed(_)) {
                slot.state = State::Done;
            }
        }
    }

    /// Repeats each request whose failure may pass, in its own slot and so without further quota.
    /// Returns their number. Of two requests for one key, that for history stays, because its
    /// answer serves both.
    #[cfg(feature = "alloc")]
    pub(super) fn retry(&mut self, deadline: Instant) -> u64 {
        self.retry_kind(true, deadline) + self.retry_kind(false, deadline)
    }

    #[cfg(feature = "alloc")]
    fn retry_kind(&mut self, is_history: bool, deadline: Instant) -> u64 {
        let mut retried = 0;
        for at in 0..self.slots.as_ref().len() {
            let slot = self.slots.as_ref()[at];
            if slot.passing_failure().is_some() && slot.wanted.is_history() == is_history {
                let sent = false;
                let is_repeat = self.requested(&slot.wanted.id).is_some();
                self.slots.as_mut()[at].state = match is_repeat {
                    true => State::Free,
                    false => State::Pending { deadline, sent },
                };
                retried += u64::from(!is_repeat);
            }
        }
        self.unsent |= retried > 0;
        retried
    }

    /// Awaits the answer to a request that has been sent, until `deadline`. Returns false unless
    /// such a request is pending, or has failed for a reason that may pass.
    #[cfg(feature = "alloc")]
    pub(super) fn await_until(
        &mut self,
        id: &[u8; 8],
        is_history: bool,
        deadline: Instant,
    ) -> bool {
        let is_pending = self.requested(id).is_some();
        let is_open = |slot: &RequestSlot| match is_pending {
            true => matches!(slot.state, State::Pending { .. }),
            false => slot.passing_failure().is_some(),
        };
        let mut slots = self.slots.as_mut().iter_mut();
        let is_same = |slot: &RequestSlot| slot.is_of(id) && slot.wanted.is_history() == is_history;
        let Some(slot) = slots.find(|slot| is_same(slot) && is_open(slot)) else {
            return false;
        };
        let sent = true;
        slot.state = State::Pending { deadline, sent };
        true
    }

    /// The times of the publications for which requests for history are pending.
    #[cfg(feature = "alloc")]
    pub(super) fn pending_history(&self) -> impl Iterator<Item = WallMs> + Clone {
        let slots = self.slots.as_ref().iter();
        let pending = slots.filter(|slot| matches!(slot.state, State::Pending { .. }));
        pending.filter_map(|slot| slot.wanted.published_at)
    }

    /// A failure that may pass, and that uses up some of the publisher's quota until then.
    #[cfg(feature = "alloc")]
    pub(super) fn passing_failure_of(&self, publisher: &NodeId) -> Option<UnopenedReason> {
        let slots = self.slots.as_ref().iter();
        let mut own = slots.filter(|slot| slot.publisher == publisher.prefix());
        own.find_map(RequestSlot::passing_failure)
    }

    pub(super) fn clear(&mut self) {
        self.slots.as_mut().fill(RequestSlot::EMPTY);
    }

    /// Returns the earliest deadline of a pending request.
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let slots = self.slots.as_ref().iter();
        slots.fold(None, |due, slot| match slot.state {
            State::Pending { deadline, .. } => soonest(due, Some(deadline)),
            _ => due,
        })
    }

    /// Returns the number of pending requests.
    pub(super) fn under_way(&self) -> usize {
        let slots = self.slots.as_ref().iter();
        slots
            .filter(|slot| matches!(slot.state, State::Pending { .. }))
            .count()
    }

    pub(super) fn memory(&self) -> usize {
        size_of_val(self.slots.as_ref())
    }
}
