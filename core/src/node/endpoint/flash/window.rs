//! The oldest records of the store, one for each slot. They are in memory, and are all that the
//! sender sees.
//!
//! The store has one queue for all topics, but the sender wants one for each. So a record gets a
//! *place*, which is such a queue and an index in it, as it is loaded. It leaves the window only
//! once the store has removed it, which keeps its slot reserved until then. Only an acceptance, a
//! `discard` or a reported loss leads to a removal. Any other record stays, and the application
//! hears why.

use alloc::string::String;
use alloc::vec::Vec;

use super::format::{Checksum, Record, Unreadable};
use super::why::{Reason, Why};
use crate::Instant;
use crate::outbox::{QueueId, Signature, Unsendable};

#[derive(Debug)]
pub(super) struct Window {
    /// In the order of the store.
    records: Vec<Loaded>,
    capacity: usize,
    /// Whether the store has no record beyond these.
    is_at_end: bool,
    last_queue: QueueId,
    /// Whether the application has heard that held facts fill the window.
    is_blocked: bool,
}

/// A record in the window.
#[derive(Debug)]
pub(super) struct Loaded {
    pub(super) key: u128,
    state: State,
    /// `None` if this node cannot read the record.
    pub(super) readable: Option<Readable>,
    /// Why it is held or lost.
    reason: Option<Reason>,
    is_reported: bool,
}

/// A record that this node can read, and how far it has got with sending it.
#[derive(Debug)]
pub(super) struct Readable {
    pub(super) checksum: Checksum,
    pub(super) record: Record,
    /// Each form in which a station may have got it.
    pub(super) signatures: Vec<Signature>,
    /// When its time to live has passed, whatever the wall clock says.
    pub(super) expires_at: Option<Instant>,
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
            records: Vec::with_capacity(capacity),
            capacity,
            is_at_end: false,
            last_queue: 0,
            is_blocked: false,
        }
    }

    pub(super) fn wants_record(&self) -> bool {
        !self.is_at_end && self.records.len() < self.capacity
    }

    pub(super) fn last_key(&self) -> Option<u128> {
        self.records.last().map(|loaded| loaded.key)
    }

    pub(super) fn is_store_empty(&self) -> bool {
        self.is_at_end && self.records.is_empty()
    }

    /// Whether the store may have a record that this node could send.
    pub(super) fn may_have_own_facts(&self) -> bool {
        !self.is_at_end || self.records.iter().any(|loaded| loaded.readable.is_some())
    }

    pub(super) fn add(&mut self, key: u128, readable: Readable, hold: Option<Reason>) {
        let record = &readable.record;
        let last_of_topic = self.records.iter().rev().find_map(|loaded| {
            let other = &loaded.readable.as_ref()?.record;
            let is_alike = other.realm == record.realm && other.topic == record.topic;
            loaded.place().filter(|_| is_alike)
        });
        let state = match last_of_topic {
            Some((queue, index)) => State::Queued(queue, index + 1),
            None => {
                self.last_queue = self.last_queue.wrapping_add(1);
                State::Queued(self.last_queue, 0)
            }
        };
        self.push(key, state, Some(readable), hold);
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

    fn push(
        &mut self,
        key: u128,
        state: State,
        readable: Option<Readable>,
        reason: Option<Reason>,
    ) {
        // The store has returned a copy. The outbox asks again after the next removal.
        if self.records.iter().any(|loaded| loaded.key == key) {
            return self.handle_end();
        }
        self.records.push(Loaded {
            key,
            state,
            readable,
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
        let leaving = self.records.iter().find(|loaded| loaded.is_leaving());
        leaving.map(|loaded| loaded.key)
    }

    /// Returns `None` for a lost fact, whose event is its report.
    #[cfg(feature = "testbed")]
    pub(super) fn event_of_removal(&self, key: u128) -> Option<crate::journal::OutboxEvent> {
        use crate::journal::OutboxEvent::{Accepted, GivenUp};
        match self.records.iter().find(|loaded| loaded.key == key)?.state {
            State::Accepted => Some(Accepted(key)),
            State::Discarded => Some(GivenUp(key)),
            _ => None,
        }
    }

    pub(super) fn handle_removed(&mut self, key: u128) {
        self.records.retain(|loaded| loaded.key != key);
        self.look_again();
    }
}

/// The application's side.
impl Window {
    pub(super) fn poll_report(&mut self) -> Option<Report> {
        let is_blocked = self.records.len() == self.capacity
            && self
                .records
                .iter()
                .all(|loaded| self.first_of(loaded).is_held());
        // A fact is reported only at the front of its queue, which is where it can be discarded.
        let is_due = |loaded: &Loaded| {
            !loaded.is_reported
                && loaded.reason.is_some()
                && self.first_of(loaded).key == loaded.key
        };
        let begins_to_block = is_blocked && !self.is_blocked;
        let due = self.records.iter().position(is_due);
        self.is_blocked = is_blocked;
        let loaded = &mut self.records[due.or_else(|| begins_to_block.then_some(0))?];
        loaded.is_reported = true;
        let why = Why {
            topic: (loaded.readable.as_ref()).map(|it| String::clone(&it.record.topic)),
            reason: loaded.reason?,
            is_blocking: is_blocked,
        };
        Some(match loaded.state {
            State::Lost => Report::Lost(loaded.key, why),
            _ => Report::Held(loaded.key, why),
        })
    }

    pub(super) fn discard(&mut self, key: u128) -> bool {
        let is_held = |loaded: &Loaded| loaded.is_held() && self.first_of(loaded).key == key;
        let found = (self.records.iter()).position(|loaded| loaded.key == key && is_held(loaded));
        found
            .inspect(|at| self.records[*at].leave(State::Discarded))
            .is_some()
    }

    /// Holds every topic for as long as the outbox is quiet.
    pub(super) fn explain_quiet(&mut self, is_quiet: bool) {
        let (from, to) = match is_quiet {
            true => (None, Some(Reason::SlotLost)),
            false => (Some(Reason::SlotLost), None),
        };
        for loaded in &mut self.records {
            if loaded.place().is_some() && loaded.reason == from {
                (loaded.reason, loaded.is_reported) = (to, false);
            }
        }
    }

    /// Gives up one record whose time to live has passed. Returns false if there is none.
    ///
    /// This changes the places of others, so the sender must have no record under way.
    pub(super) fn expire(&mut self, now: Instant) -> bool {
        let has_expired = |loaded: &Loaded| loaded.expires_at().is_some_and(|at| at <= now);
        let Some(at) = self.records.iter().position(has_expired) else {
            return false;
        };
        // The sender needs a queue's indices without a gap, and they may only grow.
        let queue = self.records[at].place().map(|(queue, _)| queue);
        for older in &mut self.records[..at] {
            if let State::Queued(of, index) = &mut older.state
                && Some(*of) == queue
            {
                *index += 1;
            }
        }
        self.records[at].set_aside(Unsendable::Expired);
        true
    }

    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.records.iter().filter_map(Loaded::expires_at).min()
    }

    /// The oldest record of the same queue, or else `loaded` itself.
    fn first_of<'a>(&'a self, loaded: &'a Loaded) -> &'a Loaded {
        let first = loaded
            .place()
            .and_then(|(queue, _)| self.queued(queue).next());
        first.map_or(loaded, |(_, first)| first)
    }
}

/// The sender's side.
impl Window {
    /// The key and the record that a slot names.
    pub(super) fn find(&self, checksum: Checksum) -> Option<(u128, &Record)> {
        self.records.iter().find_map(|loaded| {
            let readable = loaded
                .readable
                .as_ref()
                .filter(|it| it.checksum == checksum)?;
            Some((loaded.key, &readable.record))
        })
    }

    /// The queues whose oldest record may be tried.
    pub(super) fn queues(&self) -> impl Iterator<Item = QueueId> {
        let places = self.records.iter().filter_map(Loaded::place);
        (places.map(|(queue, _)| queue)).filter(|queue| self.sendable(*queue).next().is_some())
    }

    /// The records of a queue that may be under way together, with their indices.
    ///
    /// They end before a later epoch. The sender would sign those as one batch when their turn
    /// comes, and a batch's proofs would make every slot longer.
    pub(super) fn sendable(&self, queue: QueueId) -> impl Iterator<Item = (u64, &Readable)> {
        let mut first_epoch = None;
        self.queued(queue).map_while(move |(index, loaded)| {
            let readable = loaded.readable.as_ref()?;
            let epoch = readable.record.epoch;
            let fits = loaded.reason != Some(Reason::BeyondMaxLen);
            (fits && *first_epoch.get_or_insert(epoch) == epoch).then_some((index, readable))
        })
    }

    /// Returns `None` if the application has discarded that record.
    pub(super) fn queued_mut(&mut self, queue: QueueId, index: u64) -> Option<&mut Loaded> {
        (self.records.iter_mut()).find(|loaded| loaded.place() == Some((queue, index)))
    }

    pub(super) fn oldest_mut(&mut self, queue: QueueId) -> Option<&mut Loaded> {
        let (index, _) = self.queued(queue).next()?;
        self.queued_mut(queue, index)
    }

    /// A station has accepted the records before `end` that still have their places.
    pub(super) fn handle_accepted(&mut self, queue: QueueId, end: u64) {
        for loaded in &mut self.records {
            if loaded.place().is_some_and(|it| it.0 == queue && it.1 < end) {
                loaded.leave(State::Accepted);
            }
        }
    }

    fn queued(&self, queue: QueueId) -> impl Iterator<Item = (u64, &Loaded)> {
        self.records.iter().filter_map(move |loaded| {
            let (_, index) = loaded.place().filter(|(of, _)| *of == queue)?;
            Some((index, loaded))
        })
    }
}

impl Readable {
    pub(super) fn new(
        checksum: Checksum,
        record: Record,
        signatures: Vec<Signature>,
        expires_at: Option<Instant>,
    ) -> Self {
        Self {
            checksum,
            record,
            signatures,
            expires_at,
            refusals: 0,
            silent_until: Instant::ORIGIN,
        }
    }
}

impl Loaded {
    pub(super) fn hold(&mut self, reason: Reason) {
        (self.reason, self.is_reported) = (Some(reason), false);
    }

    /// The sender has given this record up. Unless it has expired, another run may yet send it.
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

    fn expires_at(&self) -> Option<Instant> {
        let readable = self.readable.as_ref().filter(|_| !self.is_leaving());
        readable?.expires_at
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
