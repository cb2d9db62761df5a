//! Limits the disk space of the last values that a store keeps after their log entries are gone.
//!
//! A topic's *last value* is its newest publication. For the configured filters, the store keeps it
//! after the retention has removed its entry, unless the publisher has given it a time to live.
//!
//! Nothing removes such a value later, so the station must enforce the limit before it accepts the
//! publication. The quota therefore counts each value from its admission. Only the commit shows
//! whether a new entry replaces its topic's value, so until then the topic counts with the larger
//! of the two sizes.
//!
//! At the limit, the station refuses new topics from its own nodes. It still accepts publications
//! that clear a value, and everything that its peers have accepted. It also accepts replacements,
//! although one that is larger than the old value must fit within a second, higher limit.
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

/// The bytes that one topic takes from the quota.
#[derive(Clone, Copy, Debug, Default)]
struct TopicUsage {
    stored: u64,
    /// The number of the entry that has this stored size.
    number: u64,
    /// The size of its largest entry since the last time that all its entries were committed.
    reserved: u64,
    /// The number of its entries that wait for a commit.
    waiting: usize,
}

impl TopicUsage {
    fn bytes(self) -> u64 {
        self.stored.max(self.reserved)
    }
}

#[derive(Debug)]
struct Waiting {
    number: u64,
    topic: Arc<str>,
    /// 0 if the entry will not be kept beyond the log's retention.
    size: u64,
}

#[derive(Debug)]
pub(super) struct ValueQuota {
    filters: Vec<Arc<str>>,
    /// The size limit of the whole log.
    log_bytes: u64,
    topics: LargeMap<Arc<str>, TopicUsage>,
    /// The bytes of all topics.
    bytes: u64,
    waiting: VecDeque<Waiting>,
    has_warned: bool,
}

impl ValueQuota {
    pub(super) fn new(values: &KeptValues, log_bytes: u64) -> Self {
        let topics = values.topics.iter().map(|(topic, &(number, stored))| {
            let usage = TopicUsage {
                stored,
                number,
                ..TopicUsage::default()
            };
            (Arc::clone(topic), usage)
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
        let mut usages = self.topics.values();
        usages.any(|usage| usage.stored > 0 && usage.number <= removed)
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
        let usage = self.topics.get(publication.topic);
        match usage.map_or(0, |usage| usage.bytes()) {
            0 => self.topics.len() < MAX_TOPICS && self.bytes + size <= self.limit(),
            // An existing value must remain replaceable at the limit, but must not grow until the
            // disk is full.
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
        self.change(&topic, |usage| {
            usage.reserved = usage.reserved.max(size);
            usage.waiting += 1;
        });
        self.waiting.push_back(Waiting {
            number,
            topic,
            size,
        });
    }

    /// Accounts for a successful commit of the entries up to `last`. `late` lists those that have
    /// not become last values, in ascending order.
    pub(super) fn finish(&mut self, last: u64, late: &[u64]) {
        while let Some(entry) = self.waiting.pop_front_if(|entry| entry.number <= last) {
            let is_last_value = late.binary_search(&entry.number).is_err();
            self.release(&entry, is_last_value);
        }
    }

    /// Releases the reservations of all waiting entries after a failed commit.
    pub(super) fn abandon(&mut self) {
        while let Some(entry) = self.waiting.pop_front() {
            self.release(&entry, false);
        }
    }

    /// Releases the reservation of one entry.
    fn release(&mut self, entry: &Waiting, is_last_value: bool) {
        self.change(&entry.topic, |usage| {
            if is_last_value {
                (usage.stored, usage.number) = (entry.size, entry.number);
            }
            usage.waiting -= 1;
            if usage.waiting == 0 {
                usage.reserved = 0;
            }
        });
    }

    fn change(&mut self, topic: &Arc<str>, change: impl FnOnce(&mut TopicUsage)) {
        let usage = self.topics.entry(Arc::clone(topic)).or_default();
        self.bytes -= usage.bytes();
        change(usage);
        self.bytes += usage.bytes();
        if usage.bytes() == 0 && usage.waiting == 0 {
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
        self.topics.len() * 2 * size_of::<(Arc<str>, TopicUsage)>()
            + self.waiting.capacity() * size_of::<Waiting>()
    }
}
