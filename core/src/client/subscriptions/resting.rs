//! The sequences that no lane tracks at present: those of silent publishers, those that have made
//! way for another epoch of their lane, and those of an earlier run.
//!
//! A sequence stays until it continues or the table is full, so a hole shows after any silence. All
//! subscriptions share the table, so that one with many brief runs cannot crowd out the others.

use core::ops::RangeInclusive;

use super::eviction::{self, Candidate, Evicted};
use super::topics::Topics;
use super::types::{LaneKey, TopicId};
use crate::collections::btree::BTreeMap;
use crate::inbound::lane::RestingEpoch;
use crate::{NodeId, SubscriptionId};

/// A lane, and the subscription that it belongs to.
pub(super) type Owner = (SubscriptionId, LaneKey);

type Key = (Owner, u64);

#[derive(Debug)]
struct Entry {
    epoch: RestingEpoch,
    /// The entry is part of a position, which has its own limit. It is never evicted.
    is_saved: bool,
    /// A greater epoch has superseded it, and has since returned to its lane.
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
    entries: BTreeMap<Key, Entry>,
    /// The number of entries that count against the limit.
    len: usize,
    limit: usize,
    evicted: BTreeMap<SubscriptionId, Evicted>,
}

impl Resting {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            entries: BTreeMap::new(),
            len: 0,
            limit,
            evicted: BTreeMap::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// The number of entries that belong to positions.
    pub(super) fn saved(&self) -> usize {
        self.entries.len() - self.len
    }

    pub(super) fn get(&self, lane: Owner, epoch: u64) -> Option<&RestingEpoch> {
        self.entries.get(&(lane, epoch)).map(|entry| &entry.epoch)
    }

    /// The epochs of a lane, lowest first.
    pub(super) fn of_lane(&self, lane: Owner) -> impl Iterator<Item = (u64, &RestingEpoch)> {
        let entries = self.entries.range(span(lane, lane));
        entries.map(|((_, epoch), entry)| (*epoch, &entry.epoch))
    }

    pub(super) fn has_publisher(&self, id: SubscriptionId, publisher: NodeId) -> bool {
        let [first, last] = TopicId::BOUNDS.map(|topic| (id, LaneKey { publisher, topic }));
        self.entries.range(span(first, last)).next().is_some()
    }

    pub(super) fn of_subscription(
        &self,
        id: SubscriptionId,
    ) -> impl Iterator<Item = (&LaneKey, u64, &RestingEpoch)> {
        let entries = self.entries.range(all_of(id));
        entries.map(|(((_, key), epoch), entry)| (key, *epoch, &entry.epoch))
    }

    /// The epochs that a subscription has forgotten, in this run or an earlier one.
    pub(super) fn evicted(&self, id: SubscriptionId) -> Evicted {
        self.evicted.get(&id).copied().unwrap_or_default()
    }

    pub(super) fn set_evicted(&mut self, id: SubscriptionId, evicted: Evicted) {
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
        let entry = self.entries.remove(&(lane, epoch))?;
        self.len -= usize::from(!entry.is_saved);
        topics.release(lane.1.topic);
        Some(entry.epoch)
    }

    /// Notes that the epoch `leading` has left the table, where it ranked the lane's other epochs.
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
        self.remove_where(topics, span(lane, lane), |_, _| true);
    }

    pub(super) fn remove_subscription(&mut self, topics: &mut Topics, id: SubscriptionId) {
        self.remove_where(topics, all_of(id), |_, _| true);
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
        entries.map(|entry| each + entry.epoch.memory()).sum()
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
