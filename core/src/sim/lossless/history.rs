//! The record of a run: what was published, stored and read.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use super::scenario::Scenario;
use crate::notice::{Item, Notice};
use crate::sim::frame_log::{FrameSummary, number_of};
use crate::sim::hash::Hash;
use crate::sim::net::{Net, Observation};
use crate::sim::trace::{Name, Trace, describe_frame, describe_notice, hash_frame};
use crate::sim::{Fault, Tally};
use crate::{Instant, Outcome, SubscriptionId, Ticket};

/// A publication in the store of a station.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stored {
    pub(super) station: usize,
    pub(super) number: u64,
    pub(super) at: Instant,
    /// When the retention removed the entry.
    pub(super) removed: Option<Instant>,
    /// Whether a restored backup has lost the entry.
    pub(super) is_erased: bool,
}

#[derive(Debug)]
pub(super) struct Publication {
    pub(super) node: usize,
    pub(super) topic: u8,
    pub(super) at: Instant,
    pub(super) ticket: Ticket,
    /// The epoch and the sequence number, once a station has accepted the publication.
    pub(super) place: Option<(u64, u64)>,
    /// The stations that have accepted it from its publisher.
    pub(super) origins: Vec<usize>,
    pub(super) stored: Vec<Stored>,
    pub(super) outcome: Option<(Instant, Outcome)>,
}

#[derive(Clone, Debug)]
pub(super) enum Entry {
    /// The reader has subscribed.
    Start,
    /// A station has accepted the subscription.
    Accepted,
    Fact {
        number: u32,
        late: bool,
    },
    Notice(Notice),
}

/// What one reader has processed. A restart takes it back to its checkpoint.
#[derive(Debug, Default)]
pub(super) struct Stream {
    pub(super) id: Option<SubscriptionId>,
    pub(super) entries: Vec<(Instant, Entry)>,
    /// The number of entries that the checkpoint covers, and its bytes.
    pub(super) checkpoint: Option<(usize, Vec<u8>)>,
    /// When the reader takes its next item. `None` while it waits for one.
    pub(super) due: Option<Instant>,
    pub(super) hash: Hash,
}

#[derive(Debug)]
pub(super) struct History {
    pub(super) publications: Vec<Publication>,
    /// Publication numbers by node, topic, epoch and sequence number.
    pub(super) by_place: BTreeMap<(usize, u8, u64, u64), usize>,
    pub(super) streams: Vec<Stream>,
    pub(super) was_restored: bool,
    /// The time that has passed between the rounds.
    pub(super) passed: crate::Duration,
    /// Maps the id of each node to its index.
    pub(super) nodes: BTreeMap<crate::NodeId, usize>,
    pub(super) tally: Tally,
    pub(super) trace: Trace,
    pub(super) hash: Hash,
}

impl History {
    pub(super) fn new(scenario: &Scenario, trace: bool) -> Self {
        let mut tally = Tally::of_lossless_run(scenario.retention.is_some());
        tally.fault(Fault::ShortRetention, scenario.forgets.into());
        Self {
            publications: Vec::new(),
            by_place: BTreeMap::new(),
            streams: scenario.readers.iter().map(|_| Stream::default()).collect(),
            was_restored: false,
            passed: crate::Duration::ZERO,
            nodes: BTreeMap::new(),
            tally,
            trace: Trace::new(trace),
            hash: Hash::default(),
        }
    }

    pub(super) fn published(&mut self, at: Instant, node: usize, topic: u8, ticket: Ticket) {
        self.tally.published += 1;
        self.publications.push(Publication {
            node,
            topic,
            at,
            ticket,
            place: None,
            origins: vec![],
            stored: vec![],
            outcome: None,
        });
    }

    /// Whether every publication has its outcome.
    pub(super) fn is_settled(&self) -> bool {
        self.publications.iter().all(|made| made.outcome.is_some())
    }

    pub(super) fn observe(&mut self, scenario: &Scenario, net: &Net, seen: Observation) {
        let (now, stations) = (net.true_time(), scenario.stations.len());
        let name =
            |conn: usize, side: usize| Name::host(net.connections[conn].hosts[side], stations);
        match seen {
            Observation::Received {
                conn, side, note, ..
            } => {
                self.hash.word(now.as_micros());
                hash_frame(&mut self.hash, &note);
                let (by, from) = (name(conn, side), name(conn, 1 - side));
                let is_routine = matches!(
                    note,
                    FrameSummary::Handshake | FrameSummary::Ping(_) | FrameSummary::Pong(_)
                );
                if self.trace.is_wanted() && !is_routine {
                    let line = format_args!("< {from} {}", describe_frame(&note));
                    self.trace.line(now, by, line);
                }
                self.received(scenario, now, by, note);
            }
            Observation::Ended { conn, side, reason } => {
                let line = format_args!("link to {} is down: {reason}", name(conn, 1 - side));
                self.trace.line(now, name(conn, side), line);
            }
            Observation::Settled {
                host,
                ticket,
                outcome,
            } => {
                self.tally.outcome(outcome);
                let mut open = self
                    .publications
                    .iter_mut()
                    .filter(|made| made.outcome.is_none());
                if let Some(made) =
                    open.find(|made| (made.node + stations, made.ticket) == (host, ticket))
                {
                    made.outcome = Some((now, outcome));
                }
            }
            _ => {}
        }
    }

    fn received(&mut self, scenario: &Scenario, now: Instant, by: Name, note: FrameSummary) {
        match (by, note) {
            (
                Name::Station(station),
                FrameSummary::Publish {
                    fact,
                    refused: false,
                    ..
                },
            ) => {
                let number = fact.number as usize;
                let made = &mut self.publications[number];
                made.place = Some((fact.epoch, fact.seq));
                made.origins.push(station);
                self.by_place
                    .insert((made.node, made.topic, fact.epoch, fact.seq), number);
            }
            (Name::Node(node), FrameSummary::Subscribed { .. }) => {
                let reader = scenario.readers.iter().position(|of| of.node == node);
                if let Some(reader) = reader {
                    self.streams[reader].entries.push((now, Entry::Accepted));
                }
            }
            _ => {}
        }
    }

    /// The entries that a station has or had.
    pub(super) fn stored_at(&mut self, station: usize) -> impl Iterator<Item = &mut Stored> {
        let all = self
            .publications
            .iter_mut()
            .flat_map(|made| &mut made.stored);
        all.filter(move |stored| stored.station == station && !stored.is_erased)
    }

    pub(super) fn read(&mut self, now: Instant, reader: usize, item: Item) {
        let (stream, who) = (&mut self.streams[reader], Name::Sub(reader));
        let entry = match item {
            Item::Fact(fact) => {
                let (number, late) = (number_of(fact.payload()).unwrap_or(u32::MAX), fact.late());
                self.tally.delivered += 1;
                stream.hash.word(u64::from(number));
                let (seq, mark) = (fact.seq(), if late { " late" } else { "" });
                self.trace
                    .line(now, who, format_args!("#{number} (seq {seq}){mark}"));
                Entry::Fact { number, late }
            }
            Item::Notice(notice) => {
                self.tally.notice(&notice);
                stream
                    .hash
                    .word(1 << 40 | u64::from(notice.code().number()));
                if self.trace.is_wanted() {
                    self.trace
                        .line(now, who, format_args!("{}", describe_notice(&notice)));
                }
                Entry::Notice(*notice)
            }
        };
        stream.entries.push((now, entry));
    }
}
