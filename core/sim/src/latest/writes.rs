//! What the writers have published, and which of two writes came first.
//!
//! The stations of a mesh may store concurrent writes in any order. One write *precedes* another if
//! it had ended a second before the other began, and if the writers' clocks agree on that order. A
//! write has *ended* once it is settled and no partition can still hold a copy of it.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use tidings::{Duration, Instant, Outcome, Ticket, WallMs};

use super::draw::Payload;
use super::key_of;

/// Longer than a fact needs to reach every linked station.
const SPREAD: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Write {
    pub(super) writer: usize,
    pub(super) ticket: Ticket,
    pub(super) topic: String,
    /// The act that has published it, which is also its payload.
    pub(super) number: u64,
    pub(super) payload: Payload,
    pub(super) began: Instant,
    pub(super) date: WallMs,
}

#[derive(Debug)]
struct Tracked {
    write: Write,
    is_settled: bool,
    is_accepted: bool,
    /// Whether a store has gone back in time since the write began.
    may_be_lost: bool,
    ended: Option<Instant>,
}

impl Tracked {
    fn precedes(&self, later: &Self) -> bool {
        let has_spread = |ended: Instant| ended.saturating_add(SPREAD) <= later.write.began;
        self.ended.is_some_and(has_spread) && self.write.date < later.write.date
    }
}

#[derive(Debug, Default)]
pub(super) struct Writes {
    all: Vec<Tracked>,
    /// The topics on which a writer has used a number twice. Stations pass over such writes.
    rewound: BTreeSet<String>,
}

impl Writes {
    pub(super) fn add(&mut self, write: Write) {
        self.all.push(Tracked {
            write,
            is_settled: false,
            is_accepted: false,
            may_be_lost: false,
            ended: None,
        });
    }

    pub(super) fn rewind(&mut self, topic: &str) {
        self.rewound.insert(topic.into());
    }

    pub(super) fn settle(&mut self, writer: usize, ticket: Ticket, outcome: Outcome) {
        for open in self.open_of(writer).filter(|it| it.write.ticket == ticket) {
            open.is_settled = true;
            open.is_accepted = matches!(outcome, Outcome::Routed { .. });
        }
    }

    /// Settles the writes of a writer that has crashed.
    pub(super) fn abandon(&mut self, writer: usize) {
        self.open_of(writer).for_each(|open| open.is_settled = true);
    }

    fn open_of(&mut self, writer: usize) -> impl Iterator<Item = &mut Tracked> {
        let all = self.all.iter_mut();
        all.filter(move |it| it.write.writer == writer && !it.is_settled)
    }

    /// Ends the settled writes, at a time without partitions.
    pub(super) fn end_settled(&mut self, now: Instant) {
        for settled in self.all.iter_mut().filter(|it| it.is_settled) {
            settled.ended.get_or_insert(now);
        }
    }

    pub(super) fn handle_restore(&mut self) {
        self.all.iter_mut().for_each(|it| it.may_be_lost = true);
    }

    /// Whether a station may have passed over a write, or lost one.
    pub(super) fn has_irregularity(&self) -> bool {
        !self.rewound.is_empty() || self.all.iter().any(|it| it.may_be_lost)
    }

    /// The write that every station must have as a topic's last value, if there is one.
    pub(super) fn last(&self, topic: &str) -> Option<&Write> {
        let mut newest_first = self.of(topic).rev();
        let last = newest_first.next()?;
        let is_stored = last.is_accepted && !last.may_be_lost;
        (is_stored && newest_first.all(|it| it.precedes(last))).then_some(&last.write)
    }

    /// A write that follows this act's, and that a station has accepted, even if it has lost it.
    pub(super) fn replacement(&self, topic: &str, number: u64) -> Option<&Write> {
        let accepted = self.of(topic).filter(|it| it.is_accepted);
        let mut writes = accepted.map(|it| &it.write);
        writes.rfind(|it| self.precedes(topic, number, it.number) && !self.is_outdated(it))
    }

    /// Whether another process with the same key has given the topic a later date, because its
    /// clock is ahead. A station may then take this write for a late copy (history.md).
    fn is_outdated(&self, write: &Write) -> bool {
        let earlier = self.of(&write.topic).map(|it| &it.write);
        earlier.take_while(|it| it.number < write.number).any(|it| {
            let is_twin = it.writer != write.writer && key_of(it.writer) == key_of(write.writer);
            is_twin && it.date >= write.date
        })
    }

    /// Whether the write of one act precedes that of another.
    pub(super) fn precedes(&self, topic: &str, earlier: u64, later: u64) -> bool {
        let find = |number| self.of(topic).find(|it| it.write.number == number);
        let both = find(earlier).zip(find(later));
        both.is_some_and(|(earlier, later)| earlier.precedes(later))
    }

    fn of(&self, topic: &str) -> impl DoubleEndedIterator<Item = &Tracked> {
        let is_regular = !self.rewound.contains(topic);
        let all = self.all.iter();
        all.filter(move |it| is_regular && it.write.topic == topic)
    }
}
