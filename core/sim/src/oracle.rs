//! The simulator's own record of what happened, built from the frames on the wire.
//!
//! `observe.rs` passes the network's observations to `Oracle::record`. The checkers later compare
//! this record with the *streams*, which are the facts and notices that each application has read.
//! If a station's answer is wrong or a host rejects an honest frame, the oracle notes it in
//! `broken`.
//!
//! The records refer to each other by index, and use these terms:
//!
//! - A *run* is the life of one station process, and a *client run* that of one client.
//! - A publication's *number* is its index in `publications`, and not its sequence number.
//! - A station *admits* a publication when it first accepts it.
//! - An *upstream* is a client's subscription to one filter, which several streams may share.
//! - A *hold* is an upstream's subscription at one station over one link.
//! - A *line* is the record of one connection.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use tidings::code::{CloseReason, OutcomeCode, PublishRefusal, SubscribeRefusal};
use tidings::internal::sim::is_fresh;
use tidings::wire::{Pace, ResumeOutcome};
use tidings::{Duration, Instant, LinkError, Now, OnFull, Outcome, SubscriptionId, Ticket, WallMs};

use super::connection::{CLIENT, STATION};
use super::frame_log::{Fact, FrameSummary};
use super::held_subscription::{HeldSubscription, Replay};
use super::net::Observation;
use super::plan::SubscriptionPlan;
use super::timing_bounds::{TimeBounds, TransitBounds};

/// A publication that a client accepted.
#[derive(Clone, Debug)]
pub(super) struct PublicationRecord {
    pub(super) key: u8,
    /// The client run that published it.
    pub(super) client_run: usize,
    pub(super) topic: u8,
    pub(super) one: bool,
    pub(super) payload_bytes: u64,
    pub(super) ttl: Option<Duration>,
    pub(super) at: Instant,
    pub(super) ticket: Ticket,
    /// The wire fields, once the publication was written to a link.
    pub(super) fact: Option<Fact>,
    pub(super) settled: Vec<(Instant, Outcome)>,
    pub(super) cancelled: bool,
}

/// One run of a client, from start to crash.
#[derive(Clone, Debug)]
pub(super) struct ClientRun {
    pub(super) node: usize,
    pub(super) host: usize,
    pub(super) ended: Option<Instant>,
    /// The inbox of all its subscriptions that are not exclusive.
    pub(super) inbox: usize,
    /// The greatest epoch persisted before this run.
    pub(super) floor: u64,
    /// When each `published` frame arrived.
    pub(super) answered_at: Vec<Instant>,
}

/// The publications that reached a group of streams. The client judges their copies together.
///
/// A subscription that pauses or resumes is *exclusive*: it has an inbox and an upstream
/// subscription of its own.
#[derive(Clone, Debug, Default)]
pub(super) struct Inbox {
    /// When each publication first arrived on an accepted subscription.
    pub(super) arrivals: BTreeMap<u32, Instant>,
    /// Publications that may have arrived earlier, for a stream that lagged out.
    pub(super) unsure: BTreeSet<u32>,
}

/// One run of a station.
#[derive(Clone, Debug, Default)]
pub(super) struct StationRun {
    pub(super) station: usize,
    /// The admitted publications, in order.
    pub(super) admitted: Vec<(u32, Instant)>,
    pub(super) known: Vec<bool>,
    pub(super) draining: bool,
    /// Whether it has the capability for jobs.
    pub(super) has_jobs: bool,
}

/// A client's subscription to one filter, across all its stations.
#[derive(Clone, Debug)]
pub(super) struct Upstream {
    pub(super) client_run: usize,
    pub(super) inbox: usize,
    /// The stream of an exclusive subscription.
    scope: Option<SubscriptionId>,
    /// Whether that stream pauses.
    pauses: bool,
    /// Whether that stream takes jobs.
    pub(super) is_worker: bool,
    pub(super) filter: u8,
    pub(super) ended: Option<Instant>,
    /// The held subscriptions that the client counts as carriers.
    pub(super) carriers: Vec<usize>,
    pub(super) outages: Vec<Outage>,
    /// Refusals and withdrawals by stations, with their event numbers.
    pub(super) refusals: Vec<(u64, SubscribeRefusal)>,
    /// The event number and count of each `skipped` frame.
    pub(super) skips: Vec<(u64, u64)>,
    purged: bool,
    /// The upstream subscription of the earlier run whose commit this one resumes from.
    pub(super) after: Option<usize>,
}

/// A period in which no station carried a subscription.
#[derive(Clone, Copy, Debug)]
pub(super) struct Outage {
    pub(super) began: Instant,
    pub(super) ended: Option<Instant>,
    /// The event numbers of the start and the end.
    pub(super) order: (u64, Option<u64>),
    pub(super) reason: CloseReason,
}

/// The answer that a station must give to a publication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    Admitted,
    OutOfDate,
    /// The publication was admitted but has expired, so the station may have forgotten it.
    Expired,
    Draining,
    /// The publication is valid, but the station counted a refusal.
    AtLimit,
}

/// A `published` frame that a client received.
#[derive(Clone, Copy, Debug)]
pub(super) struct StationAnswer {
    /// When the station took up this attempt.
    pub(super) asked_at: Instant,
    pub(super) at: Instant,
    pub(super) run: usize,
    pub(super) number: u32,
    pub(super) outcome: OutcomeCode,
    pub(super) reason: Option<PublishRefusal>,
}

/// The oracle's state for one connection.
#[derive(Clone, Debug, Default)]
struct ConnectionRecord {
    client_run: usize,
    run: usize,
    transit: TransitBounds,
    /// When the client received the last handshake frame.
    established: Instant,
    ended: [bool; 2],
    asked: BTreeMap<u64, usize>,
    published: BTreeMap<u64, (u32, Expected, Instant)>,
    /// The refusal that a fence may repeat, by topic and epoch.
    fences: BTreeMap<(u8, u64), PublishRefusal>,
}

/// The record of a run.
#[derive(Debug, Default)]
pub(super) struct Oracle {
    pub(super) publications: Vec<PublicationRecord>,
    pub(super) client_runs: Vec<ClientRun>,
    pub(super) inboxes: Vec<Inbox>,
    pub(super) runs: Vec<StationRun>,
    pub(super) upstreams: Vec<Upstream>,
    pub(super) holds: Vec<HeldSubscription>,
    lines: Vec<ConnectionRecord>,
    /// The index of each host's current client run or station run.
    pub(super) current: Vec<usize>,
    /// The number of the latest event.
    pub(super) order: u64,
    /// Protocol violations seen on the wire.
    pub(super) broken: Vec<alloc::string::String>,
    pub(super) answers: Vec<StationAnswer>,
    pub(super) refused_at_limit: u64,
    pub(super) turned_back: u64,
    pub(super) forged: u64,
    pub(super) copies: u64,
    pub(super) reordered: u64,
    /// When clients left held subscriptions. Later arrivals found no subscriber.
    pub(super) ends: Vec<(usize, Instant)>,
}

impl Oracle {
    /// Returns the accepted subscriptions of the client runs that this one resumes from.
    pub(super) fn earlier_holds(&self, upstream: usize) -> impl Iterator<Item = &HeldSubscription> {
        let after = |upstream: &usize| self.upstreams[*upstream].after;
        let upstreams = core::iter::successors(after(&upstream), after);
        upstreams.flat_map(|upstream| {
            let holds = self.holds.iter();
            holds.filter(move |hold| hold.upstream == upstream && hold.accepted.is_some())
        })
    }

    /// Returns the publications that a station admitted while it held a subscription.
    pub(super) fn admitted(&self, hold: &HeldSubscription) -> &[(u32, Instant)] {
        hold.admitted(&self.runs[hold.run].admitted)
    }

    pub(super) fn add_inbox(&mut self) -> usize {
        self.inboxes.push(Inbox::default());
        self.inboxes.len() - 1
    }

    /// Returns a client's shared upstream subscription for a filter, creating it if needed.
    pub(super) fn upstream_for(&mut self, client_run: usize, filter: u8) -> usize {
        let inbox = self.client_runs[client_run].inbox;
        let wanted = |upstream: &Upstream| {
            upstream.inbox == inbox && upstream.filter == filter && upstream.ended.is_none()
        };
        let found = self.upstreams.iter().rposition(wanted);
        found.unwrap_or_else(|| self.add_upstream(client_run, inbox, filter))
    }

    /// Creates the upstream subscription of an exclusive stream.
    pub(super) fn exclusive_upstream(
        &mut self,
        client_run: usize,
        stream: SubscriptionId,
        wanted: &SubscriptionPlan,
    ) -> usize {
        let inbox = self.add_inbox();
        let index = self.add_upstream(client_run, inbox, wanted.filter);
        let upstream = &mut self.upstreams[index];
        (upstream.scope, upstream.pauses) = (Some(stream), wanted.on_full == OnFull::Pause);
        index
    }

    fn add_upstream(&mut self, client_run: usize, inbox: usize, filter: u8) -> usize {
        self.upstreams.push(Upstream {
            client_run,
            inbox,
            scope: None,
            pauses: false,
            is_worker: false,
            filter,
            ended: None,
            carriers: Vec::new(),
            outages: Vec::new(),
            refusals: Vec::new(),
            skips: Vec::new(),
            purged: false,
            after: None,
        });
        self.upstreams.len() - 1
    }

    /// Finds an upstream subscription that ended while its `subscribe` frame was blocked.
    fn ended_while_blocked(
        &self,
        conn: usize,
        since: Instant,
        filter: u8,
        fits: impl Fn(&Upstream) -> bool,
    ) -> Option<usize> {
        let line = &self.lines[conn];
        let since = since.max(line.established);
        let mut upstreams = self.upstreams.iter().enumerate();
        let late = upstreams.find(|(index, upstream)| {
            let mut holds = line.asked.values().map(|hold| self.holds[*hold].upstream);
            let meant = (upstream.client_run, upstream.filter) == (line.client_run, filter);
            meant
                && fits(upstream)
                && upstream.ended.is_some_and(|ended| ended > since)
                && !holds.any(|of| of == *index)
        });
        late.map(|(index, _)| index)
    }

    /// Finds the replaced upstream subscription to which a delayed `unsubscribe` frame belongs.
    fn replaced(&self, conn: usize, since: Instant, hold: usize) -> Option<usize> {
        let since = since.max(self.lines[conn].established);
        let hold = &self.holds[hold];
        let now = &self.upstreams[hold.upstream];
        let before = self.upstreams.iter().rposition(|upstream| {
            let same = (upstream.inbox, upstream.filter) == (now.inbox, now.filter);
            same && upstream.ended.is_some_and(|ended| ended > since)
        });
        before.filter(|_| now.ended.is_none() && hold.accepted.is_none())
    }

    /// Ends an upstream subscription that no local stream uses any more.
    pub(super) fn end_upstream(&mut self, now: Instant, upstream: usize) {
        self.upstreams[upstream].ended.get_or_insert(now);
        for hold in core::mem::take(&mut self.upstreams[upstream].carriers) {
            self.holds[hold].left.get_or_insert(now);
        }
    }

    /// Ends an upstream subscription whose last stream lagged out at this instant.
    pub(super) fn lagged_out(&mut self, now: Instant, upstream: usize) {
        if self.upstreams[upstream].ended.is_none() {
            let carriers = self.upstreams[upstream].carriers.iter();
            self.ends.extend(carriers.map(|hold| (*hold, now)));
        }
        self.end_upstream(now, upstream);
    }

    /// A connection is up between two hosts.
    pub(super) fn up(&mut self, conn: usize, hosts: [usize; 2]) {
        if self.lines.len() <= conn {
            self.lines.resize(conn + 1, ConnectionRecord::default());
        }
        self.lines[conn] = ConnectionRecord {
            client_run: self.current[hosts[CLIENT]],
            run: self.current[hosts[STATION]],
            ..ConnectionRecord::default()
        };
    }

    /// A station ended the subscriptions of these clients.
    pub(super) fn purged(&mut self, now: Instant, run: usize, client_runs: &[usize]) {
        for hold in self.holds.iter_mut().filter(|hold| hold.run == run) {
            let upstream = &mut self.upstreams[hold.upstream];
            if hold.from.is_some()
                && hold.to.is_none()
                && client_runs.contains(&upstream.client_run)
            {
                hold.to = Some((now, self.runs[run].admitted.len()));
                upstream.purged = true;
            }
        }
    }

    /// Returns how often stations refused a subscription at the per-link limit.
    pub(super) fn quota_met(&self) -> u64 {
        let all = self
            .upstreams
            .iter()
            .flat_map(|upstream| &upstream.refusals);
        all.filter(|(_, reason)| *reason == SubscribeRefusal::TooManySubscriptions)
            .count() as u64
    }

    /// Returns the active upstream subscriptions that a station has purged.
    pub(super) fn purged_upstreams(&self) -> Vec<usize> {
        let all = self.upstreams.iter().enumerate();
        let purged = all.filter(|(_, upstream)| upstream.purged && upstream.ended.is_none());
        purged.map(|(index, _)| index).collect()
    }

    /// Records an observation. `now` is the true time, and `here` is the affected host's time.
    pub(super) fn record(&mut self, now: Instant, here: Now, seen: Observation) {
        self.order += 1;
        match seen {
            Observation::Wrote {
                conn,
                side: CLIENT,
                since,
                note: FrameSummary::Ping(nonce),
            } => self.lines[conn].transit.on_ping(now, since, nonce),
            Observation::Wrote {
                conn,
                side,
                since,
                note,
            } => self.wrote((since, now), conn, side, note),
            Observation::Received { conn, side, .. } if self.lines[conn].ended[side] => {}
            Observation::Received {
                conn,
                side,
                written,
                note,
            } => match side {
                CLIENT => self.client_received(now, conn, written, note),
                _ => self.station_received(now, here.wall, conn, note),
            },
            Observation::Ended { conn, side, reason } => self.ended(now, conn, side, reason),
            Observation::Suspended { host } => {
                let client_run = self.current[host];
                let lines = self
                    .lines
                    .iter_mut()
                    .filter(|line| line.client_run == client_run);
                lines.for_each(|line| line.transit.on_suspend(now));
            }
            Observation::Up { .. } | Observation::Settled { .. } | Observation::Readable { .. } => {
            }
            // A suspended host causes this. It is not a protocol violation.
            Observation::Fault {
                error: LinkError::HandshakeTimeout,
                ..
            } => {}
            Observation::Fault { conn, side, error } => {
                let told = alloc::format!(
                    "side {side} of connection {conn} rejected input from an honest peer: {error}"
                );
                self.broken.push(told);
            }
        }
    }

    fn wrote(
        &mut self,
        (since, now): (Instant, Instant),
        conn: usize,
        side: usize,
        note: FrameSummary,
    ) {
        if side == STATION {
            if let FrameSummary::Progress {
                id,
                offset,
                behind_ms: 0,
            } = note
                && let Some(hold) = self.lines[conn].asked.get(&id).copied()
            {
                let admitted = self.runs[self.holds[hold].run].admitted.len();
                self.holds[hold].marks.push((offset, admitted));
            }
            return;
        }
        match note {
            FrameSummary::Publish { fact, .. } => {
                if let Some(made) = self.publications.get_mut(fact.number as usize) {
                    made.fact = Some(fact);
                }
            }
            FrameSummary::Subscribe {
                id,
                filter,
                paced,
                reader,
                ..
            } => {
                let ConnectionRecord {
                    client_run, run, ..
                } = self.lines[conn];
                let own = self.upstreams.iter().rposition(|upstream| {
                    reader.is_some()
                        && (upstream.client_run, upstream.scope) == (client_run, reader)
                });
                let fits = |upstream: &Upstream| match (reader, paced) {
                    (Some(_), _) => upstream.scope.is_none(),
                    (None, Some((pace, _))) => upstream.pauses == (pace == Pace::Always),
                    (None, None) => true,
                };
                let upstream = own
                    .or_else(|| self.ended_while_blocked(conn, since, filter, fits))
                    .unwrap_or_else(|| self.upstream_for(client_run, filter));
                self.lines[conn].asked.insert(id, self.holds.len());
                self.holds.push(HeldSubscription {
                    upstream,
                    run,
                    from: None,
                    to: None,
                    accepted: None,
                    left: None,
                    known: TimeBounds::at(now),
                    replay: None,
                    arrived: Vec::new(),
                    skipped: 0,
                    resumed: false,
                    is_paced: paced.is_some(),
                    floor: Instant::ORIGIN,
                    backlog: 0..0,
                    begun: BTreeSet::new(),
                    marks: Vec::new(),
                    read: 0,
                });
            }
            FrameSummary::Unsubscribe { id } => {
                let Some(hold) = self.lines[conn].asked.get(&id).copied() else {
                    return;
                };
                match self.replaced(conn, since, hold) {
                    Some(before) => self.holds[hold].upstream = before,
                    // The client unsubscribes by itself when a stream lags out.
                    None => self.lagged_out(now, self.holds[hold].upstream),
                }
            }
            _ => {}
        }
    }

    fn station_received(&mut self, now: Instant, wall: WallMs, conn: usize, note: FrameSummary) {
        match note {
            FrameSummary::Publish { id, fact, refused } => {
                let expected = self.publish(now, wall, self.lines[conn].run, fact, refused);
                self.lines[conn]
                    .published
                    .insert(id, (fact.number, expected, now));
            }
            FrameSummary::Subscribe { id, .. } => {
                if let Some(hold) = self.lines[conn].asked.get(&id).copied() {
                    let run = self.holds[hold].run;
                    self.holds[hold].from = Some((now, self.runs[run].admitted.len()));
                }
            }
            FrameSummary::Unsubscribe { id } => {
                if let Some(hold) = self.lines[conn].asked.get(&id).copied() {
                    self.dropped(now, hold);
                }
            }
            FrameSummary::Goodbye(_) => self.ended(now, conn, STATION, CloseReason::Normal),
            _ => {}
        }
    }

    fn publish(
        &mut self,
        now: Instant,
        wall: WallMs,
        run: usize,
        fact: Fact,
        refused: bool,
    ) -> Expected {
        let number = fact.number as usize;
        let run = &mut self.runs[run];
        if run.draining {
            return Expected::Draining;
        }
        if run.known.len() <= number {
            run.known.resize(number + 1, false);
        }
        let live = is_fresh(wall, fact.published_at, fact.expires_at);
        match (run.known[number], live) {
            (_, true) if refused => {
                self.refused_at_limit += 1;
                return Expected::AtLimit;
            }
            (true, true) => return Expected::Admitted,
            (true, false) => return Expected::Expired,
            (false, false) => return Expected::OutOfDate,
            (false, true) => {}
        }
        run.known[number] = true;
        run.admitted.push((fact.number, now));
        Expected::Admitted
    }

    fn client_received(&mut self, now: Instant, conn: usize, written: Instant, note: FrameSummary) {
        let line = &mut self.lines[conn];
        let client_run = line.client_run;
        let said = line.transit.send_time(written);
        let hold = |id| line.asked.get(&id).copied();
        match note {
            FrameSummary::Handshake => {
                line.established = now;
                line.transit.on_handshake(now);
            }
            FrameSummary::Pong(nonce) => line.transit.on_pong(nonce),
            FrameSummary::Published {
                id,
                outcome,
                reason,
                ..
            } => {
                self.client_runs[client_run].answered_at.push(now);
                self.answered(now, conn, id, outcome, reason);
            }
            FrameSummary::SignSingly { id } => {
                self.client_runs[client_run].answered_at.push(now);
                self.turned_back += 1;
                let counted = matches!(line.published.get(&id), Some((_, Expected::AtLimit, _)));
                self.refused_at_limit -= u64::from(counted);
            }
            FrameSummary::Forged => self.forged += 1,
            FrameSummary::Goodbye(reason) => self.ended(now, conn, CLIENT, reason),
            FrameSummary::Subscribed { id, resume, offset } => {
                if let Some(hold) = hold(id) {
                    if let ResumeOutcome::Resumed { count } = resume {
                        let until = offset;
                        self.resumed(hold, Replay { until, count, said });
                    }
                    self.accepted(now, said, hold);
                    let hold = &mut self.holds[hold];
                    if hold.is_paced && matches!(resume, ResumeOutcome::Expired { .. }) {
                        hold.backlog = 0..hold.from.map_or(0, |(_, from)| from);
                    }
                }
            }
            FrameSummary::Refused { id, reason } => {
                if let Some(hold) = hold(id) {
                    self.refused(now, hold, reason);
                }
            }
            FrameSummary::Event {
                id, fact, offset, ..
            } => {
                if let Some(hold) = hold(id) {
                    self.event(now, hold, fact, offset);
                }
            }
            FrameSummary::Offer { id, fact, .. } => {
                if let Some(hold) = hold(id) {
                    self.event(now, hold, fact, 0);
                }
            }
            FrameSummary::Progress {
                id,
                behind_ms,
                offset,
            } => {
                if let Some(hold) = hold(id).map(|hold| &mut self.holds[hold])
                    && hold.is_carrier()
                {
                    let marks = hold.marks.iter().filter(|(of, _)| *of <= offset);
                    let read = marks.map(|(_, read)| *read).max();
                    hold.read = hold.read.max(read.unwrap_or(0));
                    hold.reaches(offset);
                    hold.reads(said.before(behind_ms));
                }
            }
            FrameSummary::Skipped { id, count, .. } => {
                // The oracle sees a stream end before the remaining frames of the same instant.
                if let Some(hold) = hold(id).map(|hold| &mut self.holds[hold])
                    && hold.accepted.is_some()
                    && hold.left.is_none_or(|left| left == now)
                {
                    hold.skipped += count;
                    self.upstreams[hold.upstream]
                        .skips
                        .push((self.order, count));
                }
            }
            _ => {}
        }
    }

    fn answered(
        &mut self,
        at: Instant,
        conn: usize,
        id: u64,
        outcome: OutcomeCode,
        reason: Option<PublishRefusal>,
    ) {
        let Some((number, expected, asked_at)) = self.lines[conn].published.get(&id).copied()
        else {
            return;
        };
        self.answers.push(StationAnswer {
            asked_at,
            at,
            run: self.lines[conn].run,
            number,
            outcome,
            reason,
        });
        let is_fenced = self.track_fence(conn, number, reason);
        // A station admits a job first, and answers when it has found a worker or has given up.
        let run = &self.runs[self.lines[conn].run];
        let was_held = run.has_jobs
            && expected == Expected::Admitted
            && self.publications[number as usize].one;
        let right = match reason {
            Some(PublishRefusal::Draining) if was_held => run.draining,
            Some(
                PublishRefusal::QueueFull
                | PublishRefusal::TooLarge
                | PublishRefusal::Unconfirmed
                | PublishRefusal::WorkerRefused,
            ) if was_held => true,
            None => matches!(expected, Expected::Admitted | Expected::Expired),
            Some(PublishRefusal::Expired | PublishRefusal::NotYetValid) => {
                matches!(expected, Expected::OutOfDate | Expected::Expired)
            }
            Some(PublishRefusal::Draining) => expected == Expected::Draining,
            // A station checks these two limits before it reads the publication.
            Some(PublishRefusal::WindowFull | PublishRefusal::TooLarge) => {
                expected != Expected::Admitted
            }
            Some(
                PublishRefusal::DedupFull | PublishRefusal::TopicsFull | PublishRefusal::QueueFull,
            ) => expected == Expected::AtLimit || is_fenced && expected != Expected::Admitted,
            Some(_) => false,
        };
        if !right {
            let told =
                alloc::format!("publication {number} was answered {reason:?}, not {expected:?}");
            self.broken.push(told);
        }
    }

    /// Returns whether an answer repeats the refusal of the publication before it. A *fence* does
    /// that on the link of a resending client, whatever the dates (WIRE.md section 9.9).
    fn track_fence(&mut self, conn: usize, number: u32, reason: Option<PublishRefusal>) -> bool {
        let (made, fences) = (
            &self.publications[number as usize],
            &mut self.lines[conn].fences,
        );
        let Some(fact) = made.fact.filter(|_| !made.one) else {
            return false;
        };
        let sequence = (made.topic, fact.epoch);
        let Some(reason) = reason else {
            fences.remove(&sequence);
            return false;
        };
        let mut of_topic = fences.range((made.topic, 0)..=sequence);
        let is_repeated = of_topic.any(|(_, earlier)| *earlier == reason);
        fences.insert(sequence, reason);
        is_repeated
    }

    /// Extends a resumed subscription back to the position that its client had reached.
    fn resumed(&mut self, index: usize, replay: Replay) {
        let (upstream, run) = (self.holds[index].upstream, self.holds[index].run);
        let admitted = &self.runs[run].admitted;
        let earlier = self.holds[..index].iter();
        let earlier = earlier.filter(|hold| (hold.upstream, hold.run) == (upstream, run));
        let (mut start, mut known) = (None, None);
        let (mut backlog, mut begun) = (0..0, BTreeSet::new());
        for hold in earlier.filter(|hold| hold.accepted.is_some()) {
            known = Some(hold.known);
            // A job overtakes a replay, and moves no position.
            let is_event = |(number, _): &&(u32, _)| !self.publications[*number as usize].one;
            let events = hold.arrived.iter().filter(is_event);
            let arrived = events.clone().filter_map(|(number, _)| {
                let place = admitted.iter().position(|(of, _)| of == number);
                place.map(|place| place + 1)
            });
            let from = hold.from.map_or(0, |(_, from)| from);
            let read = arrived.max().unwrap_or(0).max(hold.read);
            start = start.max(Some(read.max(from)));
            backlog = hold.backlog.start.max(read)..hold.backlog.end;
            let topic = |(number, _): &(u32, _)| self.publications[*number as usize].topic;
            begun = events.map(topic).collect();
            begun.extend(&hold.begun);
        }
        // A commit can date from any time in the earlier run.
        let committed = self.earlier_holds(upstream).filter(|hold| hold.run == run);
        let committed = committed.filter_map(|hold| hold.from.map(|(_, from)| from));
        let start = start.or_else(|| committed.min());
        let hold = &mut self.holds[index];
        (hold.resumed, hold.replay) = (true, Some(replay));
        (hold.backlog, hold.begun) = (backlog, begun);
        hold.known = known.unwrap_or(hold.known);
        if let (Some(start), Some((_, from))) = (start, &mut hold.from) {
            *from = (*from).min(start);
        }
    }

    fn accepted(&mut self, now: Instant, said: TimeBounds, index: usize) {
        let hold = &mut self.holds[index];
        let upstream = &mut self.upstreams[hold.upstream];
        if upstream.ended.is_some() || hold.accepted.is_some() || hold.left.is_some() {
            return;
        }
        hold.accepted = Some(now);
        if hold.resumed {
            hold.reaches(0);
        } else {
            hold.floor = said.high;
            hold.reads(said);
        }
        upstream.carriers.push(index);
        if let Some(outage) = upstream.outages.last_mut()
            && outage.ended.is_none()
        {
            outage.ended = Some(now);
            outage.order.1 = Some(self.order);
        }
    }

    fn refused(&mut self, now: Instant, index: usize, reason: SubscribeRefusal) {
        self.dropped(now, index);
        let hold = &mut self.holds[index];
        if hold.accepted.is_none() {
            hold.from = None;
        }
        let upstream = &mut self.upstreams[hold.upstream];
        if upstream.ended.is_none() && hold.left.is_none() {
            upstream.refusals.push((self.order, reason));
        }
        self.left(now, index, CloseReason::Refused);
    }

    /// Records that the station removed a subscription.
    fn dropped(&mut self, now: Instant, index: usize) {
        let hold = &mut self.holds[index];
        let admitted = self.runs[hold.run].admitted.len();
        hold.to.get_or_insert((now, admitted));
    }

    /// Records that the client no longer counts a station as a carrier.
    fn left(&mut self, now: Instant, index: usize, reason: CloseReason) {
        let hold = &mut self.holds[index];
        if hold.left.is_some() {
            return;
        }
        hold.left = Some(now);
        let upstream = &mut self.upstreams[hold.upstream];
        let before = upstream.carriers.len();
        upstream.carriers.retain(|other| *other != index);
        if upstream.carriers.len() == before {
            return;
        }
        if upstream.carriers.is_empty() {
            upstream.outages.push(Outage {
                began: now,
                ended: None,
                order: (self.order, None),
                reason,
            });
        }
    }

    fn event(&mut self, now: Instant, index: usize, fact: Fact, offset: u64) {
        let hold = &mut self.holds[index];
        if !hold.is_carrier() {
            return;
        }
        hold.arrived.push((fact.number, now));
        // An anycast has the offset 0, and is no part of a replay.
        if let Some(replay) = hold.replay.as_mut().filter(|_| offset > 0) {
            replay.count = replay.count.saturating_sub(1);
            hold.reaches(offset);
        }
        let arrivals = &mut self.inboxes[self.upstreams[hold.upstream].inbox].arrivals;
        if arrivals.contains_key(&fact.number) {
            self.copies += 1;
            return;
        }
        if let Some((last, _)) = arrivals.last_key_value()
            && *last > fact.number
        {
            self.reordered += 1;
        }
        arrivals.insert(fact.number, now);
    }

    fn ended(&mut self, now: Instant, conn: usize, side: usize, reason: CloseReason) {
        if self.lines.get(conn).is_none_or(|line| line.ended[side]) {
            return;
        }
        self.lines[conn].ended[side] = true;
        let holds: Vec<usize> = self.lines[conn].asked.values().copied().collect();
        for hold in holds {
            match side {
                CLIENT => self.left(now, hold, reason),
                _ => self.dropped(now, hold),
            }
        }
    }
}
