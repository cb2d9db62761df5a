//! The newest publication of each topic in an external log.
//!
//! The table reads the log once from its start, and then follows it.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Unbounded};

use super::cache::{Cache, Place};
use super::entry::{Item, ParsedEntry};
use crate::base::time::{Duration, WallMs};
use crate::store::{DatedRank, Rank};

/// The most publishers of one topic whose highest numbers are remembered.
const MAX_RANKS: usize = 8;
/// What a topic costs besides its publication.
const OVERHEAD: usize = 2 * size_of::<LastValue>() + MAX_RANKS * size_of::<Standing>();

/// Decides whether a publisher's next publication on a topic is a last value. See [`Rank`].
#[derive(Clone, Copy, Debug)]
struct Standing {
    greatest: Rank,
    /// Its newest publication that became the last value.
    latest: DatedRank,
}

impl Standing {
    /// The standing after `new`. `None` if that is a late copy.
    fn raise(self, new: DatedRank) -> Option<Self> {
        let greatest = match self.greatest {
            old if !old.outranks(&new.rank) => new.rank,
            old if old.epoch > new.rank.epoch && new.follows(&self.latest) => old,
            _ => return None,
        };
        Some(Self {
            greatest,
            latest: new,
        })
    }
}

#[derive(Debug)]
pub(super) struct LastValue {
    pub(super) item: Item,
    /// The place after the publication.
    pub(super) place: Place,
    /// The latest publisher comes last.
    ranks: Vec<Standing>,
}

fn weight(item: &Item) -> usize {
    item.object.len() + item.topic.len() + OVERHEAD
}

#[derive(Debug)]
pub(super) struct LastValues {
    table: BTreeMap<Arc<str>, LastValue>,
    age: Duration,
    budget: usize,
    bytes: usize,
    /// The table has all entries below this number.
    next: u64,
    /// The stored time of the latest entry that is missing from the table.
    incomplete_at: Option<WallMs>,
    pruned_at: WallMs,
}

impl LastValues {
    pub(super) fn new(age: Duration, budget: usize) -> Self {
        Self {
            table: BTreeMap::new(),
            age,
            budget,
            bytes: 0,
            next: 1,
            incomplete_at: None,
            pruned_at: WallMs::new(0),
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Self::new(self.age, self.budget);
    }

    /// The number from which to read, unless the table has reached the end of the log.
    pub(super) fn next_read(&self, cache: &Cache) -> Option<u64> {
        // A driver can continue its previous read from that read's last entry.
        (self.next <= cache.end()?.sequence).then(|| (self.next - 1).max(1))
    }

    /// Takes the answer to a read from the number `from`.
    pub(super) fn handle_page(&mut self, from: u64, page: &[ParsedEntry], cache: &Cache) {
        if from > self.next || self.next_read(cache).is_none() {
            return;
        }
        let is_own_read = self.next_read(cache) == Some(from);
        let next = self.next;
        for entry in page.iter().filter(|entry| entry.sequence >= next) {
            self.add_entry(entry);
        }
        if is_own_read
            && self.next == next
            && let Some(first) = cache.first_after(next)
        {
            (self.next, self.incomplete_at) = (first.sequence, Some(first.stored_at));
        }
        self.follow(cache);
    }

    /// Takes the entries of the tail, once the table has got there.
    pub(super) fn follow(&mut self, cache: &Cache) {
        for entry in cache.tail_from(self.next) {
            self.add_entry(entry);
        }
    }

    fn add_entry(&mut self, entry: &ParsedEntry) {
        self.next = entry.sequence + 1;
        // Pruning examines every topic, so it happens once a minute.
        if self.pruned_at.saturating_add(60_000) <= entry.stored_at {
            self.pruned_at = entry.stored_at;
            let oldest = self.oldest(entry.stored_at);
            let old = self
                .table
                .extract_if(.., |_, value| value.place.stored_at < oldest);
            self.bytes -= old.map(|(_, value)| weight(&value.item)).sum::<usize>();
        }
        for (index, item) in entry.items.iter().enumerate() {
            self.add(item, Place::new(entry, index + 1));
        }
    }

    fn add(&mut self, item: &Item, place: Place) {
        let standing = item.rank.map(|new| {
            let mut ranks = self
                .table
                .get(&item.topic)
                .into_iter()
                .flat_map(|value| &value.ranks);
            match ranks.find(|old| old.greatest.publisher == new.rank.publisher) {
                Some(old) => old.raise(new),
                None => Some(Standing {
                    greatest: new.rank,
                    latest: new,
                }),
            }
        });
        if matches!(standing, Some(None)) {
            return;
        }
        let old = self.table.remove(&item.topic);
        self.bytes -= old.as_ref().map_or(0, |old| weight(&old.item));
        if self.bytes + weight(item) > self.budget {
            self.incomplete_at = Some(place.stored_at);
            return;
        }
        let mut ranks = old.map(|old| old.ranks).unwrap_or_default();
        if let Some(new) = standing.flatten() {
            ranks.retain(|old| old.greatest.publisher != new.greatest.publisher);
            ranks.drain(..(ranks.len() + 1).saturating_sub(MAX_RANKS));
            ranks.push(new);
        }
        self.bytes += weight(item);
        let (topic, item) = (Arc::clone(&item.topic), item.detached());
        self.table.insert(topic, LastValue { item, place, ranks });
    }

    /// The stored time before which the log has removed its entries.
    pub(super) fn oldest(&self, now: WallMs) -> WallMs {
        now.saturating_sub(u64::try_from(self.age.as_millis()).unwrap_or(u64::MAX))
    }

    /// Whether the table may lack a topic, because it was full or a read has failed.
    pub(super) fn is_incomplete(&self, now: WallMs) -> bool {
        self.incomplete_at.is_some_and(|at| at >= self.oldest(now))
    }

    /// The values of the topics that follow this one.
    pub(super) fn after(&self, topic: &str) -> impl Iterator<Item = &LastValue> {
        let later = self.table.range::<str, _>((Excluded(topic), Unbounded));
        later.map(|(_, value)| value)
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes
    }
}
