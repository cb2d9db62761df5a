//! The simulated driver: connects, writes, reads, closes and answers the machines' questions.

use alloc::vec::Vec;
use core::cmp::Reverse;

use tidings::code::CloseReason;
use tidings::internal::sim::{Decision, reader_of};
use tidings::keyring::KeySelector;
use tidings::pump::LinkIo;
use tidings::wire::{FrameSplit, Run, next_frame};
use tidings::{
    Answer, AskId, Binding, Duration, Intake, LinkError, LinkEvent, LinkId, Question, StationRef,
    VerifyJob,
};

use super::{EventKind, Kind, Net, Observation};
use crate::batches::forged_copy;
use crate::connection::{CLIENT, Connection, Pipe, STATION};
use crate::foreign::unknown;
use crate::frame_log::{FrameSummary, frames, summarize};
use crate::lookups::LookupSubject;

impl Net {
    pub(super) fn connection_of(&self, host: usize, link: LinkId) -> Option<(usize, usize)> {
        self.hosts[host].connections.iter().find_map(|index| {
            let conn = &self.connections[*index];
            let side = usize::from(conn.hosts[STATION] == host);
            let end = conn.ends[side].as_ref()?;
            (end.link() == link && !conn.gone[side]).then_some((*index, side))
        })
    }

    /// Returns the host's link id for a connection.
    pub(crate) fn link_of(&self, conn: usize, host: usize) -> Option<LinkId> {
        let conn = &self.connections[conn];
        let side = usize::from(conn.hosts[STATION] == host);
        conn.ends[side].as_ref().map(LinkIo::link)
    }

    /// Whether a host has a dead connection that it has not noticed yet.
    pub(crate) fn has_dead_connection(&self, host: usize) -> bool {
        let of_it = self.hosts[host]
            .connections
            .iter()
            .map(|conn| &self.connections[*conn]);
        of_it
            .into_iter()
            .any(|conn| conn.lost || conn.gone != [false; 2])
    }

    /// Routes a question to the service that answers it.
    pub(super) fn asked(&mut self, index: usize, ask: AskId, question: Question) {
        match question {
            Question::KeyPeriods(question) => self.ask_keys(index, ask, question.which),
            Question::Source(question) => {
                let about = LookupSubject {
                    host: index,
                    source: question.source,
                    publisher: question.publisher,
                };
                self.ask_source(ask, about);
            }
            Question::Verify(job) => self.ask(index, ask, job),
            other => unknown(&other),
        }
    }

    fn ask(&mut self, index: usize, ask: AskId, job: VerifyJob) {
        let host = &mut self.hosts[index];
        host.asked += 1;
        if host.answers_lose > 0 && host.asked.is_multiple_of(host.answers_lose) {
            return;
        }
        let at = self.now.saturating_add(host.answers_after);
        host.asks.push_back((at, ask, job));
        if at > self.now {
            self.due.push(Reverse((at, EventKind::Answer, index, 0)));
        } else {
            self.answer(index);
        }
    }

    /// Sends a request to the key distributor.
    fn ask_keys(&mut self, index: usize, ask: AskId, which: KeySelector) {
        if let Some(at) = self.group_keys.ask(self.now, index, (ask, which)) {
            self.due.push(Reverse((at, EventKind::Answer, index, 0)));
        }
    }

    /// Sends a lookup to the resolver.
    fn ask_source(&mut self, ask: AskId, about: LookupSubject) {
        let host = about.host;
        if let Some(at) = self.lookups.ask(self.now, ask, about) {
            self.due.push(Reverse((at, EventKind::Answer, host, 0)));
        }
    }

    pub(super) fn answer(&mut self, index: usize) {
        let (true_time, now) = (self.now, self.now_of(index));
        let host = &mut self.hosts[index];
        if host.clock.is_asleep() {
            // This answer is delivered together with the next one.
            return;
        }
        while let Some((ask, answer)) = self.group_keys.answer(true_time, index) {
            if let Some(Kind::Client(client)) = &mut host.kind {
                let _given_up = client.answer(now, ask, answer);
                host.dirty = true;
                host.inputs += 1;
            }
        }
        while let Some((ask, answer, about)) = self.lookups.answer(true_time, index) {
            if let Some(Kind::Client(client)) = &mut host.kind {
                let told = Answer::Source(self.saboteur.verdict(answer));
                if client.answer(now, ask, told).is_ok() {
                    self.lookups.answered(true_time, now.wall, answer, about);
                }
                host.dirty = true;
                host.inputs += 1;
            }
        }
        while host.asks.front().is_some_and(|(at, ..)| *at <= true_time)
            && let Some((_, ask, job)) = host.asks.pop_front()
        {
            if let Some(Kind::Client(client)) = &mut host.kind {
                // The check may have timed out.
                let _given_up = client.answer(now, ask, Answer::Verified(job.run()));
                host.dirty = true;
                host.inputs += 1;
            }
        }
    }

    /// Returns the host that a machine means by `station`.
    fn resolve(&mut self, host: usize, station: StationRef) -> Option<usize> {
        let host = &mut self.hosts[host];
        let peer = match host.kind.as_mut()? {
            Kind::Client(_) => return Some(self.stations[host.stations[usize::from(station.0)]]),
            Kind::Station(dialler) => dialler.peer_id(station),
            Kind::Scripted(dialler) => dialler.station().peer_id(station),
        };
        self.hosts_by_id.get(&peer?).copied()
    }

    fn fail_dial(&mut self, host: usize, station: StationRef) {
        let now = self.now_of(host);
        // A restarted machine does not know this attempt.
        let _forgotten = match &mut self.hosts[host].kind {
            Some(Kind::Client(client)) => client.handle_dial_failed(now, station, "refused"),
            Some(Kind::Station(dialler)) => dialler.handle_dial_failed(now, station, "refused"),
            Some(Kind::Scripted(dialler)) => dialler
                .station()
                .handle_dial_failed(now, station, "refused"),
            None => Ok(()),
        };
    }

    pub(super) fn dial(&mut self, host: usize, station: StationRef) {
        let Some(there) = self.resolve(host, station) else {
            return self.fail_dial(host, station);
        };
        let index = self.connections.len();
        let rng = self.seeds(3, index, 0).0.fork("cable");
        let conn = Connection {
            hosts: [host, there],
            ends: [None, None],
            pipes: [Pipe::default(), Pipe::default()],
            lost: false,
            gone: [false; 2],
            close_pending: [false; 2],
            rng,
            station,
        };
        let model = self.model_of(&conn);
        self.connections.push(conn);
        if model.delay.is_zero() {
            return self.connect(index);
        }
        let at = self.now.saturating_add(model.delay * 2);
        self.due
            .push(Reverse((at, EventKind::Connect, index, CLIENT)));
    }

    /// Completes or fails a connection attempt.
    pub(super) fn connect(&mut self, index: usize) {
        let conn = &self.connections[index];
        let (hosts, station, model) = (conn.hosts, conn.station, self.model_of(conn));
        let awake = hosts.map(|host| !self.hosts[host].clock.is_asleep());
        let up = |dialled| LinkEvent::Up {
            dialled,
            binding: Binding::Local,
        };
        if self.resolve(hosts[CLIENT], station) != Some(hosts[STATION]) {
            // The dialler has stopped, or has removed this peer.
            return self.fail_dial(hosts[CLIENT], station);
        }
        if !awake[CLIENT] {
            let at = self.now.saturating_add(Duration::from_secs(1));
            self.due
                .push(Reverse((at, EventKind::Connect, index, CLIENT)));
            return;
        }
        let (here, there) = (self.now_of(hosts[CLIENT]), self.now_of(hosts[STATION]));
        let open =
            awake[STATION] && !model.partitioned && model.blocked_to.is_none() && !model.refuses;
        let open = open && !self.tap.separates(hosts);
        let listener = self.hosts[hosts[STATION]].machine().filter(|_| open);
        let accepted = listener.and_then(|station| station.handle_link(there, up(None)).ok());
        let dialler = &mut self.hosts[hosts[CLIENT]];
        dialler.dirty = true;
        dialler.inputs += 1;
        let (Some(dialler), Some(accepted)) = (dialler.machine(), accepted) else {
            return self.fail_dial(hosts[CLIENT], station);
        };
        let Ok(dialled) = dialler.handle_link(here, up(Some(station))) else {
            let Some(machine) = self.hosts[hosts[STATION]].machine() else {
                return;
            };
            let reason = CloseReason::Io;
            let _gone = machine.handle_link(
                there,
                LinkEvent::Down {
                    link: accepted,
                    reason,
                },
            );
            return;
        };
        self.connections[index].ends = [Some(LinkIo::new(dialled)), Some(LinkIo::new(accepted))];
        for host in hosts {
            self.hosts[host].connections.push(index);
            self.hosts[host].dirty = true;
        }
        if self.watch.is_some() {
            self.seen.push(Observation::Up { conn: index });
        }
        self.flush(hosts[STATION]);
    }

    /// Handles `Action::Close`: writes the remaining bytes and closes the transport.
    pub(super) fn close(&mut self, conn: usize, side: usize, reason: CloseReason) {
        self.write_all(conn, side, usize::MAX);
        self.down(conn, side, reason);
        self.schedule_close(conn, 1 - side);
    }

    /// Schedules the close at one end, after the bytes in flight to it.
    pub(super) fn schedule_close(&mut self, conn: usize, side: usize) {
        let found = &self.connections[conn];
        let at = found.pipes[side].last_arrival(self.now);
        let delay = self.model_of(found).delay;
        let at = at.max(self.now.saturating_add(delay));
        self.due.push(Reverse((at, EventKind::Down, conn, side)));
    }

    /// Reschedules a pending close after the connection became faster.
    pub(super) fn reschedule_close(&mut self, conn: usize, side: usize) {
        let found = &self.connections[conn];
        if found.gone[1 - side] && !found.lost {
            self.schedule_close(conn, side);
        }
    }

    /// Notifies a machine that its link is down.
    pub(super) fn down(&mut self, conn: usize, side: usize, reason: CloseReason) {
        if self.connections[conn].gone[side] {
            return;
        }
        let host = self.connections[conn].hosts[side];
        // A decision cannot be matched to its frame once the connection is gone.
        self.observe_decisions(host);
        self.hosts[host].connections.retain(|other| *other != conn);
        let link = self.connections[conn].ends[side].as_ref().map(LinkIo::link);
        self.end(conn, side, reason);
        let now = self.now_of(host);
        self.hosts[host].dirty = true;
        self.hosts[host].inputs += 1;
        if let (Some(link), Some(machine)) = (link, self.hosts[host].machine()) {
            let told = machine.handle_link(now, LinkEvent::Down { link, reason });
            debug_assert!(told.is_ok(), "the link was up");
        }
    }

    pub(super) fn end(&mut self, conn: usize, side: usize, reason: CloseReason) {
        let found = &mut self.connections[conn];
        found.gone[side] = true;
        found.ends[side] = None;
        found.pipes[side].lose();
        if self.watch.is_some() {
            self.seen.push(Observation::Ended { conn, side, reason });
        }
    }

    /// Writes one end's output until the socket buffer is full.
    pub(super) fn write(&mut self, index: usize, side: usize) {
        let budget = self.model_of(&self.connections[index]).budget;
        self.write_all(index, side, budget);
    }

    /// Resumes a blocked writer. The machine needs the current time first, to compute ages in
    /// frames.
    pub(super) fn write_again(&mut self, index: usize, side: usize) {
        let conn = &mut self.connections[index];
        let host = &mut self.hosts[conn.hosts[side]];
        let now = host.clock.now(self.now);
        if let (Some(io), Some(machine)) = (conn.ends[side].as_mut(), host.machine()) {
            io.wrote(machine, now, 0);
        }
        self.write(index, side);
    }

    pub(super) fn retry_stalled_writers(&mut self) {
        for (index, side) in core::mem::take(&mut self.stalled_writers) {
            self.write_again(index, side);
        }
    }

    fn write_all(&mut self, index: usize, side: usize, budget: usize) {
        let conn = &self.connections[index];
        let model = self.model_of(conn).towards(conn.hosts[1 - side]);
        let writer = conn.hosts[side];
        if self.tap.stalled.contains(&(writer, conn.hosts[1 - side])) {
            self.stalled_writers.insert((index, side));
            return;
        }
        loop {
            self.observe_decisions(writer);
            let Connection {
                hosts,
                ends,
                pipes,
                gone,
                lost,
                rng,
                ..
            } = &mut self.connections[index];
            let (host, vanishes) = (&mut self.hosts[hosts[side]], *lost || gone[1 - side]);
            let now = host.clock.now(self.now);
            let pipe = &mut pipes[1 - side];
            let Some(io) = ends[side].as_mut() else {
                return;
            };
            if pipe.bytes() >= budget {
                pipe.blocked = true;
                pipe.behind.get_or_insert(self.now);
                return;
            }
            let Some(machine) = host.machine() else {
                return;
            };
            if !io.fill(machine) {
                pipe.behind = None;
                return;
            }
            let mut bytes = self.spare.pop().unwrap_or_default();
            let mut slices: [&[u8]; 8] = [&[]; 8];
            let count = io.chunks(&mut slices);
            for slice in &slices[..count] {
                let room = model.longest_chunk() - bytes.len();
                bytes.extend_from_slice(&slice[..slice.len().min(room)]);
            }
            self.trace.word(side as u64);
            self.trace.bytes(&bytes);
            io.wrote(machine, now, bytes.len());
            host.dirty = true;
            if let Some(rewrite) = self.tap.rewrites.get(&writer) {
                bytes = rewrite(&bytes);
            }
            if let Some(liar) = &mut self.liar {
                bytes = liar.rewrite(hosts[1 - side], bytes);
            }
            // Reports on the link itself and the steps of workers draw no jitter, so they leave the
            // draws of a seed alone.
            let mut has_jitter = self.watch.is_none();
            if let Some((topics, profile)) = &self.watch {
                let since = pipe.behind.unwrap_or(self.now);
                let (mut at, mut run) = (0, Run::default());
                while let Ok(FrameSplit::Frame { body, taken }) = next_frame(&bytes[at..], u32::MAX)
                {
                    let frames = frames(body, &mut run);
                    let notes = frames.iter().map(|one| summarize(*one, *profile, topics));
                    let mut notes: Vec<_> = notes.collect();
                    if notes.is_empty() {
                        notes.push(FrameSummary::Handshake);
                    }
                    if let (
                        FrameSummary::Subscribe { id, reader, .. },
                        Some(Kind::Client(client)),
                    ) = (&mut notes[0], &host.kind)
                    {
                        *reader = reader_of(client, io.link(), *id);
                    }
                    has_jitter |= !matches!(
                        notes[0],
                        FrameSummary::Other("received" | "keepalive") | FrameSummary::Job { .. }
                    );
                    let wrote = |note| Observation::Wrote {
                        conn: index,
                        side,
                        since,
                        note,
                    };
                    if vanishes {
                        // The machine expects an answer even though the ping is lost.
                        if let FrameSummary::Ping(_) = notes[0] {
                            self.seen.push(wrote(notes[0]));
                        }
                        at += taken;
                        continue;
                    }
                    if matches!(notes[0], FrameSummary::Event { .. }) && self.saboteur.drops_event()
                    {
                        bytes.drain(at..at + taken);
                        continue;
                    }
                    let forged = frames
                        .iter()
                        .filter(|_| self.forges)
                        .filter_map(forged_copy);
                    for forged in forged.collect::<Vec<_>>() {
                        bytes.splice(at..at, forged.iter().copied());
                        at += forged.len();
                        pipe.record(self.now, forged.len(), &[FrameSummary::Forged]);
                    }
                    at += taken;
                    pipe.record(self.now, taken, &notes);
                    self.seen.extend(notes.into_iter().map(wrote));
                }
            }
            if vanishes {
                bytes.clear();
                self.spare.push(bytes);
                continue;
            }
            let now = self
                .now
                .saturating_add(Duration::from_micros(self.saboteur.unseeded()));
            if let Some(at) = pipe.send(now, &model, has_jitter.then_some(rng), bytes) {
                self.due
                    .push(Reverse((at, EventKind::Arrive, index, 1 - side)));
            }
        }
    }

    /// Reports the `publish` frames that a station has decided since the last call.
    pub(super) fn observe_decisions(&mut self, host: usize) {
        for Decision { link, id, refused } in self.hosts[host].take_decisions() {
            let Some((conn, side)) = self.connection_of(host, link) else {
                continue;
            };
            let undecided = &mut self.connections[conn].pipes[side].undecided;
            let found = undecided
                .iter()
                .enumerate()
                .find_map(|(at, record)| match record.note {
                    FrameSummary::Publish { id: of, fact, .. } if of == id => Some((at, fact)),
                    _ => None,
                });
            if let Some((at, fact)) = found {
                self.seen.push(Observation::Received {
                    conn,
                    side,
                    written: undecided.remove(at).written,
                    note: FrameSummary::Publish { id, fact, refused },
                });
            }
        }
    }

    /// Passes one piece of the input to the machine, and reports the frames that it consumes.
    ///
    /// An observed station gets one frame at a time, so that its decisions keep their order.
    fn read_piece(&mut self, conn: usize, side: usize) -> Option<Result<Intake, LinkError>> {
        let Connection {
            hosts, ends, pipes, ..
        } = &mut self.connections[conn];
        let (index, pipe, io) = (hosts[side], &mut pipes[side], ends[side].as_mut()?);
        let host = &mut self.hosts[index];
        let now = host.clock.now(self.now);
        // A paused link must consume its buffer before more is read.
        if !pipe.paused {
            let record = pipe.records.front().filter(|_| side == STATION);
            let rest = record.map(|record| (record.end - pipe.taken) as usize - io.input().len());
            let most = match &mut host.processor {
                Some(processor) => processor.admit(self.now, &pipe.waiting),
                None => self.cut_at.min(rest.unwrap_or(usize::MAX)),
            };
            pipe.take(most, io.input());
        }
        let before = io.input().len();
        let intake = io.handle_read(host.machine()?, now);
        pipe.taken += (before - io.input().len()) as u64;
        if let Ok(intake) = &intake {
            pipe.paused = *intake != Intake::Open;
        }
        // A link can pause inside a run. Only the first unconsumed frame can be such a run.
        let mut inside = None;
        while let Some(record) = pipe.records.front().copied()
            && (record.end <= pipe.taken
                || *inside.get_or_insert(record.end) == record.end
                    && record.member < host.run_handled(io.link()))
        {
            pipe.records.pop_front();
            match record.note {
                FrameSummary::Publish { .. } => pipe.undecided.push(record),
                note => self.seen.push(Observation::Received {
                    conn,
                    side,
                    written: record.written,
                    note,
                }),
            }
        }
        self.observe_decisions(index);
        Some(intake)
    }

    /// Passes received bytes to the machine. Returns whether it handled any frame.
    pub(super) fn read(&mut self, index: usize, side: usize) -> bool {
        let before = self.read_position(index, side);
        let failed = loop {
            if self.defer_read(index, side) {
                break None;
            }
            match self.read_piece(index, side) {
                None => return false,
                Some(Ok(Intake::Open))
                    if !self.connections[index].pipes[side].waiting.is_empty() => {}
                Some(intake) => break intake.err(),
            }
        };
        let has_advanced = self.read_position(index, side) != before;
        let model = self.model_of(&self.connections[index]);
        let Connection { hosts, pipes, .. } = &mut self.connections[index];
        let (host, pipe) = (&mut self.hosts[hosts[side]], &mut pipes[side]);
        host.dirty = true;
        host.inputs += 1;
        let unblocked = model.wakes_writer(pipe.bytes()) && core::mem::take(&mut pipe.blocked);
        if let Some(error) = failed {
            self.tap.errors.push(error);
            if self.watch.is_some() {
                self.seen.push(Observation::Fault {
                    conn: index,
                    side,
                    error,
                });
            }
        }
        let writer = self.connections[index].hosts[1 - side];
        if unblocked {
            if self.hosts[writer].clock.is_asleep() {
                self.connections[index].pipes[side].blocked = true;
            } else {
                self.write_again(index, 1 - side);
                self.hosts[writer].dirty = true;
            }
        }
        has_advanced
    }

    /// The bytes that a machine has consumed, and the frames that it has handled of the next run.
    fn read_position(&self, index: usize, side: usize) -> (u64, u8) {
        let conn = &self.connections[index];
        let (host, io) = (&self.hosts[conn.hosts[side]], conn.ends[side].as_ref());
        let handled = io.map_or(0, |io| host.run_handled(io.link()));
        (conn.pipes[side].taken, handled)
    }

    /// Retries paused links. A drained stream or a timer may have ended the pause.
    pub(super) fn read_paused(&mut self, host: usize) {
        let mut at = 0;
        while let Some(index) = self.hosts[host].connections.get(at).copied() {
            at += 1;
            let side = usize::from(self.connections[index].hosts[STATION] == host);
            if self.connections[index].pipes[side].paused {
                let before = self.hosts[host].dirty;
                let taken = self.read(index, side);
                self.hosts[host].dirty = before || taken;
            }
        }
    }
}
