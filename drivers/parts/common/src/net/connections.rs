//! Schedules the connections of one client or station in an event loop. The loop itself waits,
//! connects and accepts.
//!
//! Each socket or DNS lookup has a number, its *token*. The loop marks tokens as ready, and calls
//! `step` until it returns `Step::Nothing`. A step handles the core's actions first, then its
//! timeout, and then one ready token. A link gets one read and one write before it goes to the back
//! of the queue, so a busy link cannot starve the others.
//!
//! A connection becomes a link when TCP and TLS are set up. A dial tries a station's next address
//! after a failure or after `timeouts::NEXT_ADDRESS`, and the first link cancels the other
//! attempts. The core learns of a failed dial only when no attempt is left, and of a link's end
//! only after its socket has closed. An incoming connection that fails its setup is only counted.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::time::Duration;

use tidings::code::CloseReason;
use tidings::internal::DialStage;
use tidings::tls::{TlsFault, TlsFaults};
use tidings::{Action, DialFailure, Instant, LinkEvent, LinkId, Now, Ready, StationRef, soonest};

use crate::net::ready_queue::ReadyQueue;
use crate::{
    Clock, Connecting, Hosted, IoCounters, LinkLog, LinkTask, Socket, StationAddress, Transport,
    timeouts,
};

/// A connection.
#[derive(Debug)]
enum Connection<S> {
    Link(Transport<S>, LinkTask, Box<LinkLog>),
    /// A dialled connection also has its station.
    Connecting(Connecting<S>, Option<StationRef>),
}

/// The result of a DNS lookup: addresses or a failure code.
type Found = Result<Vec<SocketAddr>, &'static str>;

/// The parallel attempts to connect to one station.
#[derive(Debug, Default)]
struct Attempts {
    tokens: Vec<usize>,
    /// The index of the first address that has not been tried.
    next: usize,
    /// When to try that address, even though earlier attempts are still running.
    next_at: Option<Instant>,
}

/// A request to connect to a station.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Dial {
    /// The station.
    pub station: StationRef,
    /// The index of the address to try.
    pub next: usize,
    /// Why the previous attempt failed, or an empty code.
    pub failure: DialFailure,
}

/// The result of [`Connections::step`].
#[derive(Debug)]
#[non_exhaustive]
pub enum Step {
    /// Connect and call [`Connections::admit`], or report failure with
    /// [`Connections::dial_failed`].
    Dial(Dial),
    /// A DNS lookup finished. Connect, and keep the addresses for the following attempts.
    Found(Dial, Vec<SocketAddr>),
    /// The core has an action that does not concern the connections. Hand it to the application.
    Hand(Action),
    /// There is nothing to do before the next event.
    Nothing,
    /// Work was done. Call again.
    Something,
    /// A token without a connection is ready, such as that of a listener.
    Turn(usize),
}

/// A client or station and its connections. Each connection has a number, its token.
#[derive(Debug)]
pub struct Connections<M, S> {
    machine: M,
    clock: Clock,
    first: usize,
    next: usize,
    connections: BTreeMap<usize, Connection<S>>,
    links: BTreeMap<LinkId, usize>,
    /// DNS lookups in progress.
    lookups: BTreeMap<usize, (Dial, Receiver<Found>)>,
    attempts: BTreeMap<StationRef, Attempts>,
    ready: ReadyQueue,
    /// Socket statistics.
    pub io: IoCounters,
    /// TLS failures, by reason.
    pub tls_faults: TlsFaults,
    /// When `handle_timeout` was last called.
    last_timeout: Instant,
    /// Whether the core may have new actions.
    actions_pending: bool,
    closing: bool,
}

impl<M: Hosted, S: Socket> Connections<M, S> {
    /// Creates an empty set whose tokens start at `first`.
    pub fn new(machine: M, clock: Clock, first: usize) -> Self {
        Self {
            machine,
            clock,
            first,
            next: first,
            connections: BTreeMap::new(),
            links: BTreeMap::new(),
            lookups: BTreeMap::new(),
            attempts: BTreeMap::new(),
            ready: ReadyQueue::default(),
            io: IoCounters::default(),
            tls_faults: TlsFaults::default(),
            last_timeout: Instant::ORIGIN,
            actions_pending: true,
            closing: false,
        }
    }

    /// The client or station, for read access.
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// The current time.
    pub fn now(&self) -> Now {
        self.clock.now()
    }

    /// Calls the client or station.
    pub fn with<R>(&mut self, call: impl FnOnce(&mut M, Now) -> R) -> R {
        self.actions_pending = true;
        // The call may publish.
        self.machine.refresh_entropy();
        let result = call(&mut self.machine, self.clock.now());
        self.ready.retry();
        result
    }

    /// Takes output from the core. The loop is due afterwards if `quiet` returns `false` for the
    /// result, or if the core reports that it has actions.
    pub fn take<R>(&mut self, take: impl FnOnce(&mut M) -> R, quiet: impl FnOnce(&R) -> bool) -> R {
        let taken = take(&mut self.machine);
        self.actions_pending |= !quiet(&taken) || self.machine.has_actions();
        taken
    }

    /// Retries paused links. Call it after a subscriber has read.
    pub fn retry(&mut self) {
        self.ready.retry();
    }

    /// How long the loop may wait for events. `None` means no limit.
    pub fn timeout(&self) -> Option<Duration> {
        if self.is_due() {
            return Some(Duration::ZERO);
        }
        self.deadline().map(|at| self.clock.until(at))
    }

    /// When to step even without an event.
    pub fn deadline(&self) -> Option<Instant> {
        soonest(self.due(), self.ready.deadline())
    }

    /// When to call `handle_timeout`. The interval is capped to detect a system suspend.
    fn due(&self) -> Option<Instant> {
        let latest = self.last_timeout.saturating_add(timeouts::MAX_SLEEP);
        self.machine.poll_timeout().map(|at| at.min(latest))
    }

    /// Whether work is ready now.
    pub fn is_due(&self) -> bool {
        self.actions_pending || self.ready.is_due()
    }

    /// Whether a token is in this set's range.
    pub fn owns(&self, number: usize) -> bool {
        number >= self.first
    }

    /// Allocates a new token and marks it ready.
    pub fn new_token(&mut self) -> usize {
        let number = self.next;
        self.next = number.wrapping_add(1).max(self.first);
        self.ready.push(number);
        number
    }

    /// The socket of a connection's token.
    pub fn socket(&mut self, number: usize) -> Option<&mut S> {
        match self.connections.get_mut(&number)? {
            Connection::Link(transport, ..) => Some(transport.socket()),
            Connection::Connecting(connecting, _) => Some(connecting.transport().socket()),
        }
    }

    /// Marks a token ready.
    pub fn push(&mut self, number: usize) {
        self.ready.push(number);
    }

    /// Marks a token ready at the given time.
    pub fn arm(&mut self, number: usize, at: Instant) {
        self.ready.arm(number, Some(at));
    }

    /// Cancels the deadline of a token that is no longer used.
    pub fn forget(&mut self, number: usize) {
        self.ready.forget(number);
    }

    /// Adds a connection. For a dialled one, `dialled` is the station and the index of its next
    /// address.
    pub fn admit(
        &mut self,
        number: usize,
        transport: Transport<S>,
        dialled: Option<(StationRef, usize)>,
    ) {
        let now = self.clock.now();
        if let Some((station, next)) = dialled {
            let attempts = self.attempts.entry(station).or_default();
            attempts.tokens.push(number);
            attempts.next = next;
            attempts.next_at = Some(now.mono.saturating_add(timeouts::NEXT_ADDRESS));
        }
        let dialled = dialled.map(|(station, _)| station);
        let timeout = dialled.map_or(timeouts::TLS_HANDSHAKE, |it| self.machine.tls_timeout(it));
        let connecting = Connecting::new(transport, now).with_tls_timeout(timeout);
        self.connections
            .insert(number, Connection::Connecting(connecting, dialled));
    }

    /// Starts a DNS lookup. [`Step::Found`] follows on success, and a failure is reported to the
    /// core.
    pub fn look_up(&mut self, dial: Dial, target: &StationAddress) {
        let (sender, receiver) = channel();
        // The node may have closed in the meantime.
        target.look_up(move |found| sender.send(found).unwrap_or_default());
        self.machine
            .dial_advanced(dial.station, DialStage::Resolving);
        let number = self.new_token();
        self.lookups.insert(number, (dial, receiver));
    }

    /// Checks for the result of a DNS lookup.
    fn poll_lookup(
        &mut self,
        number: usize,
        (mut dial, receiver): (Dial, Receiver<Found>),
    ) -> Step {
        let found = match receiver.try_recv() {
            Err(TryRecvError::Empty) => {
                // A lookup has no socket that could wake the loop.
                let at = self.now().mono.saturating_add(timeouts::LOOK_UP);
                self.ready.arm(number, Some(at));
                self.lookups.insert(number, (dial, receiver));
                return Step::Something;
            }
            found => found.unwrap_or_else(|_| Err(TlsFault::Io.text())),
        };
        match found {
            Ok(sockets) => {
                self.machine
                    .dial_advanced(dial.station, DialStage::Resolved);
                Step::Found(dial, sockets)
            }
            Err(failure) => {
                dial.failure = failure.into();
                self.dial_failed(dial);
                Step::Something
            }
        }
    }

    /// Reports that no address of a station is left to try. The dial fails once no attempt is
    /// running.
    pub fn dial_failed(&mut self, dial: Dial) {
        if let Some(attempts) = self.attempts.get_mut(&dial.station)
            && !attempts.tokens.is_empty()
        {
            (attempts.next, attempts.next_at) = (dial.next, None);
            return;
        }
        self.attempts.remove(&dial.station);
        self.actions_pending = true;
        let now = self.clock.now();
        self.machine.dial_failed(now, dial.station, dial.failure);
    }

    /// Abandons the lookup and the unfinished connections for a station.
    fn cancel_dial(&mut self, station: StationRef) {
        self.lookups.retain(|_, (dial, _)| dial.station != station);
        for token in self.attempts.remove(&station).unwrap_or_default().tokens {
            self.remove(token);
        }
    }

    /// Closes all links and stops dialling. Keep stepping until [`Self::is_closed`], which takes at
    /// most a second.
    pub fn close(&mut self) {
        if std::mem::replace(&mut self.closing, true) {
            return;
        }
        self.lookups.clear();
        self.with(M::close);
        let now = self.clock.now();
        let numbers: Vec<usize> = self.connections.keys().copied().collect();
        for number in numbers {
            // A connection that is not yet a link is dropped without a goodbye.
            if !self.close_link(number, now, CloseReason::Normal) {
                drop(self.remove(number));
            }
        }
    }

    /// Drops all sockets without a goodbye.
    pub fn kill(&mut self) {
        (self.closing, self.actions_pending) = (true, true);
        self.lookups.clear();
        while let Some(number) = self.connections.keys().next().copied() {
            drop(self.remove(number));
        }
    }

    /// Whether closing has finished.
    pub fn is_closed(&self) -> bool {
        self.closing && self.connections.is_empty()
    }

    /// Handles one action, one timeout or one ready token.
    pub fn step(&mut self) -> Step {
        while let Some(action) = self.machine.poll_action() {
            match action {
                Action::Ready(Ready::Link(link)) => {
                    if let Some(number) = self.links.get(&link) {
                        self.ready.push(*number);
                    }
                }
                Action::Close { link, reason } => {
                    if let Some(number) = self.links.get(&link) {
                        self.close_link(*number, self.clock.now(), reason);
                    }
                }
                Action::Dial { .. } if self.closing => {}
                Action::Dial { station } => {
                    // A new peer may reuse the reference of one that was removed during a dial.
                    self.cancel_dial(station);
                    return Step::Dial(Dial {
                        station,
                        next: 0,
                        failure: "".into(),
                    });
                }
                other => return Step::Hand(other),
            }
        }
        self.actions_pending = false;
        let now = self.clock.now();
        if self.due().is_some_and(|at| at <= now.mono) {
            self.last_timeout = now.mono;
            // Remaining work keeps the deadline due.
            let _more = self.machine.handle_timeout(now);
            self.actions_pending = true;
            return Step::Something;
        }
        let Some(number) = self.ready.pop(now.mono) else {
            return Step::Nothing;
        };
        if let Some(name) = self.lookups.remove(&number) {
            return self.poll_lookup(number, name);
        }
        match self.connections.get_mut(&number) {
            Some(Connection::Link(..)) => self.poll_link(number, now),
            Some(Connection::Connecting(..)) => return self.poll_connecting(number, now),
            None => return Step::Turn(number),
        }
        Step::Something
    }

    /// Polls a link, with at most one read and one write.
    fn poll_link(&mut self, number: usize, now: Now) {
        let Some(Connection::Link(transport, link, log)) = self.connections.get_mut(&number) else {
            return;
        };
        self.actions_pending = true;
        link.exchange(&mut self.machine, now, false);
        log.update(self.machine.peer_of(link.id()));
        if link.is_over(transport, now) {
            return self.end(number, now);
        }
        let moved = link.read(transport, &mut self.io) | link.write(transport, now, &mut self.io);
        self.ready.arm(number, link.deadline());
        if moved {
            self.ready.push(number);
        } else if link.is_paused() {
            self.ready.pause(number);
        }
    }

    /// Advances a connection that is not yet a link.
    fn poll_connecting(&mut self, number: usize, now: Now) -> Step {
        let Some(Connection::Connecting(connecting, dialled)) = self.connections.get_mut(&number)
        else {
            return Step::Something;
        };
        let opened = connecting.step(now);
        if opened == Ok(None) {
            let (deadline, dialled) = (connecting.deadline(), *dialled);
            if let Some(station) = dialled.filter(|_| connecting.is_connected()) {
                self.machine.dial_advanced(station, DialStage::Connected);
            }
            return self.keep_waiting(number, dialled, deadline, now);
        }
        let Some(Connection::Connecting(connecting, dialled)) = self.remove(number) else {
            return Step::Something;
        };
        if let Some(fault) = connecting.fault() {
            self.tls_faults.count(fault);
        }
        let (mut transport, early) = connecting.into_parts();
        self.actions_pending = true;
        let failure = match opened {
            Ok(None) => "".into(),
            Ok(Some(binding)) => {
                self.machine.refresh_entropy();
                let up = LinkEvent::Up { dialled, binding };
                if let Ok(link) = self.machine.handle_link(now, up) {
                    let log = Box::new(LinkLog::new(transport.socket().remote_address()));
                    let connection = Connection::Link(transport, LinkTask::new(link, early), log);
                    self.connections.insert(number, connection);
                    self.links.insert(link, number);
                    if let Some(station) = dialled {
                        self.cancel_dial(station);
                    }
                    self.ready.push(number);
                    return Step::Something;
                }
                "".into()
            }
            Err(failure) => failure,
        };
        drop(transport);
        let Some(station) = dialled else {
            self.io.refused_connections += 1;
            return Step::Something;
        };
        Step::Dial(Dial {
            station,
            next: self.attempts.entry(station).or_default().next,
            failure,
        })
    }

    /// Sets the deadline of an unfinished connection, and requests the next address when it is due.
    fn keep_waiting(
        &mut self,
        number: usize,
        dialled: Option<StationRef>,
        deadline: Instant,
        now: Now,
    ) -> Step {
        let (mut step, mut next_at) = (Step::Something, None);
        if let Some(station) = dialled
            && let Some(attempts) = self.attempts.get_mut(&station)
        {
            if attempts.next_at.take_if(|at| *at <= now.mono).is_some() {
                step = Step::Dial(Dial {
                    station,
                    next: attempts.next,
                    failure: "".into(),
                });
            }
            next_at = attempts.next_at;
        }
        self.ready.arm(number, soonest(Some(deadline), next_at));
        step
    }

    /// Starts closing a link. Returns `false` if the token is not a link.
    fn close_link(&mut self, number: usize, now: Now, reason: CloseReason) -> bool {
        let Some(Connection::Link(_, link, _)) = self.connections.get_mut(&number) else {
            return false;
        };
        link.close(now, reason);
        self.ready.push(number);
        true
    }

    /// Removes a finished link. The socket closes before the core reports the link as down.
    fn end(&mut self, number: usize, now: Now) {
        if let Some(Connection::Link(transport, link, _)) = self.remove(number) {
            drop(transport);
            if let Some(fault) = link.fault() {
                self.tls_faults.count(fault);
            }
            let (link, reason) = (link.id(), link.reason());
            let down = LinkEvent::Down { link, reason };
            // This cannot fail, because each link is reported once.
            self.machine.handle_link(now, down).ok();
        }
    }

    /// Removes a connection. Dropping its socket deregisters it.
    fn remove(&mut self, number: usize) -> Option<Connection<S>> {
        self.ready.forget(number);
        let connection = self.connections.remove(&number)?;
        if let Connection::Link(_, link, log) = &connection {
            log.down(link.reason());
            self.links.remove(&link.id());
        }
        if let Connection::Connecting(_, Some(station)) = &connection
            && let Some(attempts) = self.attempts.get_mut(station)
        {
            attempts.tokens.retain(|token| *token != number);
        }
        Some(connection)
    }
}

#[cfg(test)]
mod tests;
