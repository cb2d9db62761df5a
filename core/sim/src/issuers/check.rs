//! Compares the store with the operators' latest orders.

use alloc::format;
use alloc::vec::Vec;

use tidings::internal::fakes::Store;
use tidings::internal::issuer::Report;
use tidings::internal::issuer::memory::{Failure, MemoryList};
use tidings::record::{Record, RecordKey, Subject};
use tidings::{KeyId, WallMs};

use super::draw::{Command, DAY, HOSTS, NODES, Wish};
use super::{MINUTE, describe, id};
use crate::Broken;
use crate::keys::Keys;

/// The manual lets a renewal stop for 20 days, so a round must leave nearly that much life.
const LONGEST_STOP: u64 = 20 * DAY - 10 * MINUTE;

pub(super) struct Oracle {
    nodes: [Node; NODES],
    /// The first violation.
    pub(super) broken: Option<Broken>,
}

struct Node {
    key: RecordKey,
    term_key: RecordKey,
    order: Option<LatestOrder>,
    /// Whether any order has called the key stolen. It is then owed no membership.
    is_stolen: bool,
}

struct LatestOrder {
    wish: Wish,
    /// The record that the order has produced.
    record: Record,
    /// Whether the store holds that record, or one that has replaced it.
    is_stored: bool,
    /// Whether the store has accepted the record and its term, and has held both ever since.
    is_published: bool,
    /// Until when each host must keep the member alive by its own list.
    owed_until: [Option<WallMs>; HOSTS],
}

/// What a host's renewal must achieve for a node.
#[derive(Clone, Copy)]
pub(super) enum Duty {
    KeepIn,
    KeepOut,
}

impl Oracle {
    pub(super) fn new(realm_key: KeyId) -> Self {
        let nodes = core::array::from_fn(|node| Node {
            key: Subject::Member(id(node)).key(Keys::realm(), realm_key),
            term_key: Subject::Term(id(node)).key(Keys::realm(), realm_key),
            order: None,
            is_stolen: false,
        });
        Self {
            nodes,
            broken: None,
        }
    }

    /// Whether a host can tell that a new order follows the node's latest one, either by its clock
    /// or by asking the store. Two orders are otherwise concurrent, and either may win.
    pub(super) fn can_follow(&self, node: usize, clock: WallMs, store: Option<&Store>) -> bool {
        let Node { key, order, .. } = &self.nodes[node];
        order.as_ref().is_none_or(|order| {
            let held = store.and_then(|store| store.0.get(key));
            order.record.version() + MINUTE < clock.as_millis()
                || held.is_some_and(|held| order.has_led_to(held))
        })
    }

    pub(super) fn handle_order(&mut self, command: Command, record: &Record) {
        let node = &mut self.nodes[command.node];
        node.is_stolen |= command.wish == Wish::Stolen;
        node.order = Some(LatestOrder {
            wish: command.wish,
            record: record.clone(),
            is_stored: false,
            is_published: false,
            owed_until: [None; HOSTS],
        });
    }

    /// Takes note of an order that has run to its end.
    pub(super) fn handle_report(
        &mut self,
        now: WallMs,
        command: Command,
        report: &Report<Failure>,
    ) {
        let order = self.nodes[command.node].order.as_mut();
        if let Some((order, sent)) = order.zip(report.submitted.first())
            && sent.is_in_effect()
        {
            order.record = sent.issued.record.clone();
            order.is_published = report.terms.refused.is_empty();
            let since = now.min(order.record.issued_at());
            order.owed_until[command.host] = Some(since.saturating_add(LONGEST_STOP));
        }
    }

    pub(super) fn handle_restored_host(&mut self, host: usize) {
        for order in self.nodes.iter_mut().flat_map(|node| &mut node.order) {
            order.owed_until[host] = None;
        }
    }

    pub(super) fn handle_restored_store(&mut self) {
        for order in self.nodes.iter_mut().flat_map(|node| &mut node.order) {
            (order.is_stored, order.is_published) = (false, false);
        }
    }

    /// Checks the store after each change. Nothing that replaces the record of the latest order may
    /// grant more than that order.
    pub(super) fn observe(&mut self, store: &Store) {
        for Node {
            key,
            term_key,
            order,
            ..
        } in &mut self.nodes
        {
            let Some(order) = order else { continue };
            // Without the term, no other host can tell a member from a guest.
            order.is_published &= store.0.contains_key(term_key);
            let Some(held) = store.0.get(key) else {
                (order.is_stored, order.is_published) = (false, false);
                continue;
            };
            order.is_stored |= held.renewal(WallMs::new(0)) == order.record.renewal(WallMs::new(0))
                && (held.is_tombstone() || *held == order.record);
            let rule = match order.wish {
                _ if !order.is_stored || held.is_tombstone() => continue,
                Wish::Revoked | Wish::Stolen => "revoked",
                Wish::Guest { .. } if *held != order.record => "guest",
                Wish::Guest { .. } | Wish::Member => continue,
            };
            let how = format!(
                "the {} has replaced the {}",
                describe(held),
                describe(&order.record)
            );
            self.broken.get_or_insert_with(|| Broken::new(rule, how));
        }
    }

    /// What a host must achieve in its next rounds, given its list and the store if it sees that.
    pub(super) fn duties(
        &self,
        now: WallMs,
        host: usize,
        list: &MemoryList,
        store: Option<&Store>,
    ) -> Vec<(usize, Duty)> {
        let (soon, list) = (now.saturating_add(10 * MINUTE), list.entries.borrow());
        let duty = |node: &Node| {
            let order = node.order.as_ref()?;
            match order.wish {
                Wish::Member if !node.is_stolen => {
                    let seen = store.and_then(|store| store.0.get(&node.key));
                    let sees = order.is_published && seen.is_some_and(|it| soon < it.expires_at());
                    let knows = order.owed_until[host].is_some_and(|until| now < until);
                    (sees || knows).then_some(Duty::KeepIn)
                }
                Wish::Revoked | Wish::Stolen => {
                    let listed = list.get(&node.key).filter(|it| it.record.is_tombstone())?;
                    let is_valid =
                        [now, soon].map(|at| listed.record.check_time(at)) == [Ok(()); 2];
                    let survives = order.has_led_to(&listed.record) && (listed.renew || is_valid);
                    survives.then_some(Duty::KeepOut)
                }
                Wish::Member | Wish::Guest { .. } => None,
            }
        };
        let nodes = self.nodes.iter().enumerate();
        nodes
            .filter_map(|(number, node)| Some((number, duty(node)?)))
            .collect()
    }

    /// Checks the store after a host's round. A host that has kept a member alive must go on.
    pub(super) fn check_duties(
        &mut self,
        now: WallMs,
        host: usize,
        duties: &[(usize, Duty)],
        store: &Store,
    ) -> Result<(), Broken> {
        let until = now.saturating_add(LONGEST_STOP);
        for &(number, duty) in duties {
            let Node {
                key,
                term_key,
                order,
                ..
            } = &mut self.nodes[number];
            let term = store.0.get(term_key);
            let has_term = term.is_some_and(|it| it.check_time(until).is_ok());
            let held = store.0.get(key);
            let admits =
                |at| held.is_some_and(|it| !it.is_tombstone() && it.check_time(at).is_ok());
            let rule = match (duty, order) {
                (Duty::KeepIn, Some(order)) if admits(now) && admits(until) && has_term => {
                    order.owed_until[host] = Some(until);
                    continue;
                }
                (Duty::KeepIn, _) => "lapse",
                (Duty::KeepOut, _) if admits(now) => "revoked",
                (Duty::KeepOut, _) => continue,
            };
            let held = [held, term].map(|it| it.map(describe));
            let how = format!("after the rounds of host {host}, node {number} has {held:?}");
            return Err(Broken::new(rule, how));
        }
        Ok(())
    }
}

impl LatestOrder {
    /// Whether a record is that of this order, or a later one.
    fn has_led_to(&self, record: &Record) -> bool {
        record.version() >= self.record.version()
    }
}
