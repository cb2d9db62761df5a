//! The table of a view: each topic's value, and what the view and the application know about it.
//!
//! Lookups and keys let facts overtake each other, so each fact carries its offset in the station's
//! log, and the greatest offset wins. A last value has the offset at which its subscription began.
//! A topic without a value keeps its entry, so that no older fact fills it unnoticed. A load drops
//! such entries if the table is over half full.
//!
//! A *load* reads all last values from the station. If it is uncertain whether a later fact has
//! become the station's last value, its topic is *doubtful*, and the view reads it again with a
//! *question*. The queue of changes has each topic at most once, so an application that takes no
//! changes cannot make it outgrow the table. At the limit on topics or bytes, the topic is left
//! without a value, and the view reports the loss.

use alloc::collections::VecDeque;
use alloc::string::String;
use core::mem;
use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::Relaxed;

use super::Change;
use super::past::Past;
use super::writers::{Prediction, Writers};
use crate::api::delivery::ViewPart;
use crate::api::request::NULL;
use crate::code::DropReason;
use crate::collections::btree::LargeMap;
use crate::wire::{SKEW_MS, Via};
use crate::{ClientLimits, Delivery, NodeId, WallMs};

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
    /// The station's last value is not dated after this, as far as the view knows.
    date: WallMs,
    /// Whether the station has copied the newest fact from a peer.
    is_copied: bool,
    writers: Writers,
    past: Past,
    doubt: Doubt,
    /// Whether the present load or question has found a fact that has outlived its time to live.
    is_cleared: bool,
    /// Whether the topic is in the queue of changes.
    is_changed: bool,
    /// Whether the application believes that the topic has a value. Reading the value sets this
    /// too, through a shared reference.
    is_shown: AtomicBool,
}

impl Entry {
    fn read(&self) -> Option<&Delivery> {
        let value = self.value.as_ref()?;
        self.is_shown.store(true, Relaxed);
        Some(value)
    }

    /// Whether a load or a question that began at `offset` has yet to bring a fact for it.
    fn is_unanswered(&self, offset: u64) -> bool {
        self.doubt == Doubt::Asked && self.offset <= offset
    }

    /// Judges a fact of the stream. The station has seen more than the view if it
    /// `follows_refused`.
    fn predict(&self, fact: &Delivery, since: WallMs, follows_refused: bool) -> Prediction {
        // A station that catches up with a peer passes over what is dated before its value.
        let may_be_backlog = fact.via() == Via::Mesh && fact.published_at() < self.date;
        match self.writers.predict(fact, since) {
            _ if may_be_backlog || self.past.is_outdated(fact) => Prediction::Unlikely,
            Prediction::Certain if follows_refused => Prediction::Likely,
            prediction => prediction,
        }
    }

    /// Queues a question. An urgent one goes first.
    fn question(&mut self, topic: &str, is_urgent: bool, doubtful: &mut VecDeque<String>) {
        match mem::replace(&mut self.doubt, Doubt::Queued) {
            Doubt::Queued => {}
            _ if is_urgent => doubtful.push_front(topic.into()),
            _ => doubtful.push_back(topic.into()),
        }
    }
}

/// What depends on the values of all entries.
#[derive(Debug, Default)]
struct Totals {
    changed: VecDeque<String>,
    bytes: usize,
    /// No value expires before this time.
    next_expiry: Option<WallMs>,
    /// Whether the present load reads a log that may lack entries which the view had reached.
    is_log_shorter: bool,
    /// The earliest date from which facts may be lost, if a topic has gone back.
    lost_since: Option<WallMs>,
}

impl Totals {
    fn set(&mut self, topic: &str, entry: &mut Entry, value: Option<Delivery>) {
        let is_new = entry.value.as_ref().map(Delivery::tbs) != value.as_ref().map(Delivery::tbs);
        if is_new && !mem::replace(&mut entry.is_changed, true) {
            self.changed.push_back(topic.into());
        }
        if is_new && self.is_log_shorter {
            let both = entry.value.iter().chain(&value);
            both.for_each(|fact| self.add_loss(fact));
        }
        if let Some(end) = value.as_ref().and_then(expiry) {
            self.next_expiry = Some(self.next_expiry.map_or(end, |next| next.min(end)));
        }
        self.bytes = self.bytes - weight(&entry.value) + weight(&value);
        entry.value = value;
    }

    fn add_loss(&mut self, since: &Delivery) {
        let date = since.published_at();
        self.lost_since = Some(self.lost_since.map_or(date, |earlier| earlier.min(date)));
    }
}

#[derive(Debug)]
pub(super) struct Values {
    entries: LargeMap<String, Entry>,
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
            entries: LargeMap::new(),
            totals: Totals::default(),
            doubtful: VecDeque::new(),
            since: WallMs::new(0),
            max_topics: limits.lanes,
            max_bytes: limits.held_bytes,
        }
    }

    pub(super) fn get(&self, topic: &str) -> Option<&Delivery> {
        self.entries.get(topic)?.read()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Delivery> {
        self.entries.values().filter_map(Entry::read)
    }

    /// Like `iter`, but the values do not count as shown.
    #[cfg(feature = "testbed")]
    pub(super) fn peek(&self) -> impl Iterator<Item = &Delivery> {
        self.entries
            .values()
            .filter_map(|entry| entry.value.as_ref())
    }

    /// The offset up to which a topic's facts are outdated. `None` if the topic has no entry.
    pub(super) fn offset_of(&self, topic: &str) -> Option<u64> {
        Some(self.entries.get(topic)?.offset)
    }

    /// If a last value may be older than what its topic has, returns by when that was stored.
    pub(super) fn may_go_back(&self, fact: &Delivery) -> Option<WallMs> {
        self.entries.get(fact.topic())?.past.may_go_back(fact)
    }

    /// Forgets what it knows of the log, because the next offsets may be those of another one.
    pub(super) fn begin_load(&mut self, now: WallMs) {
        self.since = now;
        self.doubtful.clear();
        for entry in self.entries.values_mut() {
            (entry.offset, entry.writers, entry.doubt) = (0, Writers::default(), Doubt::Asked);
            (entry.date, entry.is_copied) = (WallMs::new(0), false);
            entry.is_cleared = false;
            entry.past.begin_load();
        }
        if self.entries.len() > self.max_topics / 2 {
            self.entries
                .retain(|_, entry| entry.value.is_some() || entry.is_shown.load(Relaxed));
            let entries = &self.entries;
            self.totals.changed.retain(|it| entries.contains_key(&**it));
        }
    }

    /// Sets whether the log may lack entries. While it may, every change of a value is a loss.
    pub(super) fn set_log_shorter(&mut self, is_shorter: bool) {
        self.totals.is_log_shorter = is_shorter;
    }

    /// Returns once, after topics have gone back, from when facts may be lost.
    pub(super) fn take_loss(&mut self) -> Option<WallMs> {
        self.totals.lost_since.take()
    }

    /// Gives a topic an entry, if there is room.
    fn add(&mut self, topic: &str) {
        if !self.entries.contains_key(topic) && self.entries.len() < self.max_topics {
            self.entries.insert(topic.into(), Entry::default());
        }
    }

    /// Applies a last value, or a fact of the stream. The error names the limit that leaves its
    /// topic without a value.
    pub(super) fn apply(
        &mut self,
        now: WallMs,
        fact: &Delivery,
        follows_refused: bool,
    ) -> Result<(), DropReason> {
        let (topic, is_last) = (fact.topic(), fact.view_part == Some(ViewPart::LastValue));
        self.add(topic);
        let entry = self.entries.get_mut(topic).ok_or(DropReason::LanesFull)?;
        let prediction = match is_last {
            true => Prediction::Certain,
            false => entry.predict(fact, self.since, follows_refused),
        };
        entry.writers.record(fact, prediction);
        if is_last && entry.doubt == Doubt::Asked {
            entry.doubt = Doubt::None;
        }
        let date = fact.published_at();
        let (is_dated_earlier, is_dated_later) = (date < entry.date, date > entry.date);
        entry.date = date.max(entry.date);
        if fact.place < entry.offset || fact.place == entry.offset && !is_last {
            // The station may have passed over the fact that has overtaken this one.
            if entry.is_copied && is_dated_later {
                entry.question(topic, true, &mut self.doubtful);
            }
            return Ok(());
        }
        if prediction != Prediction::Certain {
            // The view shows a likely value at once. Any other waits for the station's answer.
            let shown = entry.value.as_ref().map(Delivery::published_at);
            let must_wait =
                prediction == Prediction::Unlikely || is_dated_earlier || Some(date) < shown;
            entry.question(topic, must_wait, &mut self.doubtful);
            if must_wait {
                return Ok(());
            }
        } else if entry.doubt != Doubt::Queued {
            entry.date = date;
        }
        entry.is_copied = !is_last && fact.via() == Via::Mesh;
        if entry.past.record(now, fact) {
            self.totals.add_loss(fact);
        }
        let is_value = fact.unopened().is_none() && fact.payload() != NULL;
        let value = (is_value && !fact.has_outlived_ttl(now)).then(|| fact.clone());
        let fits = self.totals.bytes - weight(&entry.value) + weight(&value) <= self.max_bytes;
        entry.offset = fact.place;
        self.totals.set(topic, entry, value.filter(|_| fits));
        fits.then_some(()).ok_or(DropReason::BytesFull)
    }

    /// Learns that the station has a fact of this publisher that the view does not get to see.
    pub(super) fn handle_refused(&mut self, topic: &str, publisher: NodeId) {
        if let Some(entry) = self.entries.get_mut(topic) {
            entry.writers.handle_unseen(publisher);
        }
    }

    /// Queues a question about a topic, which may be new. Fails as [`apply`](Self::apply) does.
    pub(super) fn doubt(&mut self, topic: &str) -> Result<(), DropReason> {
        self.add(topic);
        let entry = self.entries.get_mut(topic).ok_or(DropReason::LanesFull)?;
        entry.question(topic, false, &mut self.doubtful);
        Ok(())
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
            entry.question(topic, false, &mut self.doubtful);
        }
    }

    /// Keeps a topic's value, although the present load or question brings no usable one.
    pub(super) fn keep(&mut self, topic: &str) {
        if let Some(entry) = self.entries.get_mut(topic)
            && entry.doubt == Doubt::Asked
        {
            entry.doubt = Doubt::None;
        }
    }

    /// Learns that a topic's last value has outlived its time to live, as a clearing does.
    pub(super) fn handle_expired(&mut self, topic: &str) {
        if let Some(entry) = self.entries.get_mut(topic) {
            entry.is_cleared = entry.doubt == Doubt::Asked;
        }
    }

    /// The values that a load from `offset` has found neither current, replaced, cleared nor
    /// expired. There are none while every change is a loss anyway.
    pub(super) fn vanished(&self, now: WallMs, offset: u64) -> impl Iterator<Item = &Delivery> {
        let is_unexplained = move |entry: &&Entry| {
            entry.is_unanswered(offset) && !entry.is_cleared && !self.totals.is_log_shorter
        };
        let entries = self.entries.values().filter(is_unexplained);
        let values = entries.filter_map(|entry| entry.value.as_ref());
        values.filter(move |value| expiry_without_skew(value).is_none_or(|end| now < end))
    }

    /// The topics with a value that a load from `offset` has neither confirmed nor replaced.
    pub(super) fn unanswered(&self, offset: u64) -> impl Iterator<Item = &str> {
        self.entries.iter().filter_map(move |(topic, entry)| {
            (entry.value.is_some() && entry.is_unanswered(offset)).then_some(&**topic)
        })
    }

    /// Ends a load or a question. The topics that it has not brought had no value at `offset`,
    /// unless the caller `keeps` their present one.
    pub(super) fn remove_unanswered(
        &mut self,
        offset: u64,
        mut keeps: impl FnMut(&str, Option<&Delivery>) -> bool,
    ) {
        for (topic, entry) in self.entries.iter_mut() {
            if entry.is_unanswered(offset) && !keeps(topic, entry.value.as_ref()) {
                entry.offset = offset;
                self.totals.set(topic, entry, None);
            }
            if entry.doubt == Doubt::Asked {
                entry.doubt = Doubt::None;
            }
            entry.is_cleared = false;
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
                    let value = (!fact.has_outlived_ttl(now)).then(|| fact.clone());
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
        let was_shown = mem::replace(entry.is_shown.get_mut(), entry.value.is_some());
        match &entry.value {
            Some(fact) => Some(Change::Set(fact.clone())),
            None => was_shown.then_some(Change::Removed(topic)),
        }
    }

    /// An estimate in bytes, which allows as much for a name and its sequences as for their entry.
    pub(super) fn memory(&self) -> usize {
        self.totals.bytes + 2 * self.entries.len() * size_of::<Entry>()
    }
}

/// Only a value with an explicit time to live expires.
fn expiry(fact: &Delivery) -> Option<WallMs> {
    fact.has_ttl.then(|| fact.expires_at())
}

/// The end of a time to live, without the five minutes that allow for wrong clocks.
fn expiry_without_skew(fact: &Delivery) -> Option<WallMs> {
    Some(expiry(fact)?.saturating_sub(SKEW_MS))
}

fn weight(value: &Option<Delivery>) -> usize {
    value.as_ref().map_or(0, Delivery::weight)
}
