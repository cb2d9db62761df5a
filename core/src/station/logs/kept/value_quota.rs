//! Limits the room of the last values that a store keeps beyond its log.
//!
//! A topic's *last value* is its newest publication. For the configured filters, the store keeps it
//! after the retention has removed its entry, unless the publisher has given it a time to live.
//!
//! No retention ever removes such a value, so the station must refuse it before it is stored. The
//! quota therefore counts a value from its admission on, and not only once the log has removed it.
//! Only the store knows whether an entry replaces its topic's value. Until the commit says so, the
//! topic counts with the larger of the two. At the limit, the station refuses new topics of its own
//! nodes, but it still takes clearings and all that its peers have accepted. It takes replacements
//! too, although one that grows must fit a second, higher limit.
//!
//! A refused publisher gets `not_stored`. The operator gets a warning once a commit finds the
//! values near the limit.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::collections::btree::LargeMap;
use crate::store::KeptValues;
use crate::store::kept_values::{is_kept, kept_size};
use crate::wire::Publication;

/// The station and its store each have the topics in memory, so their number has a limit too.
const MAX_TOPICS: usize = 500_000;

/// The bytes of one topic.
#[derive(Clone, Copy, Debug, Default)]
struct Room {
    stored: u64,
    /// The number of the entry that has this stored size.
    number: u64,
    /// The largest of its entries since it last had none that waited for a commit.
    reserved: u64,
    /// The number of its entries that wait for a commit.
    waiting: usize,
}

impl Room {
    fn bytes(self) -> u64 {
        self.stored.max(self.reserved)
    }
}

#[derive(Debug)]
struct Waiting {
    number: u64,
    topic: Arc<str>,
    /// 0 for an entry that ends with the log.
    size: u64,
}

#[derive(Debug)]
pub(super) struct ValueQuota {
    filters: Vec<Arc<str>>,
    /// The size limit of the whole log.
    log_bytes: u64,
    topics: LargeMap<Arc<str>, Room>,
    /// The bytes of all topics.
    bytes: u64,
    waiting: VecDeque<Waiting>,
    has_warned: bool,
}

impl ValueQuota {
    pub(super) fn new(values: &KeptValues, log_bytes: u64) -> Self {
        let topics = values.topics.iter().map(|(topic, &(number, stored))| {
            let room = Room {
                stored,
                number,
                ..Room::default()
            };
            (Arc::clone(topic), room)
        });
        Self {
            filters: values.filters.clone(),
            log_bytes,
            topics: topics.collect(),
            bytes: values.topics.values().map(|(_, size)| size).sum(),
            waiting: VecDeque::new(),
            has_warned: false,
        }
    }

    pub(super) fn filters(&self) -> &[Arc<str>] {
        &self.filters
    }

    pub(super) fn count(&self) -> u64 {
        self.topics.len() as u64
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Whether a value is older than a log that has `removed` the entries up to this number.
    pub(super) fn has_values_beyond(&self, removed: u64) -> bool {
        let mut rooms = self.topics.values();
        rooms.any(|room| room.stored > 0 && room.number <= removed)
    }

    /// The bytes beyond which new topics are refused.
    pub(super) fn limit(&self) -> u64 {
        self.log_bytes / 4
    }

    /// Whether there is room for a publication of one of the station's nodes.
    #[inline]
    pub(super) fn admits(&self, publication: &Publication<'_>) -> bool {
        let size = kept_size(publication).filter(|_| is_kept(&self.filters, publication.topic));
        let Some(size) = size else {
            return true;
        };
        let room = self.topics.get(publication.topic);
        match room.map_or(0, |room| room.bytes()) {
            0 => self.topics.len() < MAX_TOPICS && self.bytes + size <= self.limit(),
            // A setting must stay changeable at the limit, but its growth must not fill the disk.
            old => size <= old || self.bytes - old + size <= self.log_bytes / 3,
        }
    }

    /// Reserves room for the entry with this number.
    #[inline]
    pub(super) fn reserve(&mut self, number: u64, publication: &Publication<'_>) {
        if !is_kept(&self.filters, publication.topic) {
            return;
        }
        let topic = Arc::from(publication.topic);
        let size = kept_size(publication).unwrap_or(0);
        self.change(&topic, |room| {
            room.reserved = room.reserved.max(size);
            room.waiting += 1;
        });
        self.waiting.push_back(Waiting {
            number,
            topic,
            size,
        });
    }

    /// Ends a commit of the entries up to `last`. The ascending `late` ones replaced no value.
    pub(super) fn finish(&mut self, last: u64, late: &[u64]) {
        while let Some(entry) = self.waiting.pop_front_if(|entry| entry.number <= last) {
            let is_last_value = late.binary_search(&entry.number).is_err();
            self.release(&entry, is_last_value);
        }
    }

    /// Gives up all waiting entries after a failed commit.
    pub(super) fn abandon(&mut self) {
        while let Some(entry) = self.waiting.pop_front() {
            self.release(&entry, false);
        }
    }

    /// Ends the wait of one entry.
    fn release(&mut self, entry: &Waiting, is_last_value: bool) {
        self.change(&entry.topic, |room| {
            if is_last_value {
                (room.stored, room.number) = (entry.size, entry.number);
            }
            room.waiting -= 1;
            if room.waiting == 0 {
                room.reserved = 0;
            }
        });
    }

    fn change(&mut self, topic: &Arc<str>, change: impl FnOnce(&mut Room)) {
        let room = self.topics.entry(Arc::clone(topic)).or_default();
        self.bytes -= room.bytes();
        change(room);
        self.bytes += room.bytes();
        if room.bytes() == 0 && room.waiting == 0 {
            self.topics.remove(topic);
        }
    }

    /// Whether to warn that the values have reached nine tenths of a limit. That happens again only
    /// after they have fallen below eight tenths.
    pub(super) fn warns(&mut self) -> bool {
        let tenths = if self.has_warned { 8 } else { 9 };
        let is_near = self.bytes >= self.limit() / 10 * tenths
            || self.count() >= MAX_TOPICS as u64 / 10 * tenths;
        !core::mem::replace(&mut self.has_warned, is_near) && is_near
    }

    pub(super) fn memory(&self) -> usize {
        self.topics.len() * 2 * size_of::<(Arc<str>, Room)>()
            + self.waiting.capacity() * size_of::<Waiting>()
    }
}
