//! Connects, accepts and polls the sockets of one client or station.
//!
//! `Connections`, from `tidings-common`, decides which connection runs next and moves its bytes.
//! This file adds what needs mio: creating sockets, registering them and passing on their events. A
//! program runs it in its own loop, or `thread.rs` does. A turn ends after `STEPS` steps, so that
//! busy links cannot keep the loop from polling.
//!
//! If a station's address fails, the driver tries the next, and finally reports the failure to the
//! core, which decides when to dial again. An incoming connection beyond a limit is dropped before
//! its handshake, and counted. If accepting fails, as when no file descriptor is left, the driver
//! retries after `timeouts::ACCEPT_PAUSE`.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::time::Duration;

use mio::event::{Event, Source};
use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token};
use tidings::tls::{Session, Tls, TlsFaults};
use tidings::{Action, Now, StationRef};
use tidings_common::{
    Clock, ConnectionCounts, ConnectionLimiter, ConnectionPermit, Connections, Dial, Hosted,
    IoCounters, PeerTable, RejectedConnections, Reporter, StartError, StationAddress, Step,
    Transport, dial_failure, tcp, timeouts,
};

use crate::socket::EdgeTriggered;

/// The most steps between two polls.
pub(crate) const STEPS: usize = 64;
/// Connections accepted in one step.
const ACCEPTS: usize = 16;

/// A `Client` or `Station` that runs in the caller's `mio::Poll` loop.
///
/// Poll for at most [`Self::timeout`], pass each event to [`Self::handle_event`], and call
/// [`Self::turn`] until it returns `None`. Use [`Self::with`] to publish and subscribe.
#[derive(Debug)]
pub struct PollDriver<M> {
    pub(crate) connections: Connections<M, EdgeTriggered>,
    pub(crate) reporter: Reporter,
    pub(crate) peers: PeerTable,
    registry: Registry,
    /// A node's stations, or the address of a station's latest dial to each peer.
    targets: BTreeMap<StationRef, StationAddress>,
    tls: Option<Tls>,
    /// The listener and its token, until the station closes.
    listener: Option<(usize, TcpListener)>,
    limiter: Option<ConnectionLimiter>,
    /// Steps left in this turn.
    left: usize,
}

/// Which side has opened a connection.
enum Origin {
    /// The listener accepted it. The permit counts it against the station's limits.
    Accepted(ConnectionPermit),
    Dialled {
        station: StationRef,
        /// The index of the address to try if this one fails or is slow.
        next_address: usize,
    },
}

impl<M: Hosted> PollDriver<M> {
    pub(crate) fn new(
        machine: M,
        clock: Clock,
        reporter: Reporter,
        registry: &Registry,
        Token(first): Token,
        targets: Vec<StationAddress>,
        tls: Option<Tls>,
    ) -> Result<Self, StartError> {
        let registry = registry.try_clone();
        Ok(Self {
            connections: Connections::new(machine, clock, first),
            registry: registry.map_err(|error| StartError::of_poll(&error))?,
            reporter,
            peers: PeerTable::default(),
            targets: (0..=u16::MAX).map(StationRef).zip(targets).collect(),
            tls,
            listener: None,
            limiter: None,
            left: STEPS,
        })
    }

    /// The client or station, for read access.
    pub fn machine(&self) -> &M {
        self.connections.machine()
    }

    /// Calls application methods of the core, such as `subscribe`, `publish` and `poll_item`. Leave
    /// links, actions and timeouts to the driver.
    ///
    /// After `poll_item` has returned a job, call [`turn`](Self::turn) until it returns `None`
    /// before the job blocks this thread. That confirms the job to its sender.
    pub fn with<R>(&mut self, call: impl FnOnce(&mut M, Now) -> R) -> R {
        self.connections.with(call)
    }

    /// Socket statistics.
    pub fn io(&self) -> IoCounters {
        self.connections.io
    }

    /// TLS failures so far, by reason.
    pub fn tls_faults(&self) -> TlsFaults {
        self.connections.tls_faults
    }

    /// Counts a station's open and rejected connections.
    pub fn connection_counts(&self) -> ConnectionCounts {
        self.limiter
            .as_ref()
            .map(ConnectionLimiter::status)
            .unwrap_or_default()
    }

    /// Returns a report of rejected connections, at most once per limit every 10 s.
    pub fn rejected_connections(&self) -> Option<RejectedConnections> {
        self.limiter.as_ref()?.report(self.connections.now().mono)
    }

    /// How long the loop may wait for events. `None` means no limit.
    pub fn timeout(&self) -> Option<Duration> {
        self.connections.timeout()
    }

    /// Handles an event. Returns `false` if its token is below this driver's range.
    pub fn handle_event(&mut self, event: &Event) -> bool {
        let Token(token) = event.token();
        if let Some(socket) = self.connections.socket(token) {
            socket.handle_event(event);
        }
        let ours = self.connections.owns(token);
        if ours {
            self.connections.push(token);
        }
        ours
    }

    /// Does the ready work and returns the next action for the application: a readable
    /// subscription, an outcome, a report or a question for `Client::answer`. Poll again after
    /// `None`.
    pub fn turn(&mut self) -> Option<Action> {
        while self.left > 0 {
            self.left -= 1;
            match self.step() {
                Step::Hand(action) => {
                    if let Action::Report(diagnostic) = action {
                        let cause = self.machine().cause_of(&diagnostic);
                        self.reporter.report(diagnostic, cause.as_ref());
                    }
                    return Some(action);
                }
                Step::Nothing => break,
                _ => {}
            }
        }
        self.left = STEPS;
        None
    }

    /// Closes all links and stops listening and dialling. Keep polling until [`Self::is_closed`],
    /// which takes at most a second.
    pub fn close(&mut self) {
        self.stop_listening();
        self.connections.close();
    }

    /// Drops all sockets without a goodbye.
    pub(crate) fn kill(&mut self) {
        self.stop_listening();
        self.connections.kill();
    }

    fn stop_listening(&mut self) {
        if let Some((token, _)) = self.listener.take() {
            self.connections.forget(token);
        }
    }

    /// Whether closing has finished.
    pub fn is_closed(&self) -> bool {
        self.connections.is_closed()
    }

    pub(crate) fn listen(
        &mut self,
        mut listener: TcpListener,
        limiter: ConnectionLimiter,
    ) -> io::Result<()> {
        let token = self.register(&mut listener, Interest::READABLE)?;
        self.listener = Some((token, listener));
        self.limiter = Some(limiter);
        Ok(())
    }

    /// Registers a socket under a new token and marks it ready.
    fn register(&mut self, source: &mut impl Source, interest: Interest) -> io::Result<usize> {
        let token = self.connections.new_token();
        let registered = self.registry.register(source, Token(token), interest);
        registered.map(|()| token)
    }

    /// Handles one action, one timeout or one ready token.
    pub(crate) fn step(&mut self) -> Step {
        match self.connections.step() {
            Step::Dial(dial) => self.dial(dial),
            Step::Found(dial, sockets) => {
                if let Some(target) = self.targets.get_mut(&dial.station) {
                    target.sockets = sockets;
                }
                self.connect(dial);
            }
            Step::Turn(token) => self.accept(token),
            other => return other,
        }
        Step::Something
    }

    /// Connects to a station, resolving its name first if necessary.
    fn dial(&mut self, mut dial: Dial) {
        if dial.next == 0
            && let Some(peer) = self.machine().dialled_peer(dial.station)
        {
            match self.peers.address(peer) {
                Ok(target) => self.targets.insert(dial.station, target),
                Err(failure) => {
                    dial.failure = failure.into();
                    return self.connections.dial_failed(dial);
                }
            };
        }
        match self.targets.get(&dial.station) {
            Some(target) if dial.next == 0 && target.is_named() => {
                self.connections.look_up(dial, target)
            }
            _ => self.connect(dial),
        }
    }

    /// Connects to a station's next address, or reports that none is left.
    fn connect(&mut self, mut dial: Dial) {
        while let Some(target) = self.targets.get(&dial.station)
            && let Some(address) = target.sockets.get(dial.next)
        {
            dial.next += 1;
            let (session, address) = (target.session(self.tls.as_ref()), *address);
            let tried = session
                .map_err(|fault| fault.text().into())
                .and_then(|session| {
                    let origin = Origin::Dialled {
                        station: dial.station,
                        next_address: dial.next,
                    };
                    let timeout = self.connections.machine().tls_timeout(dial.station);
                    let connecting = match self.connections.machine().dialled_peer(dial.station) {
                        Some(_) => TcpStream::connect(address),
                        None => tcp::dial(address, timeout).map(TcpStream::from_std),
                    };
                    let admitted =
                        connecting.and_then(|stream| self.admit(stream, session, origin));
                    admitted.map_err(|error| dial_failure(&error))
                });
            match tried {
                Ok(()) => return,
                Err(failure) => dial.failure = failure,
            }
        }
        self.connections.dial_failed(dial);
    }

    /// Accepts a batch of connections if `token` is the listener's.
    fn accept(&mut self, token: usize) {
        for _ in 0..ACCEPTS {
            let (Some((_, listener)), Some(limiter)) = (
                self.listener.as_ref().filter(|(own, _)| *own == token),
                &self.limiter,
            ) else {
                return;
            };
            let admitted = match listener.accept() {
                Ok((stream, from)) => {
                    let now = self.connections.now().mono;
                    let permit = limiter.acquire(from.ip(), self.tls.is_some(), now);
                    if permit.is_err() && self.tls.is_none() {
                        ConnectionLimiter::reject(&stream);
                    }
                    // A rejected connection is dropped before it costs a signature.
                    permit.is_ok_and(|permit| {
                        let session = self.tls.as_ref().map(Tls::accept).transpose();
                        let origin = Origin::Accepted(permit);
                        session.is_ok_and(|session| self.admit(stream, session, origin).is_ok())
                    })
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                // An aborted connection is harmless. Other errors need time to clear.
                Err(error) if error.kind() != ErrorKind::ConnectionAborted => {
                    self.connections.io.refused_connections += 1;
                    let at = self
                        .connections
                        .now()
                        .mono
                        .saturating_add(timeouts::ACCEPT_PAUSE);
                    return self.connections.arm(token, at);
                }
                Err(_) => false,
            };
            self.connections.io.refused_connections += u64::from(!admitted);
        }
        // More connections may wait, and an edge-triggered listener gets no new event for them.
        self.connections.push(token);
    }

    /// Registers an accepted connection with its permit, or a dialled one with its station.
    fn admit(
        &mut self,
        mut stream: TcpStream,
        session: Option<Session>,
        origin: Origin,
    ) -> io::Result<()> {
        let token = self.register(&mut stream, Interest::READABLE | Interest::WRITABLE)?;
        let (permit, dialled) = match origin {
            Origin::Accepted(permit) => (Some(permit), None),
            Origin::Dialled {
                station,
                next_address,
            } => (None, Some((station, next_address))),
        };
        let socket = EdgeTriggered::new(stream, dialled.is_none());
        let transport = Transport::new(socket, session, permit);
        self.connections.admit(token, transport, dialled);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::TcpListener;

    use tidings_suite::help::{TIMEOUT, key};

    use super::*;

    #[test]
    fn a_silent_first_address_is_overtaken_and_closed() {
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let settings = crate::StationSettings::new(key(1)).listen("127.0.0.1:0");
        let station = crate::StationServer::start(settings.unwrap()).unwrap();
        let settings = crate::NodeSettings::new(key(2)).station(&station.address());
        let (mut poll, mut events) = (mio::Poll::new().unwrap(), mio::Events::with_capacity(8));
        let (mut node, _) = PollDriver::node(settings.unwrap(), poll.registry(), Token(0)).unwrap();
        let target = node.targets.get_mut(&StationRef(0)).unwrap();
        target.sockets.insert(0, silent.local_addr().unwrap());
        while tidings_common::links_up(node.machine()) == 0 {
            poll.poll(&mut events, node.timeout()).unwrap();
            for event in &events {
                node.handle_event(event);
            }
            while let Some(action) = node.turn() {
                assert!(!matches!(action, Action::Report(_)), "{action:?}");
            }
        }
        // The first attempt was abandoned before it could time out.
        assert_eq!(node.tls_faults().total(), 0);
        let (mut abandoned, _) = silent.accept().unwrap();
        abandoned.set_read_timeout(Some(TIMEOUT)).unwrap();
        assert!(abandoned.read_to_end(&mut Vec::new()).unwrap() > 0);
    }
}
