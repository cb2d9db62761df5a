//! Caches the *verdicts* on whether a subscriber accepts (admits) each publisher, so that not every
//! message needs a membership lookup. It also tracks the lookups in progress.
//!
//! The caller chooses the key, performs the lookups and stores the messages (*facts*) that wait for
//! them.
//!
//! A verdict expires as soon as the monotonic clock or the wall clock says so. Use never extends
//! it, and setting the wall clock back does not revive an admission that was seen to expire. An
//! admitted publisher stays *known* for another `cache_ttl_ms`, which lets it use the reserved half
//! of a [`LookupRateLimit`]. A full cache evicts only expired admissions, oldest first.
//!
//! A reader that withholds credit (uses flow control) must not wait for an admission to expire. Its
//! lookups may therefore borrow the room of the refusals. An admission without room is used but not
//! cached.
//!
//! Each key has at most one lookup at a time, which all facts under that key share. If that lookup
//! fails or times out, or a limit prevents it, the caller gets a [`SourceDrop`] to report as a
//! loss. Such a failure is never cached as a refusal, so the next fact can try again.

mod entry;
mod limits;
mod rate_limit;
mod slots;
mod types;

use self::entry::{Entry, Expiry, PendingLookup, Verdict};
pub use self::limits::{SourceLimits, SourceLimitsFault};
pub use self::rate_limit::{LinkShare, LookupRateLimit};
pub use self::slots::VerdictSlot;
use self::slots::{List, Slots};
pub use self::types::{Decision, Lookup, LookupId, LookupResult, SourceAnswer, SourceDrop};
use crate::base::rng::Rng;
use crate::base::time::{Instant, Now, WallMs};
use crate::code::SourceRefusal;
use crate::collections::growth::Growth;
use crate::collections::key::TableKey;

/// The number of oldest verdicts that are searched for an expired one to evict.
const EVICTION_CANDIDATES: usize = 64;

/// How a new lookup gets its slot.
struct Placement {
    /// The publisher was admitted recently.
    known: bool,
    /// The lookup reuses the slot of the publisher's expired admission.
    reuses_slot: bool,
    /// The slot to evict first.
    evict: Option<u32>,
}

/// Verdicts on publishers, by key. See the [module documentation](self).
///
/// ```
/// use tidings::inbound::verdicts::{
///     Decision, LookupRateLimit, LookupResult, SourceAnswer, SourceLimits, VerdictCache,
///     VerdictSlot,
/// };
/// use tidings::{Instant, NodeId, Now, Seed, WallMs};
///
/// let limits = SourceLimits::default();
/// let slots = [VerdictSlot::<NodeId>::EMPTY; 10];
/// let mut sources = VerdictCache::new(slots, limits, &mut Seed::new([7; 32]).fork("sources"))?;
/// let mut window = LookupRateLimit::new([None; 2]);
/// let at = |ms| Now::new(Instant::from_millis(ms), WallMs::new(1_000_000 + ms));
/// let publisher = NodeId::new([1; 32]);
/// let budget = |known| window.take(at(0).mono, &limits, known, "link");
/// let Decision::Ask(lookup) = sources.judge(at(0), &publisher, budget) else {
///     panic!("an unknown publisher needs a lookup");
/// };
/// let answer = SourceAnswer::Admit { until: WallMs::new(1_060_000) };
/// assert_eq!(sources.answer(at(20), lookup.id, answer), Some(LookupResult::Admit));
/// assert_eq!(sources.judge(at(21), &publisher, |_| false), Decision::Admit(None));
/// # Ok::<(), tidings::inbound::verdicts::SourceLimitsFault>(())
/// ```
#[derive(Debug)]
pub struct VerdictCache<K, S> {
    slots: Slots<K, S>,
    limits: SourceLimits,
    /// The maximum number of refusals. The other slots are for admissions and lookups.
    max_refusals: usize,
    /// Current and expired admissions, oldest first.
    verdicts: List,
    refusals: List,
    /// Pending lookups. All have the same timeout, so the oldest is due first.
    pending: List,
    /// The number of further pending lookups, which have no deadline.
    untimed: u32,
    /// A wrapping count of lookups, which tells a late answer from one for the slot's next lookup.
    turn: u32,
    held: usize,
}

#[cfg(feature = "alloc")]
impl<K: TableKey + Copy> VerdictCache<K, alloc::vec::Vec<VerdictSlot<K>>> {
    /// Creates a cache whose storage grows and shrinks as needed.
    ///
    /// # Errors
    /// The first invalid setting in `limits`.
    pub fn growing(limits: SourceLimits, rng: &mut Rng) -> Result<Self, SourceLimitsFault> {
        limits.check()?;
        Ok(Self::heap(limits, rng))
    }

    /// Like `growing`, for limits that are already validated.
    pub(crate) fn heap(limits: SourceLimits, rng: &mut Rng) -> Self {
        let growth = Growth::heap(limits.slots());
        let slots = Slots::new(alloc::vec::Vec::new(), growth, rng);
        Self::build(slots, limits)
    }
}

impl<K: TableKey + Copy, S: AsRef<[VerdictSlot<K>]> + AsMut<[VerdictSlot<K>]>> VerdictCache<K, S> {
    /// Creates a cache on the caller's slots and clears them.
    ///
    /// The cache uses up to [`SourceLimits::slots`] of them. If there are fewer, a fifth is for
    /// refusals.
    ///
    /// # Errors
    /// The first invalid setting in `limits`.
    pub fn new(slots: S, limits: SourceLimits, rng: &mut Rng) -> Result<Self, SourceLimitsFault> {
        limits.check()?;
        let growth = Growth::fixed(slots.as_ref().len().min(limits.slots()));
        Ok(Self::build(Slots::new(slots, growth, rng), limits))
    }

    fn build(slots: Slots<K, S>, limits: SourceLimits) -> Self {
        let max_refusals = match slots.capacity() {
            all if all == limits.slots() => limits.refusals(),
            few => few / 5,
        };
        Self {
            slots,
            limits,
            max_refusals,
            verdicts: List::new(0),
            refusals: List::new(0),
            pending: List::new(1),
            untimed: 0,
            turn: 0,
            held: 0,
        }
    }

    /// The cache's limits.
    pub fn limits(&self) -> &SourceLimits {
        &self.limits
    }

    /// Decides what to do with a fact from this publisher.
    ///
    /// `budget(known)` returns whether a lookup may start. It is called at most once, after all
    /// other checks. A waiting fact is counted until its lookup ends or the caller calls
    /// [`leave`](Self::leave).
    ///
    /// If a timeout is due, call `handle_timeout` first. Otherwise the fact may wait for a lookup
    /// that can no longer be answered.
    #[inline]
    pub fn judge(&mut self, now: Now, key: &K, budget: impl FnOnce(bool) -> bool) -> Decision {
        self.judge_with(now, key, false, budget)
    }

    /// Like `judge`. With `may_borrow`, a lookup can start although the admissions fill their room.
    #[inline]
    pub(crate) fn judge_with(
        &mut self,
        now: Now,
        key: &K,
        may_borrow: bool,
        budget: impl FnOnce(bool) -> bool,
    ) -> Decision {
        let Some(at) = self.slots.find(key) else {
            return self.try_lookup(now, key, None, may_borrow, budget);
        };
        match self.slots[at].entry.verdict {
            Verdict::Admitted(end) if !end.is_expired(now) => {
                let margin = self.limits.refresh_margin_ms;
                if margin == 0 || !end.is_within(now, margin) {
                    return Decision::Admit(None);
                }
                self.refresh(now, at, budget)
            }
            Verdict::Refused(end, reason) if !end.is_expired(now) => Decision::Refuse(reason),
            _ => self.wait(now, at, key, may_borrow, budget),
        }
    }

    /// The cached, unexpired verdict on this publisher.
    pub fn verdict(&self, now: Now, key: &K) -> Option<Result<(), SourceRefusal>> {
        match self.slots[self.slots.find(key)?].entry.verdict {
            Verdict::Admitted(end) if !end.is_expired(now) => Some(Ok(())),
            Verdict::Refused(end, reason) if !end.is_expired(now) => Some(Err(reason)),
            _ => None,
        }
    }

    /// Returns the decision if [`judge`](Self::judge) would refuse or drop a fact now. The caller
    /// can then skip verification.
    ///
    /// `budget(known)` returns whether a lookup could start. This call starts none. Its only effect
    /// is to record that an admission has expired.
    pub fn stops(
        &mut self,
        now: Now,
        key: &K,
        budget: impl FnOnce(bool) -> bool,
    ) -> Option<Decision> {
        let at = self.slots.find(key);
        let entry = at.map(|at| &mut self.slots[at].entry);
        let mut new = Entry::NEW;
        let entry = entry.unwrap_or(&mut new);
        match entry.verdict {
            Verdict::Admitted(end) if !end.is_expired(now) => return None,
            Verdict::Refused(end, reason) if !end.is_expired(now) => {
                return Some(Decision::Refuse(reason));
            }
            _ => entry.expire(self.limits.cache_ttl_ms),
        }
        let Entry {
            verdict, lookup, ..
        } = *entry;
        let dropped = match lookup {
            Some(lookup) if lookup.held < self.limits.held_per_key => return None,
            Some(_) => SourceDrop::HoldFull,
            None => match self.placement(now, verdict, false) {
                Err(full) => full,
                Ok(placement) if budget(placement.known) => return None,
                Ok(_) => SourceDrop::WindowSpent,
            },
        };
        Some(Decision::Drop(dropped))
    }

    /// Admits a fact whose verdict expires soon, and starts a background lookup if possible.
    fn refresh(&mut self, now: Now, at: u32, budget: impl FnOnce(bool) -> bool) -> Decision {
        let entry = &self.slots[at].entry;
        let due = entry.lookup.is_none() && entry.next_refresh <= now.mono;
        Decision::Admit((due && budget(true)).then(|| self.start_lookup(now, at, 0)))
    }

    /// Handles a fact whose publisher has an entry but no valid verdict.
    fn wait(
        &mut self,
        now: Now,
        at: u32,
        key: &K,
        may_borrow: bool,
        budget: impl FnOnce(bool) -> bool,
    ) -> Decision {
        let limit = self.limits.held_per_key;
        let known_for = self.limits.cache_ttl_ms;
        let entry = &mut self.slots[at].entry;
        entry.expire(known_for);
        if let Some(lookup) = &mut entry.lookup {
            if lookup.held >= limit {
                return Decision::Drop(SourceDrop::HoldFull);
            }
            lookup.held += 1;
            let id = LookupId {
                slot: at,
                turn: lookup.turn,
            };
            self.held += 1;
            return Decision::Wait(id);
        }
        self.try_lookup(now, key, Some(at), may_borrow, budget)
    }

    /// Starts a lookup if there is a slot and a budget for it. `at` is the publisher's slot, if
    /// any.
    fn try_lookup(
        &mut self,
        now: Now,
        key: &K,
        at: Option<u32>,
        may_borrow: bool,
        budget: impl FnOnce(bool) -> bool,
    ) -> Decision {
        let verdict = at.map_or(Verdict::None, |at| self.slots[at].entry.verdict);
        let Placement {
            known,
            reuses_slot,
            evict,
        } = match self.placement(now, verdict, may_borrow) {
            Ok(placement) => placement,
            Err(full) => return Decision::Drop(full),
        };
        if !budget(known) {
            return Decision::Drop(SourceDrop::WindowSpent);
        }
        if let Some(over) = evict {
            self.forget(over);
        }
        // The lookup replaces an expired refusal.
        if let (Some(at), Verdict::Refused(..)) = (at, verdict) {
            self.forget(at);
        }
        let at = match at.filter(|_| reuses_slot) {
            Some(at) => Some(at),
            None => self.slots.insert(|slot| slot.key = Some(*key)),
        };
        let Some(at) = at else {
            return Decision::Drop(SourceDrop::VerdictsFull);
        };
        self.held += 1;
        Decision::Ask(self.start_lookup(now, at, 1))
    }

    /// Finds a slot for a new lookup without changing anything.
    fn placement(
        &self,
        now: Now,
        verdict: Verdict,
        may_borrow: bool,
    ) -> Result<Placement, SourceDrop> {
        let known = matches!(verdict, Verdict::Expired(until) if now.mono < until);
        let reuses_slot = matches!(verdict, Verdict::Expired(_));
        let evict = if reuses_slot || self.has_room() {
            None
        } else if let Some(expired) = self.oldest_expired(now) {
            Some(expired)
        } else if !may_borrow {
            return Err(SourceDrop::VerdictsFull);
        } else if self.slots.len() < self.slots.capacity()
            || matches!(verdict, Verdict::Refused(..))
        {
            None
        } else {
            Some(self.refusals.first().ok_or(SourceDrop::VerdictsFull)?)
        };
        Ok(Placement {
            known,
            reuses_slot,
            evict,
        })
    }

    /// Begins a lookup.
    fn start_lookup(&mut self, now: Now, at: u32, held: u32) -> Lookup {
        self.turn = self.turn.wrapping_add(1);
        let turn = self.turn;
        let wait = self.limits.lookup_timeout_ms;
        let deadline = now.mono.saturating_add_millis(wait);
        let entry = &mut self.slots[at].entry;
        entry.lookup = Some(PendingLookup {
            turn,
            deadline,
            timed: true,
            held,
        });
        self.slots.attach(&mut self.pending, at);
        let id = LookupId { slot: at, turn };
        Lookup { id, deadline }
    }

    /// Whether another admission or lookup fits.
    fn has_room(&self) -> bool {
        self.slots.len() - self.refusals.len() < self.max_admissions()
    }

    fn max_admissions(&self) -> usize {
        self.slots.capacity() - self.max_refusals
    }

    /// The oldest expired admission without a pending lookup.
    fn oldest_expired(&self, now: Now) -> Option<u32> {
        let mut oldest = self.slots.walk(&self.verdicts).take(EVICTION_CANDIDATES);
        let over = oldest.find(|(_, entry)| {
            let over = match entry.verdict {
                Verdict::Admitted(end) => end.is_expired(now),
                _ => true,
            };
            over && entry.lookup.is_none()
        });
        over.map(|(at, _)| at)
    }

    /// Removes an entry that has no pending lookup.
    fn forget(&mut self, at: u32) {
        self.unlist(at);
        self.slots.remove(at);
    }

    /// Removes a verdict from its list.
    fn unlist(&mut self, at: u32) {
        match self.slots[at].entry.verdict {
            Verdict::Admitted(_) | Verdict::Expired(_) => {
                self.slots.detach(&mut self.verdicts, at);
            }
            Verdict::Refused(..) => self.slots.detach(&mut self.refusals, at),
            Verdict::None => {}
        }
    }

    /// Completes a lookup. Returns `None` and changes nothing if the lookup has ended or its
    /// deadline has passed.
    pub fn answer(&mut self, now: Now, id: LookupId, answer: SourceAnswer) -> Option<LookupResult> {
        let at = self.slot_of(id)?;
        let lookup = self.slots[at].entry.lookup?;
        if lookup.timed && lookup.deadline <= now.mono {
            return None;
        }
        Some(self.finish_lookup(now, at, answer, SourceDrop::Undecided))
    }

    /// Removes the deadline of a lookup. The caller must then answer it in every case.
    #[cfg(feature = "alloc")]
    pub(crate) fn clear_deadline(&mut self, id: LookupId) {
        if let Some(at) = self.slot_of(id)
            && let Some(lookup) = &mut self.slots[at].entry.lookup
            && core::mem::replace(&mut lookup.timed, false)
        {
            self.slots.detach(&mut self.pending, at);
            self.untimed += 1;
        }
    }

    /// Ends an admission early, so that the publisher's next fact starts a lookup.
    #[cfg(feature = "alloc")]
    pub(crate) fn expire(&mut self, key: &K) {
        if let Some(at) = self.slots.find(key) {
            self.slots[at].entry.expire(self.limits.cache_ttl_ms);
        }
    }

    /// Whether the publisher has an entry, even an expired one.
    #[cfg(feature = "alloc")]
    pub(crate) fn contains(&self, key: &K) -> bool {
        self.slots.find(key).is_some()
    }

    /// The publisher's pending lookup.
    #[cfg(feature = "alloc")]
    pub(crate) fn lookup(&self, key: &K) -> Option<LookupId> {
        let slot = self.slots.find(key)?;
        let turn = self.slots[slot].entry.lookup?.turn;
        Some(LookupId { slot, turn })
    }

    /// The key of a pending lookup.
    pub fn key(&self, id: LookupId) -> Option<&K> {
        self.slots[self.slot_of(id)?].key.as_ref()
    }

    fn slot_of(&self, id: LookupId) -> Option<u32> {
        let entry = &self.slots.slots().get(id.slot as usize)?.entry;
        let lookup = entry.lookup.filter(|lookup| lookup.turn == id.turn);
        lookup.map(|_| id.slot)
    }

    /// Ends the oldest lookup if it has timed out. Call until it returns `None`.
    pub fn handle_timeout(&mut self, now: Now) -> Option<(LookupId, LookupResult)> {
        let at = self.pending.first()?;
        let lookup = self.slots[at].entry.lookup?;
        if lookup.deadline > now.mono {
            return None;
        }
        let id = LookupId {
            slot: at,
            turn: lookup.turn,
        };
        let settled = self.finish_lookup(now, at, SourceAnswer::Unknown, SourceDrop::Unanswered);
        Some((id, settled))
    }

    /// The deadline of the oldest lookup.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let entry = &self.slots[self.pending.first()?].entry;
        entry.lookup.map(|lookup| lookup.deadline)
    }

    fn finish_lookup(
        &mut self,
        now: Now,
        at: u32,
        answer: SourceAnswer,
        unknown: SourceDrop,
    ) -> LookupResult {
        match self.slots[at].entry.lookup {
            Some(lookup) if !lookup.timed => self.untimed -= 1,
            _ => self.slots.detach(&mut self.pending, at),
        }
        let interval = self.limits.lookup_timeout_ms;
        let entry = &mut self.slots[at].entry;
        let lookup = entry.lookup.take();
        self.held -= lookup.map_or(0, |lookup| lookup.held as usize);
        entry.next_refresh = now.mono.saturating_add_millis(interval);
        match answer {
            SourceAnswer::Admit { until } if until > now.wall => {
                let end = Expiry::after(now, self.limits.cache_ttl_ms, until);
                self.unlist(at);
                if self.verdicts.len() < self.max_admissions() {
                    self.slots[at].entry.verdict = Verdict::Admitted(end);
                    self.slots.attach(&mut self.verdicts, at);
                } else {
                    self.slots.remove(at);
                }
                LookupResult::Admit
            }
            SourceAnswer::Admit { .. } => self.refuse(now, at, SourceRefusal::Expired),
            SourceAnswer::Refuse(reason) => self.refuse(now, at, reason),
            SourceAnswer::Unknown => {
                if let Verdict::None = self.slots[at].entry.verdict {
                    self.slots.remove(at);
                }
                LookupResult::Drop(unknown)
            }
        }
    }

    fn refuse(&mut self, now: Now, at: u32, reason: SourceRefusal) -> LookupResult {
        self.unlist(at);
        let lasts = self.limits.refusal_ttl_ms;
        if lasts == 0 || self.max_refusals == 0 {
            self.slots.remove(at);
            return LookupResult::Refuse(reason);
        }
        if self.refusals.len() >= self.max_refusals
            && let Some(oldest) = self.refusals.first()
        {
            self.forget(oldest);
        }
        let end = Expiry::after(now, lasts, WallMs::new(u64::MAX));
        self.slots[at].entry.verdict = Verdict::Refused(end, reason);
        self.slots.attach(&mut self.refusals, at);
        LookupResult::Refuse(reason)
    }

    /// Stops counting one waiting fact, because it expired or is no longer wanted. The lookup
    /// continues.
    pub fn leave(&mut self, id: LookupId) {
        let Some(at) = self.slot_of(id) else { return };
        if let Some(lookup) = &mut self.slots[at].entry.lookup
            && lookup.held > 0
        {
            lookup.held -= 1;
            self.held -= 1;
        }
    }

    /// Removes up to `budget` obsolete refusals and as many obsolete admissions, oldest first.
    pub fn sweep(&mut self, now: Now, budget: usize) {
        let known_for = self.limits.cache_ttl_ms;
        for _ in 0..budget {
            let obsolete = |at: &u32| self.slots[*at].entry.is_obsolete(now, known_for);
            let oldest = [&self.refusals, &self.verdicts].map(|list| list.first().filter(obsolete));
            if oldest == [None; 2] {
                break;
            }
            oldest.into_iter().flatten().for_each(|at| self.forget(at));
        }
        self.slots.shrink(|_| ());
    }

    /// The number of publishers that are admitted now. Takes linear time.
    pub fn admitted(&self, now: Now) -> usize {
        let verdicts = self.slots.walk(&self.verdicts);
        let live = verdicts.filter(
            |(_, entry)| matches!(entry.verdict, Verdict::Admitted(end) if !end.is_expired(now)),
        );
        live.count()
    }

    /// The number of current and expired admissions.
    #[cfg(feature = "alloc")]
    pub(crate) fn admissions(&self) -> usize {
        self.verdicts.len()
    }

    /// The number of pending lookups.
    pub fn lookups(&self) -> usize {
        self.pending.len() + self.untimed as usize
    }

    /// The number of facts that wait for a lookup.
    pub fn held(&self) -> usize {
        self.held
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    /// Whether the cache is empty.
    pub fn is_empty(&self) -> bool {
        self.slots.len() == 0
    }

    /// The maximum number of entries.
    pub fn capacity(&self) -> usize {
        self.slots.capacity()
    }

    /// Bytes of the slots.
    pub fn memory(&self) -> usize {
        self.slots.memory()
    }
}

#[cfg(test)]
mod tests;
