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
//! Of an outbox on disk, the checker sees only the sender. Its facts count as published once they
//! are signed, and are owed once a station has accepted them.

use alloc::format;
use alloc::vec::Vec;

use super::facts::{FactId, Facts};
use super::{Checker, Moment, Run, Violation};
use crate::NodeId;
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::journal::OutboxEvent;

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
}

#[derive(Debug)]
struct Record {
    fact: FactId,
    is_owed: bool,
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
            OutboxEvent::Numbered(key, fact) | OutboxEvent::Signed(key, fact) => {
                self.busy.insert(run);
                let (fact, is_owed) = (facts.publish_stored(at, fact), false);
                let record = self.records.entry((node, key));
                record.or_insert_with(|| Record { fact, is_owed }).fact = fact;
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
    vanished.chain(without_slots).collect()
}
