//! The table in which a member's keyring holds the encryption keys of one group of topics, in up to
//! 65,535 slots. The group's key changes regularly, so there is one key for each *period* of time.
//!
//! A key encrypts until `publish_until`, and decrypts until `accept_until` plus the allowed clock
//! skew. Both ends are also fixed on the monotonic clock when the key arrives, so setting the wall
//! clock back does not prolong a key. An expired key is wiped, but its id stays until the slot is
//! needed, so that a lookup can answer "expired" without a request. A key that has already expired
//! when it arrives is *recalled*: it decrypts only history, for `RECALLED_FOR`.
//!
//! Keys never move, so they leave no copies in memory. `merge` does not replace a held key with a
//! different one of the same id. If all slots have live keys, it drops the key that expires first,
//! which may be the new one. The keyring counts both cases.

use core::fmt;

use super::KeyPeriod;
use crate::base::time::{Duration, Instant, Now, WallMs};
use crate::crypto::PeriodKey;
use crate::wire::SKEW_MS;

/// How long the key of a period that has ended stays available to history.
const RECALLED_FOR: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Free,
    Held,
    /// The period has ended, and its key only decrypts history.
    Recalled,
    /// The key is wiped, and only its id remains.
    Expired,
}

/// Storage for one key period.
pub struct PeriodSlot {
    key: PeriodKey,
    issued_at: WallMs,
    publish_until: WallMs,
    accept_until: WallMs,
    /// The monotonic deadline for encrypting with this key.
    seals_end: Instant,
    /// The monotonic deadline for decrypting with this key.
    ends: Instant,
    state: State,
    /// Whether the distributor's last answer about the current period had this one.
    is_preferred: bool,
}

impl PeriodSlot {
    /// An empty slot.
    pub const EMPTY: Self = Self {
        key: PeriodKey::EMPTY,
        issued_at: WallMs::new(0),
        publish_until: WallMs::new(0),
        accept_until: WallMs::new(0),
        seals_end: Instant::ORIGIN,
        ends: Instant::ORIGIN,
        state: State::Free,
        is_preferred: false,
    };

    /// The last wall time at which the key decrypts.
    fn last_wall(&self) -> WallMs {
        self.accept_until.saturating_add(SKEW_MS)
    }

    /// Of several periods, the one with the greatest rank counts as the newest.
    fn rank(&self) -> (bool, WallMs) {
        (self.is_preferred, self.issued_at)
    }

    fn has_key(&self) -> bool {
        matches!(self.state, State::Held | State::Recalled)
    }

    fn is_over(&self, now: Now) -> bool {
        match self.state {
            State::Held => now.wall > self.last_wall() || now.mono >= self.ends,
            State::Recalled => now.mono >= self.ends,
            State::Free | State::Expired => false,
        }
    }

    fn seals(&self, now: Now) -> bool {
        self.state == State::Held
            && self.issued_at <= now.wall
            && now.wall < self.publish_until
            && now.mono < self.seals_end
    }
}

impl Default for PeriodSlot {
    fn default() -> Self {
        Self::EMPTY
    }
}

impl fmt::Debug for PeriodSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeriodSlot")
            .field("key", &self.key)
            .field("state", &self.state)
            .finish_non_exhaustive()
    }
}

/// The result of a lookup by id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PeriodStatus {
    Held(u16),
    Expired,
    Unknown,
}

#[derive(Debug)]
pub(super) struct Periods<P> {
    slots: P,
    /// Slots from this index on have never been used.
    slots_used: usize,
    held: usize,
}

/// Converts a wall time to monotonic time. A past time becomes `now`.
fn mono_at(now: Now, wall: WallMs) -> Instant {
    let millis = u64::try_from(wall.since(now.wall)).unwrap_or(0);
    now.mono.saturating_add_millis(millis)
}

impl<P: AsRef<[PeriodSlot]> + AsMut<[PeriodSlot]>> Periods<P> {
    pub(super) fn new(mut slots: P) -> Self {
        slots.as_mut().fill_with(PeriodSlot::default);
        Self {
            slots,
            slots_used: 0,
            held: 0,
        }
    }

    fn used(&self) -> &[PeriodSlot] {
        self.slots
            .as_ref()
            .get(..self.slots_used)
            .unwrap_or_default()
    }

    /// Only history sees a recalled key, and may request an expired one again.
    pub(super) fn find(&self, id: &[u8; 8], is_history: bool) -> PeriodStatus {
        let found = self.used().iter().enumerate();
        let found = found
            .filter(|(_, slot)| slot.key.id() == id)
            .find(|(_, slot)| slot.state != State::Free);
        match found {
            Some((at, _)) if self.opens(at as u16, is_history) => PeriodStatus::Held(at as u16),
            Some(_) if !is_history => PeriodStatus::Expired,
            _ => PeriodStatus::Unknown,
        }
    }

    #[inline]
    pub(super) fn opens(&self, at: u16, is_history: bool) -> bool {
        let state = self.slots.as_ref()[usize::from(at)].state;
        state == State::Held || is_history && state == State::Recalled
    }

    #[inline]
    pub(super) fn key(&self, at: u16) -> &PeriodKey {
        &self.slots.as_ref()[usize::from(at)].key
    }

    /// Returns the newest period that may be used for encryption now.
    pub(super) fn sealing(&self, now: Now) -> Option<u16> {
        let found = self.used().iter().enumerate();
        let found = found.filter(|(_, slot)| slot.seals(now));
        found
            .max_by_key(|(_, slot)| slot.rank())
            .map(|(at, _)| at as u16)
    }

    /// Returns the start and end of the newest period held.
    pub(super) fn newest(&self) -> Option<(WallMs, WallMs)> {
        let held = self.used().iter().filter(|slot| slot.state == State::Held);
        let newest = held.max_by_key(|slot| slot.rank())?;
        Some((newest.issued_at, newest.publish_until))
    }

    /// Ranks these periods above all others.
    #[cfg(feature = "alloc")]
    pub(super) fn prefer(&mut self, periods: &[KeyPeriod]) {
        for slot in self.slots.as_mut().iter_mut().take(self.slots_used) {
            slot.is_preferred = periods.iter().any(|one| one.key.id() == slot.key.id());
        }
    }

    /// Inserts a period unless it is already held. A full table evicts a recalled period, or else
    /// the one that expires first.
    pub(super) fn merge(&mut self, now: Now, period: &KeyPeriod) -> MergeResult {
        let mut here = self.used().iter();
        let here =
            here.position(|slot| slot.state != State::Free && slot.key.id() == period.key.id());
        let at = match here {
            Some(at) if self.used()[at].state == State::Held => {
                let here = &self.used()[at];
                let same = here.key.is_same(&period.key)
                    && here.issued_at == period.issued_at
                    && here.publish_until == period.publish_until;
                return match same {
                    true => MergeResult::Known,
                    false => MergeResult::Contradicts,
                };
            }
            // The period is recalled, or a wall clock jump expired it early. Reuse its slot.
            Some(at) => Some(at),
            None => self.place(period.accept_until),
        };
        let Some(at) = at else {
            return MergeResult::Full;
        };
        let slot = &mut self.slots.as_mut()[at];
        let wiped = slot.has_key().then_some(*slot.key.id());
        let was_live = slot.state == State::Held;
        slot.key.set(&period.key);
        slot.issued_at = period.issued_at;
        slot.publish_until = period.publish_until;
        slot.accept_until = period.accept_until;
        slot.seals_end = mono_at(now, period.publish_until);
        slot.ends = mono_at(now, period.accept_until.saturating_add(SKEW_MS + 1));
        (slot.state, slot.is_preferred) = (State::Held, false);
        if now.wall > slot.last_wall() {
            (slot.state, slot.ends) = (State::Recalled, now.mono.saturating_add(RECALLED_FOR));
        }
        self.held += usize::from(wiped.is_none());
        MergeResult::New { wiped, was_live }
    }

    fn place(&mut self, accept_until: WallMs) -> Option<usize> {
        let used = self.used().iter().enumerate();
        if let Some((at, _)) = used.clone().find(|(_, slot)| slot.state == State::Free) {
            return Some(at);
        }
        if self.slots_used < self.capacity() {
            self.slots_used += 1;
            return Some(self.slots_used - 1);
        }
        let key = |slot: &PeriodSlot| match slot.state {
            State::Recalled => (1, slot.ends.as_micros()),
            State::Held => (2, slot.accept_until.as_millis()),
            State::Free | State::Expired => (0, slot.accept_until.as_millis()),
        };
        let (at, first) = used.min_by_key(|(_, slot)| key(slot))?;
        let room = first.state != State::Held || first.accept_until < accept_until;
        room.then_some(at)
    }

    /// Wipes one expired key and returns its id. Call until it returns `None`.
    pub(super) fn expire_one(&mut self, now: Now) -> Option<[u8; 8]> {
        let slots_used = self.slots_used;
        let mut slots = self.slots.as_mut().iter_mut().take(slots_used);
        let slot = slots.find(|slot| slot.is_over(now))?;
        slot.key.wipe();
        slot.state = State::Expired;
        self.held -= 1;
        Some(*slot.key.id())
    }

    /// Returns the earliest expiry on each clock.
    pub(super) fn ends(&self) -> (Option<Instant>, Option<WallMs>) {
        let keys = self.used().iter().filter(|slot| slot.has_key());
        let held = keys.clone().filter(|slot| slot.state == State::Held);
        (
            keys.map(|slot| slot.ends).min(),
            held.map(PeriodSlot::last_wall).min(),
        )
    }

    /// Wipes all keys.
    pub(super) fn clear(&mut self) {
        self.slots.as_mut().fill_with(PeriodSlot::default);
        (self.slots_used, self.held) = (0, 0);
    }

    pub(super) fn len(&self) -> usize {
        self.held
    }

    pub(super) fn capacity(&self) -> usize {
        self.slots.as_ref().len().min(usize::from(u16::MAX))
    }

    pub(super) fn memory(&self) -> usize {
        size_of_val(self.slots.as_ref())
    }
}

/// The result of inserting a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MergeResult {
    /// The period was already held.
    Known,
    /// The id is held with a different key or end. The held period stays.
    Contradicts,
    /// The period was stored. `wiped` is the id of the key that it replaced.
    New {
        wiped: Option<[u8; 8]>,
        was_live: bool,
    },
    /// The table is full of periods that expire later.
    Full,
}

#[cfg(test)]
impl<P: AsRef<[PeriodSlot]> + AsMut<[PeriodSlot]>> Periods<P> {
    /// Returns whether every slot without a live key is zeroed.
    pub(super) fn is_wiped(&self) -> bool {
        let slots = self.slots.as_ref().iter();
        let mut rest = slots.filter(|slot| !slot.has_key());
        rest.all(|slot| slot.key.is_wiped())
    }
}
