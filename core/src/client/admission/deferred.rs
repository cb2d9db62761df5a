//! Stores verified messages (*facts*) while the client looks up whether their publisher is
//! accepted, so that they can be delivered after the verdict.
//!
//! A fact is stored once, but its readers (subscriptions) may accept different publishers and so
//! wait for different lookups. It therefore has one `Waiter` in the queue of each lookup or *hold*,
//! which is a wait across several lookups. A queue is released in arrival order. The coordinator
//! then calls `get` and `finish` for each waiter, and the last `finish` frees the fact. A fact
//! enters its lane, which orders its publisher's facts, only at its release. If the lane has
//! skipped its number by then, it is delivered late.
//!
//! A lane that learnt of a later number meanwhile would take the waiting facts for a hole. If the
//! client discards such a later fact, `postpone_closing` therefore notes its number with the last
//! waiter before it, and the lane learns of it only when that waiter is released.
//!
//! The facts take at most `max_bytes`. The coordinator checks `has_room` first, and reports a fact
//! without room as dropped with `BytesFull`. A fact that expires while it waits is released early,
//! and reported with `HoldExpired`.

use alloc::vec::Vec;
use core::ops::Range;

use super::holds::HoldKey;
use crate::SubscriptionId;
use crate::base::deadlines::Deadlines;
use crate::base::time::{Instant, Now, WallMs};
use crate::client::types::{Fact, Load};
use crate::collections::arena::{Arena, inner_handle};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::inbound::verdicts::LookupId;
use crate::wire::Freshness;

inner_handle!(/** A deferred fact. */ DeferredId);

/// A quarter of the room is reserved for this many facts per lookup, so that one publisher's long
/// burst cannot exclude the others.
const RESERVED_FACTS: usize = 64;

/// What a fact waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Wait {
    /// One lookup. If it fails, the fact is dropped.
    Lookup(LookupId),
    /// A verdict, from as many lookups as that takes.
    Hold(HoldKey),
}

/// The readers of one fact that wait.
pub(crate) type Waiting = BTreeMap<Wait, Vec<SubscriptionId>>;

/// The best result that a fact has had with any of its readers, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fate {
    /// Every source refused the publisher.
    Refused,
    /// A reader lost the fact to a limit. A later copy gets another chance.
    Dropped,
    /// The fact is accounted for, and later copies are duplicates.
    Handled,
}

#[derive(Debug)]
struct Deferred {
    serial: u64,
    fact: Fact,
    /// The number of waiters that have not finished.
    waiters: usize,
    fate: Fate,
}

/// One fact, and the readers for which it waits in one queue.
#[derive(Debug)]
pub(crate) struct Waiter {
    id: DeferredId,
    expires_at: WallMs,
    pub(super) wait: Wait,
    pub(super) load: Load,
    pub(crate) readers: Vec<SubscriptionId>,
    /// The greatest discarded number of the fact's sequence that its release must close.
    pub(crate) closes_up_to: Option<u64>,
}

impl Waiter {
    /// When the fact expires on the monotonic clock, if the wall clock keeps pace.
    fn deadline(&self, now: Now) -> Instant {
        let left = self.expires_at.since(now.wall).max(0).unsigned_abs();
        now.mono.saturating_add_millis(left + 1)
    }
}

#[derive(Debug, Default)]
struct Queue {
    waiters: Vec<Waiter>,
    /// When the first fact expires.
    timer: Option<Instant>,
}

#[derive(Debug)]
pub(crate) struct DeferredFacts {
    facts: Arena<DeferredId, Deferred>,
    queues: BTreeMap<Wait, Queue>,
    /// The facts that wait for each reader.
    per_reader: BTreeMap<SubscriptionId, Load>,
    /// The serial numbers of the facts, which rise in arrival order.
    serials: BTreeSet<u64>,
    next_serial: u64,
    timers: Deadlines<Wait>,
    bytes: usize,
    max_bytes: usize,
}

impl DeferredFacts {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self {
            facts: Arena::keeping(64),
            queues: BTreeMap::new(),
            per_reader: BTreeMap::new(),
            serials: BTreeSet::new(),
            next_serial: 0,
            timers: Deadlines::default(),
            bytes: 0,
            max_bytes,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.facts.len()
    }

    pub(crate) fn load_of(&self, reader: SubscriptionId) -> Load {
        self.per_reader.get(&reader).copied().unwrap_or_default()
    }

    /// The serial numbers from the oldest waiting fact to the next one that will wait.
    pub(crate) fn serials(&self) -> Range<u64> {
        self.serials.first().copied().unwrap_or(self.next_serial)..self.next_serial
    }

    pub(crate) fn has_room(&self, fact: &Fact, waiting: &Waiting) -> bool {
        let mut queues = waiting.keys().filter_map(|wait| self.queues.get(wait));
        let is_burst = queues.any(|queue| queue.waiters.len() >= RESERVED_FACTS);
        let reserved = if is_burst { self.max_bytes / 4 } else { 0 };
        self.bytes.saturating_add(fact.delivery.weight()) <= self.max_bytes - reserved
    }

    /// Holds a fact. `fate` is its result with the readers that do not wait.
    pub(super) fn insert(&mut self, now: Now, fact: Fact, waiting: Waiting, fate: Fate) {
        let load = Load::one(fact.delivery.weight());
        self.bytes += load.bytes;
        let (expires_at, waiters) = (fact.deadline, waiting.len());
        let serial = self.next_serial;
        self.next_serial += 1;
        self.serials.insert(serial);
        let id = self.facts.insert(Deferred {
            serial,
            fact,
            waiters,
            fate,
        });
        for (wait, readers) in waiting {
            for reader in &readers {
                *self.per_reader.entry(*reader).or_default() += load;
            }
            let waiter = Waiter {
                id,
                expires_at,
                wait,
                load,
                readers,
                closes_up_to: None,
            };
            let queue = self.queues.entry(wait).or_default();
            self.timers
                .advance(wait, &mut queue.timer, Some(waiter.deadline(now)));
            queue.waiters.push(waiter);
        }
    }

    /// Notes the number `last` with the latest waiter whose fact precedes `fact` in its sequence.
    /// Returns `None` if the reader has no such waiter in this queue.
    pub(super) fn postpone_closing(
        &mut self,
        (wait, reader): (Wait, SubscriptionId),
        fact: &Fact,
        last: u64,
    ) -> Option<()> {
        let precedes = |waiter: &&mut Waiter| {
            let waiting = self.facts.get(waiter.id);
            waiting.is_some_and(|it| it.fact.precedes(fact)) && waiter.readers.contains(&reader)
        };
        let waiters = &mut self.queues.get_mut(&wait)?.waiters;
        let waiter = waiters.iter_mut().rfind(precedes)?;
        waiter.closes_up_to = waiter.closes_up_to.max(Some(last));
        Some(())
    }

    /// Returns the fact of a released waiter, and whether that waiter is the fact's last.
    pub(crate) fn get(&self, waiter: &Waiter) -> Option<(Fact, bool)> {
        let deferred = self.facts.get(waiter.id)?;
        Some((deferred.fact.clone(), deferred.waiters == 1))
    }

    /// Records the result for a released waiter. After the last one, returns the overall fate.
    pub(crate) fn finish(&mut self, waiter: &Waiter, fate: Fate) -> Option<Fate> {
        let deferred = self.facts.get_mut(waiter.id)?;
        let load = waiter.load;
        for reader in &waiter.readers {
            self.per_reader
                .entry(*reader)
                .and_modify(|all| *all -= load);
        }
        deferred.fate = deferred.fate.max(fate);
        deferred.waiters -= 1;
        if deferred.waiters > 0 {
            return None;
        }
        self.bytes -= load.bytes;
        self.serials.remove(&deferred.serial);
        Some(self.facts.remove(waiter.id)?.fate)
    }

    pub(super) fn take_all(&mut self, wait: Wait) -> Vec<Waiter> {
        let queue = self.queues.remove(&wait).unwrap_or_default();
        self.timers.cancel(queue.timer, wait);
        queue.waiters
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next()
    }

    /// Releases the expired facts of one queue.
    pub(super) fn take_expired(&mut self, now: Now) -> Option<Vec<Waiter>> {
        let wait = self.timers.pop_due(now.mono)?;
        let Queue { waiters, timer } = self.queues.get_mut(&wait)?;
        let expired = waiters
            .extract_if(.., |w| Freshness::at(now.wall).is_expired(w.expires_at))
            .collect();
        let next = waiters.iter().map(|waiter| waiter.deadline(now)).min();
        self.timers.set(wait, timer, next);
        if next.is_none() {
            self.queues.remove(&wait);
        }
        Some(expired)
    }

    /// Removes a reader from all waiters, and releases those that have no reader left.
    pub(super) fn remove_reader(&mut self, reader: SubscriptionId) -> Vec<Waiter> {
        self.per_reader.remove(&reader);
        let orphaned = |waiter: &mut Waiter| {
            waiter.readers.retain(|other| *other != reader);
            waiter.readers.is_empty()
        };
        let mut released = Vec::new();
        self.queues.retain(|wait, queue| {
            released.extend(queue.waiters.extract_if(.., orphaned));
            if queue.waiters.is_empty() {
                self.timers.cancel(queue.timer, *wait);
            }
            !queue.waiters.is_empty()
        });
        released
    }

    /// The heap memory in bytes, without the publications.
    pub(super) fn memory(&self) -> usize {
        let queues = self.queues.values().map(|queue| {
            let readers: usize = queue.waiters.iter().map(|w| w.readers.capacity()).sum();
            // The leaves of a `BTreeMap` are at least half full.
            2 * size_of::<(Wait, Queue)>()
                + readers * size_of::<SubscriptionId>()
                + queue.waiters.capacity() * size_of::<Waiter>()
        });
        queues.sum::<usize>() + self.facts.memory()
    }
}
