//! Holds the newest publication of each topic in a *backbone's* log, which is an external log that
//! stations share.
//!
//! A subscriber can ask to begin with these *last values*. A backbone has no index by topic, so
//! `Scan` passes every entry to this table in memory. A later publication replaces its topic's
//! value, unless its publisher's numbering shows that it is a late copy of an older one. A value is
//! removed after the log's age limit.
//!
//! If a value does not fit the budget, the table drops the topic rather than keep an outdated
//! value, and notes it in a small bitmap. It also notes when the scan could not read some entries.
//! In both cases `may_lack` returns `true` for the filters that may be affected, and their
//! subscribers get a gap after the remaining values.
//!
//! A *marker* says that the log has lost entries, which casts [`Doubt`] on the values before them.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Included, Unbounded};

use super::cache::Place;
use super::entry::{Item, ParsedEntry};
use super::fingerprint;
use crate::base::time::{Duration, WallMs};
use crate::collections::btree::LargeMap;
use crate::station::logs::doubt::Doubt;
use crate::store::{DatedRank, Rank};
use crate::topic;

/// The most publishers of one topic whose highest numbers are remembered.
const MAX_RANKS: usize = 8;
/// One part in this many of the budget remembers which topics did not fit.
const DROPPED_SHARE: usize = 64;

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

impl LastValue {
    fn weight(&self) -> usize {
        // A node of the table may be half empty.
        let slot = 2 * size_of::<(Arc<str>, Self)>();
        let ranks = self.ranks.capacity() * size_of::<Standing>();
        slot + ranks + self.item.object.len() + self.item.topic.len()
    }
}

/// The topics for which the table had no room.
#[derive(Debug)]
struct Dropped {
    /// Each of their fingerprints sets one bit.
    bits: Vec<u8>,
    /// When the latest of them was stored.
    until: WallMs,
}

impl Dropped {
    fn add(&mut self, topic: &str, stored_at: WallMs) {
        self.until = self.until.max(stored_at);
        for fingerprint in fingerprint::of_topic(topic) {
            let (index, bit) = self.bit_of(fingerprint);
            self.bits[index] |= bit;
        }
    }

    fn may_match(&self, filter: &str) -> bool {
        let (index, bit) = self.bit_of(fingerprint::of_filter(filter));
        self.bits[index] & bit != 0
    }

    fn bit_of(&self, fingerprint: u32) -> (usize, u8) {
        let index = (fingerprint / 8) as usize % self.bits.len();
        (index, 1 << (fingerprint % 8))
    }
}

#[derive(Debug)]
pub(super) struct LastValues {
    table: LargeMap<Arc<str>, LastValue>,
    pub(super) age: Duration,
    budget: usize,
    bytes: usize,
    /// The stored time up to which the station could not read some entries.
    unread_until: Option<WallMs>,
    dropped: Option<Dropped>,
    /// The table is pruned when the log has removed what it stored before this time.
    prune_at: Option<WallMs>,
    pub(super) doubt: Option<Doubt>,
    /// The stored time of the first entry.
    first_at: Option<WallMs>,
    /// The latest stored time of a publication.
    newest_at: WallMs,
}

impl LastValues {
    pub(super) fn new(age: Duration, budget: usize) -> Self {
        Self {
            table: LargeMap::new(),
            age,
            budget,
            bytes: 0,
            unread_until: None,
            dropped: None,
            prune_at: None,
            doubt: None,
            first_at: None,
            newest_at: WallMs::new(0),
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Self::new(self.age, self.budget);
    }

    /// Records that the station could not read some entries, which were stored up to this time.
    pub(super) fn add_unread(&mut self, until: WallMs) {
        self.unread_until = Some(until);
    }

    pub(super) fn add_entry(&mut self, entry: &ParsedEntry) {
        self.prune(entry.stored_at);
        let first_at = *self.first_at.get_or_insert(entry.stored_at);
        if let Some(until) = entry.lost_until {
            self.add_marker(entry, first_at, until.min(entry.stored_at));
        }
        for (index, item) in entry.items.iter().enumerate() {
            self.newest_at = self.newest_at.max(entry.stored_at);
            self.add(item, Place::new(entry, index + 1));
        }
    }

    /// A marker does not say when its loss began, so the doubt reaches back to the log's start.
    fn add_marker(&mut self, marker: &ParsedEntry, first_at: WallMs, until: WallMs) {
        let through = if self.newest_at <= until {
            marker.sequence.saturating_sub(1)
        } else if self.doubt.is_none_or(|known| known.until < until) {
            // A host can mark a loss long after its end, and the values since are not in doubt.
            let places = self.table.values().map(|value| value.place);
            let older = places.filter(|place| place.stored_at <= until);
            older.map(|place| place.sequence).max().unwrap_or(0)
        } else {
            return;
        };
        let newest = Doubt {
            through,
            from: first_at.max(self.oldest(until)).min(until),
            until,
            is_own: true,
            ..Doubt::default()
        };
        self.doubt = Some(newest.after(self.doubt));
    }

    fn add(&mut self, item: &Item, place: Place) {
        let standing = item
            .rank
            .and_then(|new| self.standing_after(&item.topic, new));
        let is_late_copy = item.rank.is_some() && standing.is_none();
        if is_late_copy {
            return;
        }
        let old = self.table.remove(&item.topic);
        self.bytes -= old.as_ref().map_or(0, LastValue::weight);
        let mut ranks = old.map(|old| old.ranks).unwrap_or_default();
        if let Some(new) = standing {
            ranks.retain(|old| old.greatest.publisher != new.greatest.publisher);
            ranks.drain(..(ranks.len() + 1).saturating_sub(MAX_RANKS));
            ranks.reserve_exact(1);
            ranks.push(new);
        }
        let (topic, item) = (Arc::clone(&item.topic), item.detached());
        let value = LastValue { item, place, ranks };
        let dropped_bytes = self.budget / DROPPED_SHARE + 1;
        if self.bytes + value.weight() + dropped_bytes <= self.budget {
            self.bytes += value.weight();
            self.table.insert(topic, value);
        } else {
            let dropped = self.dropped.get_or_insert_with(|| Dropped {
                bits: alloc::vec![0; dropped_bytes],
                until: place.stored_at,
            });
            dropped.add(&topic, place.stored_at);
        }
    }

    /// The standing of a publisher on `topic` after its publication `new`. `None` for a late copy.
    fn standing_after(&self, topic: &str, new: DatedRank) -> Option<Standing> {
        let value = self.table.get(topic);
        let mut ranks = value.into_iter().flat_map(|value| &value.ranks);
        match ranks.find(|old| old.greatest.publisher == new.rank.publisher) {
            Some(old) => old.raise(new),
            None => Some(Standing {
                greatest: new.rank,
                latest: new,
            }),
        }
    }

    /// Removes what the log has removed. That examines every topic, so it happens once a minute,
    /// and only after the first entry has reached its age.
    fn prune(&mut self, now: WallMs) {
        let oldest = self.oldest(now);
        if oldest <= *self.prune_at.get_or_insert(now) {
            return;
        }
        self.prune_at = Some(oldest.saturating_add(60_000));
        self.dropped.take_if(|dropped| dropped.until < oldest);
        let old = self
            .table
            .extract_if(.., |_, value| value.place.stored_at < oldest);
        self.bytes -= old.map(|(_, value)| value.weight()).sum::<usize>();
    }

    /// The stored time before which the log has removed its entries.
    pub(super) fn oldest(&self, now: WallMs) -> WallMs {
        now.saturating_sub(u64::try_from(self.age.as_millis()).unwrap_or(u64::MAX))
    }

    /// Whether the table may lack a topic of the filter, because it was full or a read has failed.
    pub(super) fn may_lack(&self, filter: &str, now: WallMs) -> bool {
        let oldest = self.oldest(now);
        let has_dropped = |dropped: &Dropped| {
            dropped.until >= oldest && dropped.may_match(filter) && !self.table.contains_key(filter)
        };
        self.unread_until.is_some_and(|at| at >= oldest)
            || self.dropped.as_ref().is_some_and(has_dropped)
    }

    /// The values of the filter's topics that follow the topic `after`.
    pub(super) fn matching(&self, filter: &str, after: &str) -> impl Iterator<Item = &LastValue> {
        let prefix = fingerprint::fixed_prefix(filter);
        let first = match after < prefix {
            true => Included(prefix),
            false => Excluded(after),
        };
        let later = self.table.range::<str, _>((first, Unbounded));
        later
            .take_while(move |(name, _)| name.starts_with(prefix))
            .filter(move |(name, _)| topic::matches(filter, name))
            .map(|(_, value)| value)
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes + self.dropped.as_ref().map_or(0, |it| it.bits.len())
    }
}
