//! Rule 6 for an outbox in flash: a stored fact is owed across runs, until the application has
//! heard that it is lost, or has discarded it.
//!
//! The bed does not settle while an outbox has facts. Once one says that it is empty, a station
//! must have accepted each fact that it still owed. The other rules then owe that fact to the
//! readers.
//!
//! A fact counts as published from when it has its number, so one that has expired in the store
//! explains its `skipped`. All its signatures are one fact, so a second one that arrives is a
//! repeat, and a `conflict` between them has no cause.
//!
//! A reader that cannot compare the payloads reports such a `conflict` if two signatures overlap in
//! their times to live, and the bed's readers would hide that. So rule 8 also holds for the outbox
//! itself: once a signature has reached a reader, the outbox makes no overlapping one, unless it
//! has withdrawn the first.
//!
//! Of an outbox on disk, the checker sees only the sender. Its facts count as published once they
//! are signed, and are owed once a station has accepted them.

use alloc::format;
use alloc::vec::Vec;

use super::facts::{FactId, Facts, Number};
use super::{Checker, Moment, Run, SKEW_MS, Violation};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::journal::{Entry, Fact, OutboxEvent};
use crate::{NodeId, Now, WallMs};

/// An outbox that has lost a slot waits this long, so a longer time to live counts only as far.
const LONGEST_TTL_MS: u64 = 10 * 60 * 1000;

#[derive(Debug, Default)]
pub(super) struct Outboxes {
    /// By the node and the key of each record.
    records: BTreeMap<(NodeId, u128), Record>,
    /// The runs whose outbox has facts, or has not read its store yet.
    busy: BTreeSet<Run>,
    /// The runs whose outbox is in flash, and so reports more exactly than its sender.
    in_flash: BTreeSet<Run>,
    /// The facts that an empty outbox still owed.
    vanished: Vec<(Moment, FactId)>,
    /// When a node that owed facts has started without its slots.
    without_slots: Vec<(Moment, NodeId)>,
    /// When a fact was signed again too early, and the date of its earlier signature.
    overlaps: Vec<(Moment, FactId, WallMs)>,
    /// Each fact that has reached a reader, with the date of that signature.
    arrivals: BTreeSet<(Number, WallMs)>,
}

#[derive(Debug)]
struct Record {
    fact: FactId,
    is_owed: bool,
    /// Those that the outbox has not withdrawn, through all of its runs.
    signatures: Vec<Signature>,
}

#[derive(Debug)]
struct Signature {
    /// The true time at which it was made.
    made: WallMs,
    /// Its date and the end of its time to live, by its node's clock.
    first: WallMs,
    end: WallMs,
}

impl Signature {
    fn of(at: Moment, fact: &Fact) -> Self {
        let end = fact.expiry().saturating_sub(SKEW_MS);
        Self {
            made: at.date,
            first: fact.date,
            end: end.min(fact.date.saturating_add(LONGEST_TTL_MS)),
        }
    }

    /// An outbox that has waited for the longest time is not to blame if its clock goes back.
    fn overlaps(&self, earlier: &Self) -> bool {
        self.first < earlier.end
            && earlier.first < self.end
            && self.made < earlier.made.saturating_add(LONGEST_TTL_MS)
    }
}

impl Outboxes {
    pub(super) fn read(
        &mut self,
        facts: &mut Facts,
        (run, node): (Run, NodeId),
        at: Moment,
        event: OutboxEvent,
    ) {
        match event {
            OutboxEvent::SenderSigned(_) | OutboxEvent::SenderAccepted(..)
                if self.in_flash.contains(&run) => {}
            OutboxEvent::SenderSigned(fact) => _ = facts.publish_stored(at, fact),
            OutboxEvent::SenderAccepted(of, seq) => {
                if let Some(id) = facts.numbered(&of, seq, seq).last().map(|it| it.id) {
                    facts.accept(at, id);
                }
            }
            OutboxEvent::Opened { has_slots } => {
                self.in_flash.insert(run);
                self.busy.insert(run);
                // The outbox writes its slots before its first record.
                if !has_slots && self.owed_by(node).next().is_some() {
                    self.without_slots.push((at, node));
                }
            }
            OutboxEvent::Numbered(key, fact) => {
                self.add_record((run, node), key, facts.publish_stored(at, fact));
            }
            OutboxEvent::Signed(key, fact) => {
                let signature = Signature::of(at, &fact);
                self.add_record((run, node), key, facts.publish_stored(at, fact));
                self.add_signature((node, key), at, signature);
            }
            OutboxEvent::Withdrawn(key, date) => {
                if let Some(record) = self.records.get_mut(&(node, key)) {
                    record.signatures.retain(|it| it.first != date);
                }
            }
            OutboxEvent::Stored(key) => {
                if let Some(record) = self.records.get_mut(&(node, key)) {
                    record.is_owed = true;
                }
            }
            OutboxEvent::Accepted(key) => {
                if let Some(record) = self.records.remove(&(node, key)) {
                    facts.accept(at, record.fact);
                }
            }
            OutboxEvent::GivenUp(key) => self.give_up(node, key),
            OutboxEvent::Idle { is_empty: false } => _ = self.busy.insert(run),
            OutboxEvent::Idle { is_empty: true } => {
                if self.busy.remove(&run) {
                    self.handle_empty(node, at);
                }
            }
        }
    }

    /// Learns that this signature of a fact has reached a reader.
    pub(super) fn handle_arrival(&mut self, fact: &Fact) {
        self.arrivals.insert((fact.number(), fact.date));
    }

    fn add_record(&mut self, (run, node): (Run, NodeId), key: u128, fact: FactId) {
        self.busy.insert(run);
        let record = self.records.entry((node, key)).or_insert_with(|| Record {
            fact,
            is_owed: false,
            signatures: Vec::new(),
        });
        record.fact = fact;
    }

    fn add_signature(&mut self, record: (NodeId, u128), at: Moment, new: Signature) {
        // The outbox may write one signature to its slot several times.
        let is_new = |it: &&mut Record| it.signatures.iter().all(|it| it.first != new.first);
        if let Some(record) = self.records.get_mut(&record).filter(is_new) {
            let overlapped = record.signatures.iter().filter(|it| new.overlaps(it));
            (self.overlaps).extend(overlapped.map(|it| (at, record.fact, it.first)));
            record.signatures.push(new);
        }
    }

    /// After a change of a device's key, the new node discards the records of the old one.
    fn give_up(&mut self, node: NodeId, key: u128) {
        let foreign = self.records.keys().find(|(_, it)| *it == key).copied();
        if self.records.remove(&(node, key)).is_none()
            && let Some(foreign) = foreign
        {
            self.records.remove(&foreign);
        }
    }

    fn handle_empty(&mut self, node: NodeId, at: Moment) {
        for (key, fact) in Vec::from_iter(self.owed_by(node)) {
            self.records.remove(&(node, key));
            self.vanished.push((at, fact));
        }
    }

    fn owed_by(&self, node: NodeId) -> impl Iterator<Item = (u128, FactId)> {
        let records = self.records.range((node, 0)..=(node, u128::MAX));
        records.filter_map(|((_, key), it)| it.is_owed.then_some((*key, it.fact)))
    }

    /// Why a run has not settled, if its outbox is the reason.
    pub(super) fn unsettled(&self, run: Run) -> Option<&'static str> {
        self.busy.contains(&run).then_some("the outbox has facts")
    }
}

/// Gives each numbered fact the dates of its last signature in the same journal.
///
/// While a driver blocks, a reader can get a fact before the checker has the outbox's journal. With
/// the date of its submission, that fact would count as a second one, which never arrives.
pub(super) fn date_by_signatures(entries: &mut [(Now, Entry)]) {
    let mut signed = BTreeMap::new();
    for (_, entry) in entries.iter_mut().rev() {
        match entry {
            Entry::Outbox(OutboxEvent::Signed(key, fact)) => {
                signed.entry(*key).or_insert_with(|| fact.clone());
            }
            Entry::Outbox(OutboxEvent::Numbered(key, fact)) => {
                if let Some(signed) = signed.get(key) {
                    fact.clone_from(signed);
                }
            }
            _ => {}
        }
    }
}

pub(super) fn check(checker: &Checker) -> Vec<Violation> {
    let (outboxes, world) = (&checker.outboxes, &checker.world);
    let violation = |at: &Moment, node, fact, text| Violation {
        rule: 6,
        node,
        date: at.date,
        fact,
        text,
    };
    let vanished = outboxes.vanished.iter().map(|(at, id)| {
        let fact = &checker.facts[*id].fact;
        let (name, described) = (world.name(fact.of.publisher), checker.describe(fact));
        let text = format!(
            "the outbox of {name} had stored {described}, but was empty at {} although it had \
             neither sent that nor reported it as lost; call `done` only after the write",
            world.time(at.date)
        );
        violation(at, fact.of.publisher, Some(fact.clone()), text)
    });
    let without_slots = outboxes.without_slots.iter().map(|(at, node)| {
        let text = format!(
            "{} opened its outbox with empty slots at {}, although it had stored facts; pass each \
             slot's last value to `Outbox::new`",
            world.name(*node),
            world.time(at.date)
        );
        violation(at, *node, None, text)
    });
    let overlaps = outboxes.overlaps.iter().filter(|(_, id, date)| {
        let earlier = (checker.facts[*id].fact.number(), *date);
        outboxes.arrivals.contains(&earlier)
    });
    let overlaps = overlaps.map(|(at, id, _)| {
        let fact = &checker.facts[*id].fact;
        let (name, described) = (world.name(fact.of.publisher), checker.describe(fact));
        let text = format!(
            "at {}, the outbox of {name} signed {described} again before its earlier signature had \
             expired, for which a reader may report a conflict; call `done` only after the \
             write of a slot",
            world.time(at.date)
        );
        Violation {
            rule: 8,
            ..violation(at, fact.of.publisher, Some(fact.clone()), text)
        }
    });
    vanished.chain(without_slots).chain(overlaps).collect()
}
