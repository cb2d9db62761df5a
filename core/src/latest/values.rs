//! The table of a view: each topic's value, and what the view and the application know about it.
//!
//! Lookups and keys let facts overtake each other, so each fact carries its offset in the station's
//! log, and the greatest offset wins. A last value has the offset at which its subscription began.
//! A topic without a value keeps its entry until the next load, so that no older fact fills it.
//!
//! A *load* reads all last values from the station. If it is uncertain whether a later fact has
//! become the station's last value, its topic is *doubtful*, and the view reads it again with a
//! *question*. The queue of changes has each topic at most once, so an application that takes no
//! changes cannot make it outgrow the table. At the limit on topics or bytes, the topic is left
//! without a value, and the view reports the loss.

use alloc::collections::VecDeque;
use alloc::string::String;
use core::mem;

use super::Change;
use super::writers::{Prediction, Writers};
use crate::api::delivery::ViewPart;
use crate::api::request::NULL;
use crate::code::DropReason;
use crate::collections::btree::BTreeMap;
use crate::{ClientLimits, Delivery, WallMs};

/// Up to this many doubtful topics are read one by one, and so is an eighth of a large table.
const FEW_TOPICS: usize = 16;

/// Whether the station must confirm a topic's value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Doubt {
    #[default]
    None,
    Queued,
    /// A subscription has asked for the last value. If it brings none, the topic has none.
    Asked,
}

#[derive(Debug, Default)]
struct Entry {
    value: Option<Delivery>,
    /// Facts up to this offset cannot replace the value.
    offset: u64,
    writers: Writers,
    doubt: Doubt,
    /// Whether the topic is in the queue of changes.
    is_changed: bool,
    /// Whether the last change that the application took gave the topic a value.
    is_shown: bool,
}

/// What depends on the values of all entries.
#[derive(Debug, Default)]
struct Totals {
    changed: VecDeque<String>,
    bytes: usize,
    /// No value expires before this time.
    next_expiry: Option<WallMs>,
}

impl Totals {
    fn set(&mut self, topic: &str, entry: &mut Entry, value: Option<Delivery>) {
        let is_new = entry.value.as_ref().map(Delivery::tbs) != value.as_ref().map(Delivery::tbs);
        if is_new && !mem::replace(&mut entry.is_changed, true) {
            self.changed.push_back(topic.into());
        }
        if let Some(end) = value.as_ref().and_then(expiry) {
            self.next_expiry = Some(self.next_expiry.map_or(end, |next| next.min(end)));
        }
        self.bytes = self.bytes - weight(&entry.value) + weight(&value);
        entry.value = value;
    }
}

#[derive(Debug)]
pub(super) struct Values {
    entries: BTreeMap<String, Entry>,
    totals: Totals,
    doubtful: VecDeque<String>,
    /// When the last load began.
    since: WallMs,
    max_topics: usize,
    max_bytes: usize,
}

impl Values {
    pub(super) fn new(limits: &ClientLimits) -> Self {
        Self {
            entries: BTreeMap::new(),
            totals: Totals::default(),
            doubtful: VecDeque::new(),
            since: WallMs::new(0),
            max_topics: limits.lanes,
            max_bytes: limits.held_bytes,
        }
    }

    pub(super) fn get(&self, topic: &str) -> Option<&Delivery> {
        self.entries.get(topic)?.value.as_ref()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Delivery> {
        self.entries.values().filter_map(|it| it.value.as_ref())
    }

    /// Forgets all but the values, because the next offsets may be those of another log.
    pub(super) fn begin_load(&mut self, now: WallMs) {
        self.since = now;
        self.doubtful.clear();
        for entry in self.entries.values_mut() {
            (entry.offset, entry.writers, entry.doubt) = (0, Writers::default(), Doubt::Asked);
        }
        self.entries
            .retain(|_, entry| entry.value.is_some() || entry.is_shown);
        let entries = &self.entries;
        self.totals.changed.retain(|it| entries.contains_key(&**it));
    }

    /// Applies a last value, or a fact of the stream. The error names the limit that leaves its
    /// topic without a value.
    pub(super) fn apply(&mut self, now: WallMs, fact: &Delivery) -> Result<(), DropReason> {
        let (topic, is_last) = (fact.topic(), fact.view_part == Some(ViewPart::LastValue));
        if !self.entries.contains_key(topic) && self.entries.len() < self.max_topics {
            self.entries.insert(topic.into(), Entry::default());
        }
        let entry = self.entries.get_mut(topic).ok_or(DropReason::LanesFull)?;
        let prediction = match is_last {
            true => Prediction::Certain,
            false => entry.writers.predict(fact, self.since),
        };
        entry.writers.record(fact, prediction);
        if is_last && entry.doubt == Doubt::Asked {
            entry.doubt = Doubt::None;
        }
        if fact.place < entry.offset || fact.place == entry.offset && !is_last {
            return Ok(());
        }
        if prediction != Prediction::Certain {
            // The view shows a likely value at once. Any other waits for the station's answer.
            let date = entry.value.as_ref().map(Delivery::published_at);
            let must_wait = prediction == Prediction::Unlikely || Some(fact.published_at()) < date;
            match mem::replace(&mut entry.doubt, Doubt::Queued) {
                Doubt::Queued => {}
                _ if must_wait => self.doubtful.push_front(topic.into()),
                _ => self.doubtful.push_back(topic.into()),
            }
            if must_wait {
                return Ok(());
            }
        }
        let is_value = fact.unopened().is_none() && fact.payload() != NULL;
        let value = (is_value && !has_expired(now, fact)).then(|| fact.clone());
        let fits = self.totals.bytes - weight(&entry.value) + weight(&value) <= self.max_bytes;
        entry.offset = fact.place;
        self.totals.set(topic, entry, value.filter(|_| fits));
        fits.then_some(()).ok_or(DropReason::BytesFull)
    }

    pub(super) fn has_doubts(&self) -> bool {
        !self.doubtful.is_empty()
    }

    /// Returns what to read next: one doubtful topic, or the whole `filter` if there are many.
    pub(super) fn ask(&mut self, filter: &str) -> String {
        let are_few = self.doubtful.len() <= FEW_TOPICS.max(self.entries.len() / 8);
        while let Some(topic) = self.doubtful.pop_front() {
            if let Some(entry) = self.entries.get_mut(&*topic) {
                entry.doubt = Doubt::Asked;
            }
            if are_few {
                return topic;
            }
        }
        filter.into()
    }

    /// Queues a topic again if its question has had no answer so far.
    pub(super) fn ask_again(&mut self, topic: &str) {
        if let Some(entry) = self.entries.get_mut(topic)
            && entry.doubt == Doubt::Asked
        {
            entry.doubt = Doubt::Queued;
            self.doubtful.push_back(topic.into());
        }
    }

    /// Ends a load or a question. The topics that it has not brought had no value at `offset`.
    pub(super) fn remove_unanswered(&mut self, offset: u64) {
        for (topic, entry) in self.entries.iter_mut() {
            if entry.doubt == Doubt::Asked {
                entry.doubt = Doubt::None;
                if entry.offset <= offset {
                    entry.offset = offset;
                    self.totals.set(topic, entry, None);
                }
            }
        }
    }

    /// Removes the expired values, and returns when to do that next.
    pub(super) fn expire(&mut self, now: WallMs) -> Option<WallMs> {
        // Rounding up to a second limits how often the whole table is examined.
        let due = |end: WallMs| end.saturating_add(1000 - end.as_millis() % 1000);
        if due(self.totals.next_expiry?) <= now {
            self.totals.next_expiry = None;
            for (topic, entry) in self.entries.iter_mut() {
                if let Some(fact) = entry.value.as_ref().filter(|fact| fact.has_ttl) {
                    let value = (!has_expired(now, fact)).then(|| fact.clone());
                    self.totals.set(topic, entry, value);
                }
            }
        }
        self.totals.next_expiry.map(due)
    }

    /// The number of topics in the queue of changes.
    pub(super) fn changes(&self) -> usize {
        self.totals.changed.len()
    }

    /// Takes a topic from that queue. A value that has come and gone unseen is no change.
    pub(super) fn take_change(&mut self) -> Option<Change> {
        let topic = self.totals.changed.pop_front()?;
        let entry = self.entries.get_mut(&*topic)?;
        entry.is_changed = false;
        let was_shown = mem::replace(&mut entry.is_shown, entry.value.is_some());
        match &entry.value {
            Some(fact) => Some(Change::Set(fact.clone())),
            None => was_shown.then_some(Change::Removed(topic)),
        }
    }

    /// An estimate in bytes, which allows as much for a name and its writers as for their entry.
    pub(super) fn memory(&self) -> usize {
        self.totals.bytes + 2 * self.entries.len() * size_of::<Entry>()
    }
}

/// Only a value with an explicit time to live expires.
fn expiry(fact: &Delivery) -> Option<WallMs> {
    fact.has_ttl.then(|| fact.expires_at())
}

pub(super) fn has_expired(now: WallMs, fact: &Delivery) -> bool {
    expiry(fact).is_some_and(|end| end < now)
}

fn weight(value: &Option<Delivery>) -> usize {
    value.as_ref().map_or(0, Delivery::weight)
}
