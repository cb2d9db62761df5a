//! Records what the stations admitted and what the subscribers read.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::backbone::Rollback;
use super::scenario::Scenario;
use crate::backbone::Entry;
use crate::crypto::Profile;
use crate::sim::external_log::ExternalLog;
use crate::sim::frame_log::{FrameSummary, fact_of, number_of};
use crate::sim::hash::Hash;
use crate::sim::net::{Net, Observation};
use crate::sim::trace::{Name, Trace, describe_frame, describe_notice, hash_frame};
use crate::sim::{Fault, Tally};
use crate::{Instant, Item, LinkError, Outcome, SubscriptionId, Ticket};

#[derive(Debug)]
pub(super) struct Publication {
    pub(super) node: usize,
    pub(super) topic: u8,
    pub(super) one: bool,
    pub(super) ticket: Ticket,
    /// Each station that accepted it from its publisher, in order of time. On a backbone, a station
    /// admits a publication when the log stores it, unless it is an anycast.
    pub(super) admitted: Vec<(usize, Instant)>,
    /// The log entries that hold it and that no rollback has removed.
    pub(super) entries: Vec<u64>,
    /// Whether the retention has removed one of those entries.
    pub(super) is_aged_out: bool,
    /// Each station that had read it when a rollback removed it, with the time.
    pub(super) witnesses: Vec<(usize, Instant)>,
    /// The connection and the sender of each copy between stations.
    pub(super) forwarded: Vec<(usize, usize)>,
    pub(super) outcomes: Vec<Outcome>,
}

impl Publication {
    pub(super) fn is_routed(&self) -> bool {
        matches!(self.outcomes[..], [Outcome::Routed { .. }])
    }
}

#[derive(Debug)]
pub(super) struct Sub {
    pub(super) node: usize,
    pub(super) filter: u8,
    pub(super) id: SubscriptionId,
    /// When a station wrote the first `subscribed` that arrived.
    pub(super) accepted: Option<Instant>,
    pub(super) ended: Option<Instant>,
    pub(super) items: Vec<(Instant, Item)>,
    pub(super) hash: Hash,
}

#[derive(Debug, Default)]
pub(super) struct History {
    stations: usize,
    backbone: bool,
    pub(super) publications: Vec<Publication>,
    pub(super) subs: Vec<Sub>,
    /// The subscription behind each connection and wire id.
    wire_ids: BTreeMap<(usize, u64), usize>,
    /// The station, filter and time of each `subscribed` that a station wrote to a node.
    pub(super) answers: Vec<(usize, u8, Instant)>,
    pub(super) link_errors: Vec<(Name, LinkError)>,
    /// When all links were up again after the last fault.
    pub(super) recovered: Option<Instant>,
    pub(super) tally: Tally,
    pub(super) trace: Trace,
    pub(super) hash: Hash,
}

impl History {
    pub(super) fn new(scenario: &Scenario, trace: bool) -> Self {
        Self {
            stations: scenario.stations.len(),
            backbone: scenario.backbone,
            tally: Tally::of_mesh_run(scenario.backbone),
            trace: Trace::new(trace),
            ..Self::default()
        }
    }

    /// Returns the index of a node's open subscription to a filter.
    pub(super) fn open_sub(&self, node: usize, filter: u8) -> Option<usize> {
        let mut subs = self.subs.iter();
        subs.position(|sub| (sub.node, sub.filter, sub.ended) == (node, filter, None))
    }

    pub(super) fn observe(&mut self, net: &Net, seen: Observation) {
        let (now, stations) = (net.true_time(), self.stations);
        let host =
            |conn: usize, side: usize| Name::host(net.connections[conn].hosts[side], stations);
        match seen {
            Observation::Wrote {
                conn, side, note, ..
            } => {
                self.wrote(now, conn, [host(conn, side), host(conn, 1 - side)], note);
            }
            Observation::Received {
                conn,
                side,
                written,
                note,
            } => {
                let (to, from) = (host(conn, side), host(conn, 1 - side));
                self.hash.word(now.as_micros());
                hash_frame(&mut self.hash, &note);
                if self.trace.is_wanted() {
                    let frame = describe_frame(&note);
                    self.trace.line(now, to, format_args!("< {from} {frame}"));
                }
                self.received(now, conn, to, written, note);
            }
            Observation::Ended { conn, side, reason } => {
                let (here, there) = (host(conn, side), host(conn, 1 - side));
                self.trace.line(
                    now,
                    here,
                    format_args!("link {conn} to {there} is down: {reason}"),
                );
            }
            Observation::Fault { conn, side, error } => {
                self.link_errors.push((host(conn, side), error));
            }
            Observation::Settled {
                host,
                ticket,
                outcome,
            } => {
                self.tally.outcome(outcome);
                let mut all = self.publications.iter_mut();
                let made = all.rfind(|made| (made.node, made.ticket) == (host - stations, ticket));
                made.expect("an issued ticket").outcomes.push(outcome);
            }
            _ => {}
        }
    }

    fn wrote(&mut self, now: Instant, conn: usize, ends: [Name; 2], frame: FrameSummary) {
        match (ends, frame) {
            ([Name::Node(node), _], FrameSummary::Subscribe { id, filter, .. }) => {
                let sub = self.open_sub(node, filter);
                self.wire_ids.extend(sub.map(|sub| ((conn, id), sub)));
            }
            ([Name::Station(station), Name::Node(_)], FrameSummary::Subscribed { id, .. }) => {
                let filter = self
                    .wire_ids
                    .get(&(conn, id))
                    .map(|sub| self.subs[*sub].filter);
                self.answers
                    .extend(filter.map(|filter| (station, filter, now)));
            }
            ([Name::Station(from), Name::Station(_)], FrameSummary::Event { fact, .. }) => {
                self.publications[fact.number as usize]
                    .forwarded
                    .push((conn, from));
            }
            _ => {}
        }
    }

    fn received(
        &mut self,
        now: Instant,
        conn: usize,
        by: Name,
        written: Instant,
        frame: FrameSummary,
    ) {
        match (by, frame) {
            (Name::Station(station), FrameSummary::Publish { fact, refused, .. }) if !refused => {
                let made = &mut self.publications[fact.number as usize];
                if made.one || !self.backbone {
                    made.admitted.push((station, now));
                }
            }
            (_, FrameSummary::SignSingly { .. }) => self.tally.fault(Fault::TurnedBack, 1),
            (Name::Node(_), FrameSummary::Subscribed { id, .. }) => {
                if let Some(sub) = self.wire_ids.get(&(conn, id)) {
                    self.subs[*sub].accepted.get_or_insert(written);
                }
            }
            _ => {}
        }
    }

    /// Records an entry that a station has appended to the external log.
    pub(super) fn stored(&mut self, now: Instant, station: usize, entry: &Entry, profile: Profile) {
        let facts = ExternalLog::publications(entry).filter_map(|object| fact_of(object, profile));
        let numbers: Vec<_> = facts.map(|fact| fact.number).collect();
        let sequence = entry.sequence;
        self.hash.word(now.as_micros());
        self.hash.word(sequence);
        for number in &numbers {
            self.hash.word(u64::from(*number));
            let made = &mut self.publications[*number as usize];
            made.admitted.push((station, now));
            made.entries.push(sequence);
        }
        let line = format_args!("stored entry {sequence} with {numbers:?}");
        self.trace.line(now, Name::Station(station), line);
    }

    /// Records that the log has no entry below the number `first`.
    pub(super) fn aged_out(&mut self, first: u64) {
        for made in &mut self.publications {
            made.is_aged_out |= made.entries.iter().any(|entry| *entry < first);
        }
    }

    pub(super) fn rolled_back(&mut self, now: Instant, rollback: &Rollback) {
        for made in &mut self.publications {
            for lost in made.entries.extract_if(.., |entry| *entry > rollback.last) {
                let stations = 0..self.stations;
                let readers = stations.filter(|station| rollback.read[*station] > lost);
                made.witnesses.extend(readers.map(|station| (station, now)));
            }
        }
    }

    pub(super) fn read(&mut self, now: Instant, index: usize, item: Item) {
        let (sub, name) = (&mut self.subs[index], Name::Sub(index));
        match &item {
            Item::Fact(fact) => {
                self.tally.delivered += 1;
                sub.hash.bytes(fact.payload());
                let number = number_of(fact.payload()).unwrap_or(u32::MAX);
                let late = if fact.late() { " late" } else { "" };
                self.trace.line(now, name, format_args!("#{number}{late}"));
            }
            Item::Notice(notice) => {
                self.tally.notice(notice);
                let text = describe_notice(notice);
                sub.hash.bytes(text.as_bytes());
                self.trace.line(now, name, format_args!("{text}"));
            }
        }
        self.hash.word(sub.hash.value() as u64);
        sub.items.push((now, item));
    }
}
