//! The oldest records of the store, one for each slot. They are in memory, and are all that the
//! sender sees.
//!
//! The store has one queue for all topics, but the sender wants a queue of *rows* for each. So a
//! record gets a *place* as it is loaded. It leaves the window only once the store has removed it,
//! which keeps its slot reserved until then. Only an acceptance, a `discard` or a reported loss
//! leads to a removal. Any other record stays, and the application hears why.

use alloc::string::String;
use alloc::vec::Vec;

use super::format::{Checksum, Record, Unreadable};
use super::why::{Reason, Why};
use crate::Instant;
use crate::outbox::{QueueId, Unsendable};

#[derive(Debug)]
pub(super) struct Window {
    /// In the order of the store.
    entries: Vec<Entry>,
    capacity: usize,
    /// Whether the store has no record beyond these.
    is_at_end: bool,
    last_queue: QueueId,
    /// Whether the application has heard that held facts fill the window.
    is_blocked: bool,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) key: u128,
    state: State,
    /// `None` if this node cannot read the record.
    pub(super) fact: Option<Fact>,
    /// Why it is held or lost.
    reason: Option<Reason>,
    is_reported: bool,
}

#[derive(Debug)]
pub(super) struct Fact {
    pub(super) checksum: Checksum,
    pub(super) record: Record,
    /// How often a station has refused a new signature.
    pub(super) refusals: usize,
    /// No attempt is made before this time.
    pub(super) silent_until: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// It has this queue and index for the sender.
    Queued(QueueId, u64),
    /// This run cannot send it, and later facts go ahead.
    Parked,
    Accepted,
    Discarded,
    Lost,
}

pub(super) enum Report {
    Held(u128, Why),
    Lost(u128, Why),
}

/// The store's side.
impl Window {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            entries: Vec::with_capacity(capacity),
            capacity,
            is_at_end: false,
            last_queue: 0,
            is_blocked: false,
        }
    }

    pub(super) fn wants_record(&self) -> bool {
        !self.is_at_end && self.entries.len() < self.capacity
    }

    pub(super) fn last_key(&self) -> Option<u128> {
        self.entries.last().map(|entry| entry.key)
    }

    pub(super) fn is_store_empty(&self) -> bool {
        self.is_at_end && self.entries.is_empty()
    }

    /// Whether the store may have a record that this node could send.
    pub(super) fn may_have_own_facts(&self) -> bool {
        !self.is_at_end || self.entries.iter().any(|entry| entry.fact.is_some())
    }

    pub(super) fn add(
        &mut self,
        key: u128,
        checksum: Checksum,
        record: Record,
        hold: Option<Reason>,
    ) {
        let last_of_topic = self.entries.iter().rev().find_map(|entry| {
            let other = &entry.fact.as_ref()?.record;
            let is_alike = other.realm == record.realm && other.topic == record.topic;
            entry.place().filter(|_| is_alike)
        });
        let state = match last_of_topic {
            Some((queue, index)) => State::Queued(queue, index + 1),
            None => {
                self.last_queue = self.last_queue.wrapping_add(1);
                State::Queued(self.last_queue, 0)
            }
        };
        let fact = Fact {
            checksum,
            record,
            refusals: 0,
            silent_until: Instant::ORIGIN,
        };
        self.push(key, state, Some(fact), hold);
    }

    pub(super) fn add_unreadable(&mut self, key: u128, fault: Unreadable) {
        let (state, reason) = match fault {
            Unreadable::OtherNode => (State::Parked, Reason::OtherNode),
            Unreadable::OtherVersion => (State::Parked, Reason::OtherVersion),
            Unreadable::Damaged | Unreadable::Empty => {
                (State::Lost, Reason::Unsendable(Unsendable::Damaged))
            }
        };
        self.push(key, state, None, Some(reason));
    }

    fn push(&mut self, key: u128, state: State, fact: Option<Fact>, reason: Option<Reason>) {
        // The store has returned a copy. The outbox asks again after the next removal.
        if self.entries.iter().any(|entry| entry.key == key) {
            return self.handle_end();
        }
        self.entries.push(Entry {
            key,
            state,
            fact,
            reason,
            is_reported: false,
        });
    }

    pub(super) fn handle_end(&mut self) {
        self.is_at_end = true;
    }

    /// The store may have further records now.
    pub(super) fn look_again(&mut self) {
        self.is_at_end = false;
    }

    pub(super) fn next_removal(&self) -> Option<u128> {
        let leaving = self.entries.iter().find(|entry| entry.is_leaving());
        leaving.map(|entry| entry.key)
    }

    /// Returns `None` for a lost fact, whose event is its report.
    #[cfg(feature = "testbed")]
    pub(super) fn event_of_removal(&self, key: u128) -> Option<crate::journal::OutboxEvent> {
        use crate::journal::OutboxEvent::{Accepted, GivenUp};
        match self.entries.iter().find(|entry| entry.key == key)?.state {
            State::Accepted => Some(Accepted(key)),
            State::Discarded => Some(GivenUp(key)),
            _ => None,
        }
    }

    pub(super) fn handle_removed(&mut self, key: u128) {
        self.entries.retain(|entry| entry.key != key);
        self.look_again();
    }
}

/// The application's side.
impl Window {
    pub(super) fn poll_report(&mut self) -> Option<Report> {
        let is_blocked = self.entries.len() == self.capacity
            && self
                .entries
                .iter()
                .all(|entry| self.first_of(entry).is_held());
        // A fact is reported only at the front of its queue, which is where it can be discarded.
        let is_due = |entry: &Entry| {
            !entry.is_reported && entry.reason.is_some() && self.first_of(entry).key == entry.key
        };
        let begins_to_block = is_blocked && !self.is_blocked;
        let due = self.entries.iter().position(is_due);
        self.is_blocked = is_blocked;
        let entry = &mut self.entries[due.or_else(|| begins_to_block.then_some(0))?];
        entry.is_reported = true;
        let why = Why {
            topic: (entry.fact.as_ref()).map(|fact| String::clone(&fact.record.topic)),
            reason: entry.reason?,
            is_blocking: is_blocked,
        };
        Some(match entry.state {
            State::Lost => Report::Lost(entry.key, why),
            _ => Report::Held(entry.key, why),
        })
    }

    pub(super) fn discard(&mut self, key: u128) -> bool {
        let is_held = |entry: &Entry| entry.is_held() && self.first_of(entry).key == key;
        let found = (self.entries.iter()).position(|entry| entry.key == key && is_held(entry));
        found
            .inspect(|at| self.entries[*at].leave(State::Discarded))
            .is_some()
    }

    /// Holds every topic for as long as the outbox is quiet.
    pub(super) fn explain_quiet(&mut self, is_quiet: bool) {
        let (from, to) = match is_quiet {
            true => (None, Some(Reason::SlotLost)),
            false => (Some(Reason::SlotLost), None),
        };
        for entry in &mut self.entries {
            if entry.place().is_some() && entry.reason == from {
                (entry.reason, entry.is_reported) = (to, false);
            }
        }
    }

    /// The oldest entry of the same queue, or else `entry` itself.
    fn first_of<'a>(&'a self, entry: &'a Entry) -> &'a Entry {
        let first = entry.place().and_then(|(queue, _)| self.rows(queue).next());
        first.map_or(entry, |(_, first)| first)
    }
}

/// The sender's side.
impl Window {
    /// The key and the record that a slot names.
    pub(super) fn find(&self, checksum: Checksum) -> Option<(u128, &Record)> {
        self.entries.iter().find_map(|entry| {
            let fact = entry.fact.as_ref().filter(|it| it.checksum == checksum)?;
            Some((entry.key, &fact.record))
        })
    }

    /// The queues whose oldest row may be tried.
    pub(super) fn queues(&self) -> impl Iterator<Item = QueueId> {
        let places = self.entries.iter().filter_map(Entry::place);
        (places.map(|(queue, _)| queue)).filter(|queue| self.sendable(*queue).next().is_some())
    }

    /// The rows of a queue that may be under way together, with their indices.
    ///
    /// They end before a later epoch. The sender would sign those rows as one batch when their turn
    /// comes, and a batch's proofs would make every slot longer.
    pub(super) fn sendable(&self, queue: QueueId) -> impl Iterator<Item = (u64, &Fact)> {
        let mut first_epoch = None;
        self.rows(queue).map_while(move |(index, entry)| {
            let fact = entry.fact.as_ref()?;
            let epoch = fact.record.row.epoch;
            let fits = entry.reason != Some(Reason::BeyondMaxLen);
            (fits && *first_epoch.get_or_insert(epoch) == epoch).then_some((index, fact))
        })
    }

    /// Returns `None` if the application has discarded that row.
    pub(super) fn row_mut(&mut self, queue: QueueId, index: u64) -> Option<&mut Entry> {
        (self.entries.iter_mut()).find(|entry| entry.place() == Some((queue, index)))
    }

    pub(super) fn oldest_mut(&mut self, queue: QueueId) -> Option<&mut Entry> {
        let (index, _) = self.rows(queue).next()?;
        self.row_mut(queue, index)
    }

    /// A station has accepted the rows before `end` that still have their places.
    pub(super) fn handle_accepted(&mut self, queue: QueueId, end: u64) {
        for entry in &mut self.entries {
            if entry.place().is_some_and(|it| it.0 == queue && it.1 < end) {
                entry.leave(State::Accepted);
            }
        }
    }

    fn rows(&self, queue: QueueId) -> impl Iterator<Item = (u64, &Entry)> {
        self.entries.iter().filter_map(move |entry| {
            let (_, index) = entry.place().filter(|(of, _)| *of == queue)?;
            Some((index, entry))
        })
    }
}

impl Entry {
    pub(super) fn hold(&mut self, reason: Reason) {
        (self.reason, self.is_reported) = (Some(reason), false);
    }

    /// The sender has given this row up. Unless it has expired, another run may yet send it.
    pub(super) fn set_aside(&mut self, reason: Unsendable) {
        self.state = match reason {
            Unsendable::Damaged | Unsendable::Expired => State::Lost,
            Unsendable::TooLarge | Unsendable::TooSlow => State::Parked,
        };
        self.hold(Reason::Unsendable(reason));
    }

    fn leave(&mut self, state: State) {
        (self.state, self.reason) = (state, None);
    }

    fn place(&self) -> Option<(QueueId, u64)> {
        match self.state {
            State::Queued(queue, index) => Some((queue, index)),
            _ => None,
        }
    }

    fn is_leaving(&self) -> bool {
        matches!(self.state, State::Accepted | State::Discarded | State::Lost)
    }

    fn is_held(&self) -> bool {
        self.reason.is_some() && !self.is_leaving()
    }
}
