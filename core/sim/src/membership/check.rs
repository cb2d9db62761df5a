//! The rules of a membership run. All times are in milliseconds since its start.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::ops::Range;

use tidings::{Item, NodeId, Notice, Refusal};

use super::{ROTATION_MS, SEALED, STRANGER};
use crate::findings::Findings;
use crate::foreign::unknown;
use crate::hash::Hash;
use crate::{Broken, Tally};

/// Allows for lookups and messages that are in progress.
const SLACK_MS: u64 = 3000;
/// How long publishers use the keys that were handed out until now.
const KEYS_LAST_MS: u64 = 4 * ROTATION_MS / 3 + SLACK_MS;
/// How long a subscriber caches a verdict.
const VERDICT_LASTS_MS: u64 = 300_000 + SLACK_MS;

#[derive(Clone, Copy, Debug)]
pub(super) struct Sent {
    pub(super) publisher: u64,
    pub(super) sealed: bool,
    pub(super) at: u64,
}

/// A publisher, and whether its topic is the sealed one.
type Lane = (NodeId, bool);

#[derive(Default)]
pub(super) struct Checker {
    pub(super) ids: Vec<NodeId>,
    /// The times without a distributor.
    pub(super) outages: Vec<Range<u64>>,
    revoked: BTreeMap<u64, u64>,
    /// Since when a node gets no keys, because it was revoked or removed.
    excluded: BTreeMap<u64, u64>,
    /// The number of keys that each node held when it was excluded.
    last_keys: BTreeMap<u64, usize>,
    sent: BTreeMap<Lane, Vec<Sent>>,
    refused: Vec<(Sent, Refusal)>,
    /// Whether a publication was delivered or reported as unopened, by reader and number.
    delivered: BTreeMap<(u64, Lane, u64), bool>,
    tally: Tally,
    found: Findings,
}

impl Checker {
    pub(super) fn new(ids: Vec<NodeId>) -> Self {
        let mut checker = Self {
            ids,
            ..Self::default()
        };
        checker.tally.runs = 1;
        checker.revoke(0, STRANGER);
        checker.last_keys.insert(STRANGER, 0);
        checker
    }

    pub(super) fn revoke(&mut self, now: u64, node: u64) {
        self.revoked.entry(node).or_insert(now);
        self.exclude(now, node);
    }

    pub(super) fn exclude(&mut self, now: u64, node: u64) {
        self.excluded.entry(node).or_insert(now);
    }

    pub(super) fn publish(&mut self, sent: Sent, refusal: Option<Refusal>) {
        let lane = (self.ids[sent.publisher as usize], sent.sealed);
        match refusal {
            None => self.sent.entry(lane).or_default().push(sent),
            Some(reason) => self.refused.push((sent, reason)),
        }
    }

    pub(super) fn receive(&mut self, reader: u64, item: &Item) {
        let (lane, seq, delivered) = match item {
            Item::Fact(fact) => {
                if fact.sealed() != (fact.topic() == SEALED) {
                    self.found.add("fails closed", || format!("{fact:?}"));
                }
                ((fact.publisher(), fact.sealed()), fact.seq(), true)
            }
            Item::Notice(notice) => {
                self.tally.notice(notice);
                let Notice::Unopened { of, seq, .. } = &**notice else {
                    return;
                };
                ((of.publisher, true), *seq, false)
            }
            other => unknown(&other),
        };
        self.tally.delivered += u64::from(delivered);
        if self
            .delivered
            .insert((reader, lane, seq), delivered)
            .is_some()
        {
            self.found
                .add("once", || format!("node {reader}: {item:?}"));
        }
    }

    /// No key expires within a run, so the count shows every new one.
    pub(super) fn check_keys(&mut self, now: u64, node: u64, keys: usize) {
        if self.excluded.contains_key(&node) && keys > *self.last_keys.entry(node).or_insert(keys) {
            self.found.add("no new key", || {
                format!("node {node} holds {keys} at {now} ms")
            });
        }
    }

    pub(super) fn finish(mut self, protocol_errors: u64, trace: &mut Hash) -> (Tally, Vec<Broken>) {
        if protocol_errors > 0 {
            self.found
                .add("protocol", || format!("{protocol_errors} links failed"));
        }
        for (sent, reason) in &self.refused {
            self.tally.refused += 1;
            if !sent.sealed || self.must_have_key(sent.publisher, sent.at) {
                self.found
                    .add("members publish", || format!("{sent:?}: {reason}"));
            }
        }
        // The order of the lanes must not depend on the kind of keys.
        for lane in self.ids.iter().flat_map(|id| [(*id, false), (*id, true)]) {
            for (seq, sent) in (1..).zip(self.sent.get(&lane).into_iter().flatten()) {
                self.tally.published += 1;
                for reader in 0..=STRANGER {
                    let fate = self.delivered.get(&(reader, lane, seq)).copied();
                    trace.word(fate.map_or(2, u64::from));
                    self.tally.owed += u64::from(self.is_owed(sent));
                    if let Some(rule) = self.broken_rule(reader, sent, fate) {
                        self.found
                            .add(rule, || format!("node {reader} got {fate:?} for {sent:?}"));
                    }
                }
            }
        }
        (self.tally, self.found.into_broken())
    }

    fn broken_rule(
        &self,
        reader: u64,
        sent: &Sent,
        delivered: Option<bool>,
    ) -> Option<&'static str> {
        let is_past = |since: &BTreeMap<u64, u64>, node, bound| {
            node == STRANGER
                || since
                    .get(&node)
                    .is_some_and(|since| sent.at > since + bound)
        };
        match delivered {
            Some(_) if is_past(&self.revoked, sent.publisher, VERDICT_LASTS_MS) => {
                Some("only members are heard")
            }
            Some(true) if sent.sealed && is_past(&self.excluded, reader, KEYS_LAST_MS) => {
                Some("only members read")
            }
            Some(false) if self.must_have_key(reader, sent.at) => Some("members read"),
            None if self.is_owed(sent) => Some("accounted for"),
            _ => None,
        }
    }

    fn is_owed(&self, sent: &Sent) -> bool {
        self.revoked
            .get(&sent.publisher)
            .is_none_or(|since| sent.at + SLACK_MS < *since)
    }

    /// A restart loses the keys that only some members have pulled.
    fn must_have_key(&self, node: u64, at: u64) -> bool {
        let affects =
            |outage: &Range<u64>| outage.start <= at + SLACK_MS && at <= outage.end + KEYS_LAST_MS;
        self.excluded
            .get(&node)
            .is_none_or(|since| at + SLACK_MS < *since)
            && !self.outages.iter().any(affects)
    }
}
