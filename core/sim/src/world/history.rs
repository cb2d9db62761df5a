//! The record of a run: what was done, published, stored and read.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use tidings::code::OutcomeCode;
use tidings::crypto::Profile;
use tidings::internal::fakes::ExternalLog;
use tidings::{
    Delivery, Duration, Instant, Item, NodeId, Notice, Outcome, SubscriptionId, Ticket, backbone,
    soonest,
};

use super::backbone::Rollback;
use super::disk;
use super::scenario::{Op, ReaderPlan, Scenario};
use super::stores::Change;
use crate::foreign::unknown;
use crate::frame_log::{Fact, FrameSummary, fact_of, number_of};
use crate::hash::Hash;
use crate::keys::Keys;
use crate::net::{Net, Observation};
use crate::plan::Topics;
use crate::trace::{Name, Trace, describe_frame, describe_notice, hash_frame};
use crate::{Fault, Tally};

#[derive(Debug)]
pub(crate) struct Publication {
    pub(crate) node: usize,
    /// The key of its process. A node's own key has the index of the node.
    pub(crate) key: usize,
    /// The number in its payload: its own index, or that of the publication whose twin it is.
    pub(crate) payload: usize,
    pub(crate) topic: u8,
    pub(crate) one: bool,
    pub(crate) at: Instant,
    ticket: Ticket,
    /// The epoch and the sequence number, once a station has accepted the publication.
    pub(crate) place: Option<(u64, u64)>,
    /// Each station that accepted it from its publisher, in order of time. On a backbone, a station
    /// admits a publication when the log stores it, unless it is an anycast.
    pub(crate) admitted: Vec<(usize, Instant)>,
    pub(crate) stored: Vec<Stored>,
    /// Each station that had read it when a rollback removed it, with the time.
    pub(crate) witnesses: Vec<(usize, Instant)>,
    /// The connection and the sender of each copy between stations.
    pub(crate) forwarded: Vec<(usize, usize)>,
    /// Each station that has offered this job to a peer, which it may do repeatedly.
    pub(crate) offered_by: Vec<usize>,
    /// When its publisher got the first `routed`. The outcome also waits for the other stations.
    routed: Option<Instant>,
    pub(crate) outcomes: Vec<(Instant, Outcome)>,
}

impl Publication {
    /// A publication that a node's client has just taken.
    pub(super) fn new(at: Instant, node: usize, topic: u8, payload: usize, ticket: Ticket) -> Self {
        Self {
            node,
            key: node,
            payload,
            topic,
            one: false,
            at,
            ticket,
            place: None,
            admitted: Vec::new(),
            stored: Vec::new(),
            witnesses: Vec::new(),
            forwarded: Vec::new(),
            offered_by: Vec::new(),
            routed: None,
            outcomes: Vec::new(),
        }
    }

    /// When its publisher had a final answer, after which it need not resend.
    pub(crate) fn answered_at(&self) -> Option<Instant> {
        soonest(self.routed, self.outcomes.first().map(|(at, _)| *at))
    }

    pub(crate) fn is_routed(&self) -> bool {
        matches!(self.outcomes[..], [(_, Outcome::Routed { .. })])
    }

    pub(crate) fn is_admitted_by(&self, station: usize) -> bool {
        self.admitted.iter().any(|(by, _)| *by == station)
    }
}

/// An entry that a station has written to its disk or to the external log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stored {
    pub(crate) station: usize,
    pub(crate) number: u64,
    pub(crate) at: Instant,
    /// When the retention removed the entry.
    pub(crate) removed: Option<Instant>,
    /// Whether a restored backup or a rollback has lost the entry.
    pub(crate) is_erased: bool,
}

impl Stored {
    /// Whether this entry was written before another one of its station.
    pub(crate) fn is_before(&self, other: &Self) -> bool {
        (self.at, self.number) < (other.at, other.number)
    }
}

/// What one reader has processed. A restart takes it back to its checkpoint.
#[derive(Debug)]
pub(crate) struct Stream {
    pub(crate) plan: ReaderPlan,
    /// `None` while the reader is not running.
    pub(crate) id: Option<SubscriptionId>,
    /// When a station wrote the first `subscribed` that arrived.
    pub(crate) accepted: Option<Instant>,
    /// When the reader unsubscribed.
    pub(crate) ended: Option<Instant>,
    pub(crate) entries: Vec<(Instant, Entry)>,
    pub(crate) runs: Vec<ReaderRun>,
    /// The number of entries that the checkpoint covers, and its bytes.
    pub(super) checkpoint: Option<(usize, Vec<u8>)>,
    /// When the reader takes its next item. `None` while it waits for one.
    pub(super) due: Option<Instant>,
    pub(super) hash: Hash,
}

impl Stream {
    /// Records a start from a checkpoint that covers this many entries.
    pub(super) fn begin_run(&mut self, now: Instant, resumes_at: usize) {
        let undone = self.entries.split_off(resumes_at);
        if let Some(before) = self.runs.last_mut() {
            before.undone = undone;
        }
        self.runs.push(ReaderRun {
            resumes_at,
            ..ReaderRun::default()
        });
        self.entries.push((now, Entry::Start));
    }

    pub(super) fn end_run(&mut self, now: Instant) {
        if let Some((_, run)) = self.id.take().zip(self.runs.last_mut()) {
            run.ended = Some(now);
        }
    }

    /// The entries as they were at the end of a run.
    pub(crate) fn entries_after(
        &self,
        run: usize,
    ) -> impl Iterator<Item = &(Instant, Entry)> + Clone {
        let next = self.runs.get(run + 1);
        let kept = next.map_or(self.entries.len(), |next| next.resumes_at);
        self.entries[..kept].iter().chain(&self.runs[run].undone)
    }
}

/// One run of a reader, from its start to its death.
#[derive(Debug, Default)]
pub(crate) struct ReaderRun {
    /// The index of its `Start` among the entries.
    pub(crate) resumes_at: usize,
    pub(crate) ended: Option<Instant>,
    /// When the first `subscribed` arrived.
    pub(crate) accepted: Option<Instant>,
    /// The publications that arrived at its node.
    pub(crate) events: Vec<(Instant, Fact)>,
    /// The entries behind the checkpoint from which the next run has started.
    undone: Vec<(Instant, Entry)>,
}

#[derive(Debug)]
pub(crate) enum Entry {
    /// The reader has subscribed.
    Start,
    /// A station has accepted the subscription.
    Accepted,
    /// A fact, and the number of its publication.
    Fact(usize, Delivery),
    Notice(Notice),
}

#[derive(Debug)]
pub(crate) struct History {
    stations: usize,
    has_backbone: bool,
    topics: Topics,
    profile: Profile,
    /// Maps the id of each key to its index.
    pub(crate) nodes: BTreeMap<NodeId, usize>,
    pub(crate) ops: Vec<(Instant, Op)>,
    pub(crate) publications: Vec<Publication>,
    pub(crate) streams: Vec<Stream>,
    /// The stream behind each connection and wire id.
    wire_ids: BTreeMap<(usize, u64), usize>,
    /// The publication behind each connection and id of a `publish` that lacks its answer.
    unanswered: BTreeMap<(usize, u64), usize>,
    /// The station, filter and time of each `subscribed` that a station wrote to a node.
    pub(crate) answers: Vec<(usize, u8, Instant)>,
    pub(crate) was_restored: bool,
    /// The publications that a power cut took from the outbox before they were synced.
    pub(crate) never_stored: Vec<usize>,
    /// When the outbox learned that a station had a tally, and its `until`.
    pub(crate) tallies: Vec<(Instant, tidings::WallMs)>,
    /// The time that has passed while every host was suspended.
    pub(crate) passed: Duration,
    pub(super) tally: Tally,
    pub(super) trace: Trace,
    pub(super) hash: Hash,
}

impl History {
    pub(super) fn new(scenario: &Scenario, keys: &Keys, mut tally: Tally, trace: bool) -> Self {
        tally.fault(Fault::SmallLimits, scenario.has_small_limits.into());
        tally.fault(Fault::ShortRetention, scenario.forgets.into());
        let (mut trace, start) = (Trace::new(trace), Instant::ORIGIN);
        let (named, storage) = (scenario.named, scenario.storage);
        let line = format_args!("mesh has a name: {named}, {storage:?}");
        trace.line(start, Name::Run, line);
        for (station, plan) in scenario.stations.iter().enumerate() {
            trace.line(start, Name::Station(station), format_args!("{plan:?}"));
        }
        for (node, plan) in scenario.nodes.iter().enumerate() {
            trace.line(start, Name::Node(node), format_args!("{plan:?}"));
        }
        let nodes = (0..scenario.keys()).map(|key| (keys.node_id(key), key));
        let mut history = Self {
            stations: scenario.stations.len(),
            has_backbone: scenario.has_backbone(),
            topics: scenario.topics.clone(),
            profile: keys.profile(),
            nodes: nodes.collect(),
            ops: Vec::new(),
            publications: Vec::new(),
            streams: Vec::new(),
            wire_ids: BTreeMap::new(),
            unanswered: BTreeMap::new(),
            answers: Vec::new(),
            was_restored: false,
            never_stored: Vec::new(),
            tallies: Vec::new(),
            passed: Duration::ZERO,
            tally,
            trace,
            hash: Hash::default(),
        };
        for plan in &scenario.readers {
            history.add_stream(start, *plan);
        }
        history
    }

    pub(super) fn add_stream(&mut self, now: Instant, plan: ReaderPlan) -> usize {
        let reader = self.streams.len();
        let line = format_args!("{plan:?}");
        self.trace.line(now, Name::Sub(reader), line);
        self.streams.push(Stream {
            plan,
            id: None,
            accepted: None,
            ended: None,
            entries: Vec::new(),
            runs: Vec::new(),
            checkpoint: None,
            due: None,
            hash: Hash::default(),
        });
        reader
    }

    /// Returns the index of a node's open subscription to a filter.
    pub(super) fn open_stream(&self, node: usize, filter: u8) -> Option<usize> {
        let mut streams = self.streams.iter();
        streams.position(|of| (of.plan.node, of.plan.filter, of.ended) == (node, filter, None))
    }

    /// Whether every publication has its outcome.
    pub(crate) fn is_settled(&self) -> bool {
        let mut all = self.publications.iter();
        all.all(|made| !made.outcomes.is_empty())
    }

    pub(super) fn applied(&mut self, now: Instant, op: Op) {
        self.trace.line(now, Name::Run, format_args!("{op:?}"));
        if let Some(fault) = op.fault(self.stations) {
            self.tally.fault(fault, 1);
        }
        self.ops.push((now, op));
    }

    pub(super) fn published(&mut self, made: Publication) {
        self.tally.published += 1;
        self.publications.push(made);
    }

    pub(super) fn cut_power(&mut self, now: Instant, lost: Vec<usize>) {
        let line = format_args!("the outbox loses its power, and the facts {lost:?}");
        self.trace.line(now, Name::Run, line);
        self.never_stored.extend(lost);
    }

    pub(super) fn observe(&mut self, net: &Net, seen: Observation) {
        let (now, stations) = (net.true_time(), self.stations);
        let ends = |conn: usize, side: usize| {
            [side, 1 - side].map(|side| Name::host(net.connections[conn].hosts[side], stations))
        };
        match seen {
            Observation::Wrote {
                conn, side, note, ..
            } => self.wrote(now, conn, ends(conn, side), note),
            Observation::Received {
                conn,
                side,
                written,
                note,
            } => self.received([written, now], conn, ends(conn, side), note),
            Observation::Ended { conn, side, reason } => {
                let [here, there] = ends(conn, side);
                let line = format_args!("link to {there} is down: {reason}");
                self.trace.line(now, here, line);
            }
            Observation::Settled {
                host,
                ticket,
                outcome,
            } => {
                self.tally.outcome(outcome);
                let mut all = self.publications.iter_mut();
                let made = all.rfind(|made| (made.node, made.ticket) == (host - stations, ticket));
                let made = made.expect("an issued ticket");
                made.outcomes.push((now, outcome));
            }
            _ => {}
        }
    }

    fn wrote(&mut self, now: Instant, conn: usize, ends: [Name; 2], frame: FrameSummary) {
        match (ends, frame) {
            ([Name::Node(node), _], FrameSummary::Subscribe { id, filter, .. }) => {
                if let Some(reader) = self.open_stream(node, filter) {
                    self.wire_ids.insert((conn, id), reader);
                }
            }
            ([Name::Node(_), _], FrameSummary::Publish { id, fact, .. }) => {
                self.unanswered.insert((conn, id), fact.number as usize);
            }
            ([Name::Station(station), Name::Node(_)], FrameSummary::Subscribed { id, .. }) => {
                if let Some(reader) = self.wire_ids.get(&(conn, id)) {
                    let filter = self.streams[*reader].plan.filter;
                    self.answers.push((station, filter, now));
                }
            }
            ([Name::Station(from), Name::Station(_)], FrameSummary::Event { fact, .. }) => {
                let made = &mut self.publications[fact.number as usize];
                made.forwarded.push((conn, from));
            }
            ([Name::Station(from), Name::Station(_)], FrameSummary::Publish { fact, .. }) => {
                self.publications[fact.number as usize]
                    .offered_by
                    .push(from);
            }
            _ => {}
        }
    }

    fn received(
        &mut self,
        [written, now]: [Instant; 2],
        conn: usize,
        [by, from]: [Name; 2],
        frame: FrameSummary,
    ) {
        self.hash.word(now.as_micros());
        hash_frame(&mut self.hash, &frame);
        let is_routine = matches!(
            frame,
            FrameSummary::Handshake | FrameSummary::Ping(_) | FrameSummary::Pong(_)
        );
        if self.trace.is_wanted() && !is_routine {
            let line = format_args!("< {from} {}", describe_frame(&frame));
            self.trace.line(now, by, line);
        }
        match (by, frame) {
            (Name::Station(station), FrameSummary::Publish { fact, refused, .. })
                if !refused && matches!(from, Name::Node(_)) =>
            {
                let made = &mut self.publications[fact.number as usize];
                made.place = Some((fact.epoch, fact.seq));
                if made.one || !self.has_backbone {
                    made.admitted.push((station, now));
                }
            }
            (Name::Node(_), FrameSummary::Published { id, outcome, .. }) => {
                let number = self.unanswered.remove(&(conn, id));
                let made = number.and_then(|number| self.publications.get_mut(number));
                if let Some(made) = made.filter(|_| outcome == OutcomeCode::Routed) {
                    made.routed.get_or_insert(now);
                }
            }
            (_, FrameSummary::SignSingly { .. }) => self.tally.fault(Fault::TurnedBack, 1),
            (Name::Node(_), FrameSummary::Subscribed { id, .. }) => {
                if let Some(reader) = self.wire_ids.get(&(conn, id)) {
                    let stream = &mut self.streams[*reader];
                    stream.accepted.get_or_insert(written);
                    stream.entries.push((now, Entry::Accepted));
                }
                if let Some(run) = self.run_of(conn, id) {
                    run.accepted.get_or_insert(now);
                }
            }
            (Name::Node(_), FrameSummary::Event { id, fact, .. }) => {
                if let Some(run) = self.run_of(conn, id) {
                    run.events.push((now, fact));
                }
            }
            _ => {}
        }
    }

    /// The current run of the reader behind a connection and a wire id.
    fn run_of(&mut self, conn: usize, id: u64) -> Option<&mut ReaderRun> {
        let reader = *self.wire_ids.get(&(conn, id))?;
        self.streams[reader].runs.last_mut()
    }

    pub(super) fn changed(&mut self, now: Instant, change: Change) {
        match change {
            Change::Committed {
                station,
                entries,
                removed,
            } => {
                self.committed(now, station, entries);
                self.remove(now, Some(station), removed);
            }
            Change::WriteLost => self.tally.fault(Fault::WriteLost, 1),
            Change::Restored { station, last } => {
                self.was_restored = true;
                for stored in self.entries(Some(station)) {
                    stored.is_erased = stored.number > last;
                }
            }
            Change::Appended(station, entry) => self.appended(now, station, &entry),
            Change::AgedOut(removed) => self.remove(now, None, removed),
            Change::RolledBack(rollback) => self.rolled_back(now, &rollback),
        }
    }

    fn committed(&mut self, now: Instant, station: usize, entries: Option<disk::Stored>) {
        let Some(entries) = entries else {
            let line = format_args!("commit failed");
            self.trace.line(now, Name::Station(station), line);
            return self.tally.fault(Fault::CommitFailed, 1);
        };
        for (number, topic, rank) in entries {
            if tidings::topic::is_tally(&topic) {
                continue;
            }
            let (key, topic) = (self.nodes[&rank.publisher], self.topics.number(&topic));
            let place = (key, topic, Some((rank.epoch, rank.seq)));
            let mut all = self.publications.iter();
            let made = all.rposition(|made| (made.key, made.topic, made.place) == place);
            self.store(
                now,
                station,
                number,
                made.expect("a station has accepted it"),
            );
        }
    }

    fn appended(&mut self, now: Instant, station: usize, entry: &backbone::Entry) {
        let profile = self.profile;
        self.hash.word(now.as_micros());
        self.hash.word(entry.sequence);
        for fact in ExternalLog::publications(entry).filter_map(|object| fact_of(object, profile)) {
            let made = fact.number as usize;
            self.hash.word(fact.number.into());
            self.publications[made].admitted.push((station, now));
            self.store(now, station, entry.sequence, made);
        }
    }

    fn store(&mut self, at: Instant, station: usize, number: u64, made: usize) {
        let line = format_args!("stored #{made} as {number}");
        self.trace.line(at, Name::Station(station), line);
        self.publications[made].stored.push(Stored {
            station,
            number,
            at,
            removed: None,
            is_erased: false,
        });
    }

    /// The entries that a station's disk has or had, or with `None` those of the external log.
    fn entries(&mut self, disk: Option<usize>) -> impl Iterator<Item = &mut Stored> {
        let all = self.publications.iter_mut();
        all.flat_map(|made| &mut made.stored)
            .filter(move |of| !of.is_erased && disk.is_none_or(|station| of.station == station))
    }

    /// Records that the retention has removed the entries up to the number `last`.
    fn remove(&mut self, now: Instant, disk: Option<usize>, last: u64) {
        let mut is_any = false;
        for stored in self.entries(disk).filter(|stored| stored.number <= last) {
            is_any |= stored.removed.is_none();
            stored.removed.get_or_insert(now);
        }
        if is_any {
            let line = format_args!("removed the entries up to {last}");
            let who = disk.map_or(Name::Run, Name::Station);
            self.trace.line(now, who, line);
        }
    }

    fn rolled_back(&mut self, now: Instant, rollback: &Rollback) {
        for made in &mut self.publications {
            let present = made.stored.iter_mut().filter(|stored| !stored.is_erased);
            for lost in present.filter(|stored| stored.number > rollback.last) {
                lost.is_erased = true;
                let readers = (0..self.stations).filter(|by| rollback.read[*by] > lost.number);
                made.witnesses.extend(readers.map(|station| (station, now)));
            }
        }
    }

    pub(super) fn read(&mut self, now: Instant, reader: usize, item: Item) {
        let (stream, who) = (&mut self.streams[reader], Name::Sub(reader));
        let entry = match item {
            Item::Fact(fact) => {
                self.tally.delivered += 1;
                stream.hash.bytes(fact.payload());
                let number = number_of(fact.payload()).unwrap_or(u32::MAX);
                let (seq, late) = (fact.seq(), if fact.late() { " late" } else { "" });
                let line = format_args!("#{number} (seq {seq}){late}");
                self.trace.line(now, who, line);
                Entry::Fact(number as usize, fact)
            }
            Item::Notice(notice) => {
                self.tally.notice(&notice);
                let text = describe_notice(&notice);
                stream.hash.bytes(text.as_bytes());
                self.trace.line(now, who, format_args!("{text}"));
                Entry::Notice(*notice)
            }
            other => unknown(&other),
        };
        // The items of a reader with a queue count only in its stream's hash.
        if stream.plan.queue.is_none() {
            self.hash.word(stream.hash.value() as u64);
        }
        stream.entries.push((now, entry));
    }
}
