//! Every fact that was published or delivered, and what has become of its publication.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Index;

use super::{Moment, SKEW_MS};
use crate::collections::btree::BTreeMap;
use crate::journal::{Fact, Label, Run, Seen};
use crate::{NodeId, Notice, SequenceId, Ticket, WallMs};

const DEFAULT_TTL_MS: u64 = 10 * 60 * 1000;

/// What the rules ask about a fact.
impl Fact {
    /// The last time at which a receiver accepts the fact as fresh.
    pub fn expiry(&self) -> WallMs {
        let ttl = self.ttl_ms.unwrap_or(DEFAULT_TTL_MS);
        self.date.saturating_add(ttl + SKEW_MS)
    }

    /// Whether it has an explicit time to live, which has passed on a clock that shows `clock`.
    pub(super) fn has_outlived_ttl(&self, clock: WallMs) -> bool {
        self.ttl_ms.is_some() && self.expiry() < clock
    }

    pub(super) fn is_null(&self) -> bool {
        self.payload == Self::digest(&[0xf6])
    }

    /// Whether it belongs to a sequence whose order a subscriber can know.
    pub(super) fn is_numbered(&self) -> bool {
        self.of.epoch > 0 && !self.is_anycast
    }

    pub(super) fn number(&self) -> Number {
        number(&self.of, self.seq)
    }
}

/// A publisher, a topic, an epoch and a sequence number.
pub(super) type Number = (NodeId, String, u64, u64);

pub(super) fn number(of: &SequenceId, seq: u64) -> Number {
    (of.publisher, of.topic.clone(), of.epoch, seq)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FactId(usize);

/// An item whose fact is in `Facts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Item {
    Fact { id: FactId, is_late: bool },
    Notice(Box<Notice>),
}

impl Item {
    pub(super) fn fact(&self) -> Option<FactId> {
        match self {
            Self::Fact { id, .. } => Some(*id),
            Self::Notice(_) => None,
        }
    }
}

#[derive(Debug)]
pub(super) struct Known {
    pub(super) id: FactId,
    pub(super) fact: Fact,
    /// `None` if the fact was only delivered.
    pub(super) published: Option<Moment>,
    /// When its publisher has learned that a station accepted it.
    pub(super) accepted: Option<Moment>,
    /// Whether it is unsealed, although its group may require sealing.
    pub(super) is_unsealed: bool,
    /// Whether an outbox has it, which may sign it again. `fact` has the latest dates.
    is_stored: bool,
}

impl Known {
    /// Whether `fact` is a copy of this one, or a twin from its outbox.
    pub(super) fn is(&self, fact: &Fact) -> bool {
        let own = &self.fact;
        let is_twin = || {
            (own.realm, &own.of, own.seq, own.payload)
                == (fact.realm, &fact.of, fact.seq, fact.payload)
        };
        own == fact || self.is_stored && is_twin()
    }
}

#[derive(Debug, Default)]
pub(super) struct Facts {
    /// By `FactId`.
    all: Vec<Known>,
    by_number: BTreeMap<Number, Vec<FactId>>,
    /// When each number has first reached each node.
    arrivals: BTreeMap<(NodeId, Number), Moment>,
    unsettled: BTreeMap<(Run, Ticket), FactId>,
}

impl Facts {
    /// Returns the same id for each copy of a fact.
    pub(super) fn add(&mut self, fact: Fact) -> FactId {
        let ids = self.by_number.entry(fact.number()).or_default();
        if let Some(id) = ids.iter().find(|id| self.all[id.0].is(&fact)) {
            return *id;
        }
        let id = FactId(self.all.len());
        ids.push(id);
        self.all.push(Known {
            id,
            fact,
            published: None,
            accepted: None,
            is_unsealed: false,
            is_stored: false,
        });
        id
    }

    pub(super) fn intern(&mut self, item: Seen) -> Item {
        match item {
            Seen::Fact { fact, is_late } => {
                let id = self.add(fact);
                Item::Fact { id, is_late }
            }
            Seen::Notice(notice) => Item::Notice(notice),
        }
    }

    pub(super) fn publish(&mut self, at: Moment, fact: Fact, ticket: Option<(Run, Ticket)>) {
        let id = self.add(fact);
        self.all[id.0].published.get_or_insert(at);
        if let Some(ticket) = ticket {
            self.unsettled.insert(ticket, id);
        }
    }

    /// Moves a fact that has not left its publisher to another epoch.
    pub(super) fn renumber(&mut self, fact: Fact, epoch: u64) {
        let (number, id) = (fact.number(), self.add(fact));
        let mut others = self.by_number.remove(&number).unwrap_or_default();
        others.retain(|other| *other != id);
        if !others.is_empty() {
            self.by_number.insert(number, others);
        }
        let fact = &mut self.all[id.0].fact;
        fact.of.epoch = epoch;
        self.by_number.entry(fact.number()).or_default().push(id);
    }

    /// Records that an outbox has numbered a fact, or signed it with these dates.
    pub(super) fn publish_stored(&mut self, at: Moment, fact: Fact) -> FactId {
        let id = self.add(fact.clone());
        let known = &mut self.all[id.0];
        known.published.get_or_insert(at);
        (known.fact, known.is_stored) = (fact, true);
        id
    }

    /// The fact of a ticket whose client has yet to report the outcome.
    pub(super) fn unsettled(&self, ticket: (Run, Ticket)) -> Option<FactId> {
        self.unsettled.get(&ticket).copied()
    }

    /// Records the outcome of a ticket, and returns its fact.
    pub(super) fn settle(
        &mut self,
        at: Moment,
        ticket: (Run, Ticket),
        is_accepted: bool,
    ) -> Option<FactId> {
        let id = self.unsettled.remove(&ticket)?;
        if is_accepted {
            self.accept(at, id);
        }
        Some(id)
    }

    pub(super) fn accept(&mut self, at: Moment, id: FactId) {
        self.all[id.0].accepted.get_or_insert(at);
    }

    pub(super) fn arrive(&mut self, at: Moment, node: NodeId, label: &Label) {
        let key = (node, number(&label.of, label.seq));
        self.arrivals.entry(key).or_insert(at);
    }

    /// A time by which a station had accepted a fact. If its publisher has never learnt that, its
    /// arrival at `node` shows it too.
    pub(super) fn acceptance(&self, known: &Known, node: NodeId) -> Option<Moment> {
        let arrival = || self.arrivals.get(&(node, known.fact.number())).copied();
        known.accepted.or_else(arrival)
    }

    pub(super) fn mark_unsealed(&mut self, fact: Fact) {
        let id = self.add(fact);
        self.all[id.0].is_unsealed = true;
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Known> {
        self.all.iter()
    }

    /// The facts that were published, each with the moment of that.
    pub(super) fn published(&self) -> impl Iterator<Item = (Moment, &Known)> {
        self.all.iter().filter_map(|it| Some((it.published?, it)))
    }

    pub(super) fn count(&self) -> usize {
        self.all.len()
    }

    /// The most sequences that a reader can have met.
    pub(super) fn count_sequences(&self) -> usize {
        self.sequences().len()
    }

    /// The most sequences that one publisher has on one topic.
    pub(super) fn most_epochs(&self) -> usize {
        let sequences = self.sequences();
        let lanes = sequences.chunk_by(|a, b| (a.0, &a.1) == (b.0, &b.1));
        lanes.map(<[_]>::len).max().unwrap_or(0)
    }

    /// The first number of each sequence. Each fact without an epoch may begin one.
    fn sequences(&self) -> Vec<&Number> {
        let mut numbers = Vec::from_iter(self.by_number.keys());
        numbers.dedup_by(|a, b| a.2 > 0 && (a.0, &a.1, a.2) == (b.0, &b.1, b.2));
        numbers
    }

    /// The published facts of a sequence from `first` to `last`, in the order of their numbers.
    pub(super) fn numbered(&self, of: &SequenceId, first: u64, last: u64) -> Vec<&Known> {
        self.between(number(of, first), number(of, last))
    }

    /// The published facts of the same publisher and topic, from the epoch and number of `fact` on.
    pub(super) fn onwards(&self, fact: &Fact) -> Vec<&Known> {
        let end = (fact.of.publisher, fact.of.topic.clone(), u64::MAX, u64::MAX);
        self.between(fact.number(), end)
    }

    fn between(&self, first: Number, last: Number) -> Vec<&Known> {
        let mut found = Vec::new();
        if first <= last {
            for (_, ids) in self.by_number.range(first..=last) {
                found.extend(ids.iter().map(|id| &self[*id]));
            }
        }
        found.retain(|it| it.published.is_some() && !it.fact.is_anycast);
        found
    }
}

impl Index<FactId> for Facts {
    type Output = Known;

    fn index(&self, id: FactId) -> &Known {
        &self.all[id.0]
    }
}
