//! Carries out the steps of a `StationEndpoint` on sockets in memory. Checks that:
//!
//! - each connection has one `Close`, and no step follows it;
//! - that `Close` comes at once after a rejection or the end of the stream, within a second of a
//!   `Shutdown`, and within the time of a handshake if the other end never answers;
//! - each turn ends in a wait of at most 5 s, and the memory is then within the limits;
//! - `Finished` comes only after `finish`, the last `Close` and the store's last answer.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use tidings::station_endpoint::{ConnectionId, Report, Step, Store};
use tidings::store::{MemoryStore, Request};
use tidings::{Duration, Instant, Now, StationEndpoint};
use tidings_fuzz::input::draft::realm;

use crate::gate::Gate;
use crate::member::Member;
use crate::socket::Socket;

const SECOND: Duration = Duration::from_secs(1);
/// The time for a handshake, and a second to say why it has failed.
const HANDSHAKE_TIME: Duration = Duration::from_secs(31);
/// When a driver gives up a dial.
const DIAL_TIME: Duration = Duration::from_secs(10);
/// A node may ask for a probe every 15 minutes, whose write may stall for three times as long.
const LONGEST_SILENCE: Duration = Duration::from_secs(65 * 60);
/// No hostile connection has this address.
const MEMBER_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 9));

#[derive(Debug)]
pub(crate) struct Driver {
    pub(crate) endpoint: StationEndpoint,
    pub(crate) now: Now,
    /// Whether the store's answers wait.
    pub(crate) is_stalled: bool,
    gate: Gate,
    /// Every connection that has not had its `Close`.
    sockets: BTreeMap<ConnectionId, Socket>,
    last_id: u64,
    /// The dial that has no answer yet.
    dial: Option<ConnectionId>,
    member: Option<Member>,
    store: MemoryStore,
    request: Option<Request>,
    max_bytes: usize,
    is_finishing: bool,
    is_finished: bool,
    is_traced: bool,
}

/// What a script can do.
impl Driver {
    pub(crate) fn new(
        endpoint: StationEndpoint,
        now: Now,
        gate: Gate,
        store: MemoryStore,
        max_bytes: usize,
    ) -> Self {
        let mut driver = Self {
            endpoint,
            now,
            is_stalled: false,
            gate,
            sockets: BTreeMap::new(),
            last_id: 0,
            dial: None,
            member: None,
            store,
            request: None,
            max_bytes,
            is_finishing: false,
            is_finished: false,
            is_traced: std::env::var_os("TIDINGS_TRACE").is_some(),
        };
        driver.add_member(5);
        driver
    }

    /// Picks a hostile connection, counted from the newest.
    pub(crate) fn pick(&self, choice: u8) -> Option<ConnectionId> {
        let mut hostile = self.sockets.iter().filter(|(_, it)| it.is_hostile());
        let back = usize::from(choice).checked_rem(hostile.clone().count())?;
        hostile.nth_back(back).map(|(id, _)| *id)
    }

    pub(crate) fn socket(&mut self, id: ConnectionId) -> &mut Socket {
        self.sockets.get_mut(&id).expect("it has had no `Close`")
    }

    pub(crate) fn is_member(&self, id: ConnectionId) -> bool {
        self.member.as_ref().is_some_and(|member| member.id == id)
    }

    pub(crate) fn accept(&mut self, from: IpAddr, mut socket: Socket) -> ConnectionId {
        let id = self.endpoint.accepted(self.now, from);
        let counts = self.endpoint.connection_counts();
        if !self.gate.accepted(id, from, self.is_finishing, counts) {
            socket.end_by(self.now.mono);
        }
        self.insert(id, socket);
        id
    }

    /// Passes on up to `most` queued bytes, if the endpoint reads this socket. Returns whether any
    /// have arrived.
    pub(crate) fn deliver(&mut self, id: ConnectionId, most: usize) -> bool {
        let Some(socket) = self.sockets.get_mut(&id).filter(|it| it.interest.read) else {
            return false;
        };
        let count = most.min(socket.outgoing.len());
        let bytes = Vec::from_iter(socket.outgoing.drain(..count));
        if count > 0 {
            self.endpoint.received(self.now, id, &bytes);
        }
        count > 0
    }

    /// Passes on more than the endpoint buffers for a socket that it does not read.
    pub(crate) fn flood(&mut self, id: ConnectionId, count: usize) {
        self.run();
        if let Some(socket) = self.sockets.get_mut(&id).filter(|it| !it.interest.read) {
            socket.end_by(self.now.mono.saturating_add(SECOND));
            self.endpoint.received(self.now, id, &vec![0; count]);
        }
    }

    pub(crate) fn disconnect(&mut self, id: ConnectionId) {
        self.endpoint.disconnected(self.now, id);
        self.dial.take_if(|dial| *dial == id);
        if let Some(socket) = self.sockets.get_mut(&id) {
            socket.end_by(self.now.mono);
        }
    }

    /// Reports that a dial has succeeded, whether or not this is one.
    pub(crate) fn connect(&mut self, id: ConnectionId, capabilities: u64) {
        self.endpoint.connected(self.now, id);
        if self.dial.take_if(|dial| *dial == id).is_some() {
            let now = self.now.mono;
            self.socket(id).connect(now, capabilities);
            self.gate.dialled.insert(id);
        }
    }

    pub(crate) fn answer_dial(&mut self, succeeds: bool, capabilities: u64) {
        match self.dial {
            Some(id) if succeeds => self.connect(id, capabilities),
            Some(id) => self.disconnect(id),
            None => {}
        }
    }

    pub(crate) fn finish(&mut self, at_once: bool) {
        self.is_finishing = true;
        let (now, seconds) = (self.now, if at_once { 1 } else { 6 });
        match at_once {
            true => self.endpoint.close(now),
            false => self.endpoint.finish(now),
        }
        for socket in self.sockets.values_mut() {
            socket.end_by(now.mono.saturating_add(SECOND * seconds));
        }
    }

    pub(crate) fn wait(&mut self, time: Duration) {
        self.wait_until(time, |_| false);
    }
}

/// What the station owes a well-behaved node and its operator.
impl Driver {
    /// Checks that the member gets a fact back, although its socket takes only `window` bytes at a
    /// time, and first refuses some writes. Each refusal costs 250 ms.
    pub(crate) fn check_service(&mut self, window: usize, refusals: u8) {
        self.run();
        let Some(member) = self.member.as_mut().filter(|_| !self.is_finishing) else {
            return;
        };
        member.publish(self.now);
        let id = member.id;
        let socket = self.socket(id);
        (socket.window, socket.refusals) = (window, refusals);
        let has_fact = |driver: &Self| driver.member.iter().all(Member::has_everything);
        assert!(
            self.wait_until(SECOND, has_fact),
            "the member is not served"
        );
    }

    /// Checks that every hostile connection ends once it is silent.
    pub(crate) fn outlast_strangers(&mut self) {
        let have_left = self.wait_until(LONGEST_SILENCE, |driver| driver.pick(0).is_none());
        assert!(have_left, "a silent connection stays for ever");
    }

    /// Checks that a new node is let in.
    pub(crate) fn replace_member(&mut self) {
        if let Some(member) = self.member.take_if(|_| !self.is_finishing) {
            self.disconnect(member.id);
            self.add_member(7);
        }
    }

    pub(crate) fn stop(&mut self) {
        self.finish(false);
        let is_finished = self.wait_until(6 * SECOND, |driver| driver.is_finished);
        assert!(is_finished, "`finish` never ends");
    }

    fn add_member(&mut self, key: u8) {
        let mut socket = Socket::new(self.now.mono);
        socket.has_answered = true;
        let id = self.accept(MEMBER_ADDRESS, socket);
        self.member = Some(Member::new(id, key, self.now));
        // The station waits for its peer before it accepts a subscription.
        let is_in = |driver: &Self| driver.member.iter().all(Member::is_subscribed);
        assert!(
            self.wait_until(10 * SECOND, is_in),
            "the member is not let in"
        );
    }
}

/// The event loop.
impl Driver {
    /// Wakes only at the deadlines that the endpoint and the member give, so a lost timer shows.
    fn wait_until(&mut self, time: Duration, is_done: impl Fn(&Self) -> bool) -> bool {
        let until = self.now.mono.saturating_add(time);
        for _ in 0..2_000 + time.as_millis() / 20 {
            let due = self.run();
            if is_done(self) || self.now.mono == until {
                return is_done(self);
            }
            let member = self.member.as_ref().and_then(|it| it.client.poll_timeout());
            let next = [due, member]
                .into_iter()
                .flatten()
                .fold(until, Instant::min);
            let ms = next
                .saturating_since(self.now.mono)
                .as_micros()
                .div_ceil(1000) as u64;
            let mono = self.now.mono.saturating_add(Duration::from_millis(ms));
            self.now = Now::new(mono, self.now.wall.saturating_add(ms));
        }
        panic!("woken without end");
    }

    /// Does all that needs no time to pass. Returns the endpoint's deadline, if it has one.
    pub(crate) fn run(&mut self) -> Option<Instant> {
        for _ in 0..100_000 {
            let due = self.turn();
            let has_moved = self.serve_member() | self.serve_store() | self.give_up_dial();
            if !has_moved && due.is_none_or(|due| due > self.now.mono) {
                self.check_idle();
                return due;
            }
        }
        panic!("the endpoint never sleeps");
    }

    fn turn(&mut self) -> Option<Instant> {
        let now = self.now;
        for _ in 0..10_000 {
            let step = self.endpoint.poll(now);
            if self.is_traced {
                println!("@{} {step:02x?}", now.mono.as_micros() / 1000);
            }
            match step {
                Step::Close(id) => self.close(id),
                Step::Dial(id, ..) => {
                    assert_eq!(self.dial.replace(id), None, "two dials to one peer");
                    self.insert(id, Socket::new(now.mono));
                }
                Step::Finished => {
                    assert!(
                        self.is_finishing && self.sockets.is_empty(),
                        "it ends early"
                    );
                    assert_eq!(self.request, None, "it ends before the store's answer");
                    self.is_finished = true;
                    return None;
                }
                Step::Report(Report::Rejected(report)) => self.gate.reported(now.mono, report),
                Step::Report(_) => {}
                Step::Shutdown(id) => {
                    let socket = self.socket(id);
                    assert!(!std::mem::replace(&mut socket.is_shut, true), "shut twice");
                    socket.end_by(now.mono.saturating_add(SECOND));
                }
                Step::Store(Store::Log(_, request)) => {
                    assert_eq!(self.request.replace(request), None, "two open requests");
                }
                Step::Wait(due) => {
                    assert!(due.saturating_since(now.mono) <= 5 * SECOND, "a long sleep");
                    return Some(due);
                }
                Step::Watch(id, interest) => self.socket(id).interest = interest,
                Step::Write(id, bytes) => {
                    let socket = self.sockets.get_mut(&id).expect("it has had no `Close`");
                    let count = socket.write(now, bytes);
                    self.endpoint.wrote(now, id, count);
                }
                other => panic!("the settings give no cause for {other:?}"),
            }
        }
        panic!("a turn has no end");
    }

    fn insert(&mut self, id: ConnectionId, socket: Socket) {
        assert!(
            id.0 > std::mem::replace(&mut self.last_id, id.0),
            "an old id"
        );
        self.sockets.insert(id, socket);
    }

    fn close(&mut self, id: ConnectionId) {
        let socket = self.sockets.remove(&id).expect("it has had no `Close`");
        let is_in_time = socket.ends_by.is_none_or(|end| self.now.mono <= end);
        assert!(is_in_time, "{id:?} is closed late");
        self.gate.closed(id);
        self.dial.take_if(|dial| *dial == id);
        let member = self.member.take_if(|member| member.id == id);
        assert!(member.is_none() || self.is_finishing, "the member is cut");
    }

    fn serve_member(&mut self) -> bool {
        let Some(member) = &mut self.member else {
            return false;
        };
        let id = member.id;
        let socket = self.sockets.get_mut(&id).expect("the member's socket");
        member.serve(self.now, socket, self.is_finishing);
        let window = socket.window;
        self.deliver(id, window)
    }

    fn serve_store(&mut self) -> bool {
        let request = self.request.take_if(|_| !self.is_stalled);
        let event = request.map(|request| self.store.serve(request));
        let answer = |event| self.endpoint.log_answered(self.now, realm(), event);
        event.map(answer).is_some()
    }

    fn give_up_dial(&mut self) -> bool {
        let age = |id: &ConnectionId| self.now.mono.saturating_since(self.sockets[id].opened_at);
        let overdue = self.dial.filter(|id| age(id) >= DIAL_TIME);
        overdue.map(|id| self.disconnect(id)).is_some()
    }

    fn check_idle(&self) {
        let now = self.now.mono;
        self.gate.check(now, self.endpoint.connection_counts());
        for (id, socket) in &self.sockets {
            assert!(
                socket.ends_by.is_none_or(|end| now < end),
                "{id:?} stays open"
            );
            assert!(
                socket.has_answered || now.saturating_since(socket.opened_at) < HANDSHAKE_TIME,
                "the handshake of {id:?} has no end"
            );
        }
        let memory = self.endpoint.station().memory();
        for line in &memory.lines {
            assert!(line.used <= line.capacity, "{line:?}");
        }
        assert!(memory.bytes() <= self.max_bytes, "over budget: {memory:?}");
    }
}
