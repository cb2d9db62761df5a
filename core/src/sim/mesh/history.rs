//! Records what the stations admitted and what the subscribers read.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::sim::frame_log::{FrameSummary, number_of};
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
    /// Each station that accepted it from its publisher, in order of time.
    pub(super) admitted: Vec<(usize, Instant)>,
    /// The connection and the sender of each copy between stations.
    pub(super) forwarded: Vec<(usize, usize)>,
    pub(super) outcomes: Vec<Outcome>,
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
    pub(super) fn new(stations: usize, trace: bool) -> Self {
        Self {
            stations,
            tally: Tally::of_mesh_run(),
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
                self.publications[fact.number as usize]
                    .admitted
                    .push((station, now));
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
