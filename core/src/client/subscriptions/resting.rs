//! Remembers how far each subscription has got in the messages of publishers that have gone quiet.
//! When such a publisher sends again, the subscription can then still detect a lost or repeated
//! message, without keeping a whole reorder buffer (a *lane*) for it in the meantime.
//!
//! A publisher numbers its messages on each topic, and starts again under a new *epoch* when it
//! restarts. The table has one small entry for each such sequence that no lane tracks: its
//! publisher is silent, its lane needed the room for another epoch, or it comes from the progress
//! that the subscription saved before this program started. An entry returns to a lane with its
//! next message.
//!
//! All subscriptions share the limit `ClientLimits::resting_lanes`, beyond which `eviction` chooses
//! the entries to forget. It takes short-lived sequences before lasting ones, so a subscription
//! that sees many short-lived publishers does not crowd out the others. Only the range of the
//! forgotten epochs is kept for each subscription. If a message may continue one of them, the
//! application gets a `Resynced` notice, which warns of a possible loss. Entries that belong to
//! saved progress do not count against the limit, and are never evicted.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::eviction::{self, Candidate, Evicted};
use super::restored::Restored;
use super::topics::Topics;
use super::types::{LaneKey, TopicId};
use crate::collections::btree::{BTreeMap, LargeMap};
use crate::inbound::lane::RestingEpoch;
use crate::{NodeId, SubscriptionId};

/// A lane, and the subscription that it belongs to.
pub(super) type Owner = (SubscriptionId, LaneKey);

type Key = (Owner, u64);

#[derive(Debug)]
struct Entry {
    epoch: RestingEpoch,
    /// Whether the entry belongs to a subscription that has ended but can still save its progress.
    /// Such an entry is never evicted.
    is_saved: bool,
    /// Whether the publisher has moved on to a later epoch, which has since left this table for its
    /// lane.
    is_superseded: bool,
}

impl Entry {
    fn candidate(&self, epoch: u64) -> Candidate {
        Candidate {
            is_superseded: self.is_superseded,
            ..Candidate::new(epoch, self.epoch.edge, self.epoch.until)
        }
    }
}

#[derive(Debug)]
pub(super) struct Resting {
    entries: LargeMap<Key, Entry>,
    /// The number of entries that count against the limit.
    len: usize,
    limit: usize,
    evicted: BTreeMap<SubscriptionId, Evicted>,
    /// The sequences that each subscription has restored from its saved progress. That has its own
    /// limit, so these are never evicted. None of them is also in `entries`.
    restored: BTreeMap<SubscriptionId, Restored>,
}

impl Resting {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            entries: LargeMap::new(),
            len: 0,
            limit,
            evicted: BTreeMap::new(),
            restored: BTreeMap::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// The number of entries that belong to saved progress, and so do not count against the limit.
    pub(super) fn saved(&self) -> usize {
        let restored: usize = self.restored.values().map(Restored::len).sum();
        self.entries.len() - self.len + restored
    }

    pub(super) fn get(&self, lane: Owner, epoch: u64) -> Option<Cow<'_, RestingEpoch>> {
        match self.entries.get(&(lane, epoch)) {
            Some(entry) => Some(Cow::Borrowed(&entry.epoch)),
            None => self
                .restored
                .get(&lane.0)?
                .get(&lane.1, epoch)
                .map(Cow::Owned),
        }
    }

    /// Returns `(was_leading, epoch)` for each stored epoch of a lane. The greatest pair names the
    /// epoch that the lane restores first.
    pub(super) fn ranks(&self, lane: Owner) -> impl Iterator<Item = (bool, u64)> {
        let entries = self.entries.range(span(lane, lane));
        let ranks = entries.map(|((_, epoch), entry)| (entry.epoch.was_leading, *epoch));
        let restored = self.restored.get(&lane.0).into_iter();
        let restored = restored.flat_map(move |all| all.epochs_of(lane.1));
        ranks.chain(restored.map(|epoch| (false, epoch)))
    }

    pub(super) fn has_publisher(&self, id: SubscriptionId, publisher: NodeId) -> bool {
        let [first, last] = TopicId::BOUNDS.map(|topic| (id, LaneKey { publisher, topic }));
        self.entries.range(span(first, last)).next().is_some()
            || (self.restored.get(&id)).is_some_and(|all| all.has_publisher(&publisher))
    }

    pub(super) fn of_subscription(
        &self,
        id: SubscriptionId,
    ) -> impl Iterator<Item = (&LaneKey, u64, RestingEpoch)> {
        let entries = self.entries.range(all_of(id));
        let entries = entries.map(|(((_, key), epoch), entry)| (key, *epoch, entry.epoch.clone()));
        entries.chain(self.restored.get(&id).into_iter().flat_map(Restored::iter))
    }

    /// The range of the epochs that a subscription has forgotten, including those that it forgot
    /// before it saved the progress from which it resumed.
    pub(super) fn evicted(&self, id: SubscriptionId) -> Evicted {
        self.evicted.get(&id).copied().unwrap_or_default()
    }

    /// Adds the sequences from a subscription's saved progress. Each must already hold a reference
    /// to its topic in `Topics`, which this table releases when it removes the sequence.
    pub(super) fn restore(&mut self, id: SubscriptionId, sequences: Restored, evicted: Evicted) {
        self.restored.insert(id, sequences);
        self.evicted.insert(id, evicted);
    }

    /// Adds or replaces an epoch. Beyond the limit, it evicts those that are needed least.
    pub(super) fn insert(
        &mut self,
        topics: &mut Topics,
        lane: Owner,
        (epoch, resting): (u64, RestingEpoch),
        is_saved: bool,
    ) {
        topics.retain(lane.1.topic);
        self.remove(topics, lane, epoch);
        let entry = Entry {
            epoch: resting,
            is_saved,
            is_superseded: false,
        };
        self.entries.insert((lane, epoch), entry);
        self.len += usize::from(!is_saved);
        if self.len > self.limit {
            self.evict(topics);
        }
    }

    pub(super) fn remove(
        &mut self,
        topics: &mut Topics,
        lane: Owner,
        epoch: u64,
    ) -> Option<RestingEpoch> {
        let removed = match self.entries.remove(&(lane, epoch)) {
            Some(entry) => {
                self.len -= usize::from(!entry.is_saved);
                entry.epoch
            }
            None => self.restored.get_mut(&lane.0)?.remove(&lane.1, epoch)?,
        };
        topics.release(lane.1.topic);
        Some(removed)
    }

    /// Marks the epochs of a lane that have been silent since the later epoch `leading` began, so
    /// that they are evicted first. `leading` has left this table for its lane, so an eviction can
    /// no longer find that out by comparing the entries.
    pub(super) fn mark_superseded(&mut self, lane: Owner, leading: u64) {
        let mark = |(_, epoch): &Key, entry: &mut Entry| {
            entry.is_superseded |= entry.candidate(*epoch).ends_before(leading);
            false
        };
        // The maps in WebAssembly have no `range_mut`.
        self.entries
            .extract_if(span(lane, lane), mark)
            .for_each(drop);
    }

    pub(super) fn remove_lane(&mut self, topics: &mut Topics, lane: Owner) {
        for (_, epoch) in Vec::from_iter(self.ranks(lane)) {
            self.remove(topics, lane, epoch);
        }
    }

    pub(super) fn remove_subscription(&mut self, topics: &mut Topics, id: SubscriptionId) {
        self.remove_where(topics, all_of(id), |_, _| true);
        for (key, ..) in self.restored.remove(&id).iter().flat_map(Restored::iter) {
            topics.release(key.topic);
        }
        self.evicted.remove(&id);
    }

    #[cold]
    fn evict(&mut self, topics: &mut Topics) {
        let counted = self.entries.iter().filter(|(_, entry)| !entry.is_saved);
        let candidates = counted.map(|(((id, key), epoch), entry)| {
            ((&key.publisher, (id, key.topic)), entry.candidate(*epoch))
        });
        let count = eviction::excess(self.len, self.limit);
        let mut chosen = eviction::choose(candidates, count).into_iter();
        let mut evicted = core::mem::take(&mut self.evicted);
        self.remove_where(topics, .., |((id, _), epoch), entry| {
            let is_chosen = !entry.is_saved && chosen.next() == Some(true);
            if is_chosen {
                evicted.entry(*id).or_default().add(*epoch);
            }
            is_chosen
        });
        self.evicted = evicted;
    }

    fn remove_where(
        &mut self,
        topics: &mut Topics,
        keys: impl core::ops::RangeBounds<Key>,
        select: impl FnMut(&Key, &mut Entry) -> bool,
    ) {
        for (((_, key), _), entry) in self.entries.extract_if(keys, select) {
            self.len -= usize::from(!entry.is_saved);
            topics.release(key.topic);
        }
    }

    /// The bytes of the saved entries, or of the others. A tree's nodes are about two thirds full.
    pub(super) fn memory(&self, is_saved: bool) -> usize {
        let entries = self.entries.values().filter(|of| of.is_saved == is_saved);
        let each = size_of::<(Key, Entry)>() * 3 / 2;
        let restored = self.restored.values().filter(|_| is_saved);
        let entries = entries.map(|entry| each + entry.epoch.memory());
        entries.chain(restored.map(Restored::memory)).sum()
    }
}

fn span(first: Owner, last: Owner) -> RangeInclusive<Key> {
    (first, 0)..=(last, u64::MAX)
}

fn all_of(id: SubscriptionId) -> RangeInclusive<Key> {
    let key = |byte, topic| LaneKey {
        publisher: NodeId::new([byte; 32]),
        topic,
    };
    let [first, last] = TopicId::BOUNDS;
    span((id, key(0, first)), (id, key(u8::MAX, last)))
}
