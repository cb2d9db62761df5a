//! A complete station (a server that relays between nodes) without I/O, for programs that bring
//! their own sockets and event loop. It takes socket bytes and the time, and says what to do next.
//!
//! A [`StationEndpoint`] runs TLS, limits connections and handshakes, dials its peers and drains.
//! Its driver only accepts, connects, reads, writes, stores and sleeps. The
//! [manual](crate::manual::driver#a-station) explains each step beside those of a node.
//!
//! ```
//! use std::net::Ipv4Addr;
//!
//! use tidings::crypto::SecretKey;
//! use tidings::station_endpoint::{Settings, Step};
//! use tidings::{Entropy, Instant, Now, StationEndpoint, WallMs};
//!
//! // A real driver reads its clocks, and takes its key and its entropy from a random source.
//! let now = Now::new(Instant::ORIGIN, WallMs::new(1_790_000_000_000));
//! let (key, entropy) = (SecretKey::from_seed([1; 32]), Entropy::from_os([2; 32]));
//!
//! // On a network, leave out `plain`, and say whom the station admits.
//! let mut station = StationEndpoint::new(Settings::new(key).plain(), now, entropy)?;
//! let connection = station.accepted(now, Ipv4Addr::LOCALHOST.into());
//! let mut socket = Vec::new();
//! loop {
//!     match station.poll(now) {
//!         Step::Write(id, bytes) => {
//!             socket.extend_from_slice(bytes);
//!             let count = bytes.len();
//!             station.wrote(now, id, count);
//!         }
//!         // A real driver waits for its sockets until the deadline, and goes on.
//!         Step::Wait(_deadline) => break,
//!         other => println!("{other:?}"),
//!     }
//! }
//! station.disconnected(now, connection);
//! assert!(matches!(station.poll(now), Step::Close(id) if id == connection));
//! # Ok::<(), Box<dyn core::error::Error>>(())
//! ```

mod connections;
pub(crate) mod limiter;
mod peers;
mod settings;
mod step;
mod table;

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr};

use self::connections::{Connections, Visit};
use self::limiter::Limiter;
pub use self::limiter::{ConnectionCounts, ConnectionLimits, LimitReached, RejectedConnections};
use self::peers::{Dial, Peers};
pub use self::settings::Settings;
pub use self::step::{ConnectionId, Interest, Report, Step, Store};
use crate::base::rng::RandomSource;
pub use crate::endpoint::Error;
use crate::pump::parts::MAX_SLEEP;
use crate::pump::transport::{IO, Transport};
use crate::tls::accepting::{self, Tls};
use crate::tls::timeout::HANDSHAKE_TIMEOUT;
use crate::tls::{TlsFault, TlsFaults};
use crate::{
    Action, Binding, ConfigError, DialFailure, Entropy, Instant, Misuse, NodeId, Now, Ready,
    RealmId, Seed, Station, StationRef, Turn, store,
};

/// The most writes, and the most requests to stores, between two waits. A busy link or log would
/// otherwise keep the driver from reading.
const STEPS_PER_TURN: usize = 64;

/// A station for a driver of your own. The [module](self) has an example.
///
/// Call [`poll`](Self::poll) in a loop, and again after every other method. No method blocks, and
/// any order is safe. The methods ignore a connection that has had its [`Step::Close`].
#[derive(Debug)]
pub struct StationEndpoint {
    station: Station,
    /// `None` if the station is plain.
    tls: Option<Tls>,
    random_source: RandomSource,
    connections: Connections,
    peers: Peers,
    last_id: u64,
    /// The sockets that only wait for their `Step::Close`, and whether each first gets `refusal`.
    dropped: VecDeque<(ConnectionId, bool)>,
    refusal: Vec<u8>,
    /// The first other host that has reached a plain station, and whether it was reported.
    stranger: Option<(IpAddr, bool)>,
    /// The kept realms, whose requests take turns.
    kept: VecDeque<RealmId>,
    /// The requests for logs and records that have no answer yet.
    unanswered: usize,
    /// The writes and the requests since the last wait.
    writes: usize,
    requests: usize,
    is_finishing: bool,
}

/// The application's methods.
impl StationEndpoint {
    /// Starts a station. Its first steps dial its peers. `entropy` must be fresh at every start.
    ///
    /// # Errors
    /// A setting or the key cannot be used, or the [`Settings`] lack a rule or a store that they
    /// must have. A station that is not plain also needs the feature `tls-aws-lc`.
    pub fn new(mut settings: Settings, now: Now, mut entropy: Entropy) -> Result<Self, Error> {
        settings.config = settings.config.listen_on(match settings.is_plain {
            true => Ipv4Addr::LOCALHOST.into(),
            false => Ipv4Addr::UNSPECIFIED.into(),
        });
        Self::start(settings, now, Seed::new(entropy.draw()), entropy)
    }

    /// Like `new`, for a station of the test bed, which has no listener.
    pub(crate) fn start(
        settings: Settings,
        now: Now,
        seed: Seed,
        entropy: Entropy,
    ) -> Result<Self, Error> {
        let tls = (!settings.is_plain).then(|| accepting::new(&settings.key));
        let config = settings.config.build().map_err(Error::Config)?;
        settings.limits.check().map_err(Error::Config)?;
        let mut peers = Peers::default();
        for (id, host, port) in settings.peers {
            Peers::check(&host, settings.is_plain).map_err(Error::Config)?;
            peers.addresses.insert(id, (host, port));
        }
        let links = config.limits().links;
        let limiter = Limiter::new(settings.limits, links, config.max_connections() - links);
        let connections = Connections::new(limiter, &mut seed.fork("connections"));
        Ok(Self {
            tls: tls.transpose()?,
            kept: config.kept_realms().collect(),
            station: Station::new(config, seed, entropy, now),
            random_source: settings.random_source,
            connections,
            peers,
            last_id: 0,
            dropped: VecDeque::new(),
            refusal: Limiter::refusal(),
            stranger: None,
            unanswered: 0,
            writes: 0,
            requests: 0,
            is_finishing: false,
        })
    }

    /// Adds a peer, as [`Settings::peer`] does, or changes its address for the next dial. Returns
    /// `false` for a known peer, and for the station itself.
    ///
    /// # Errors
    /// The station's settings or limits do not allow the peer.
    pub fn add_peer(
        &mut self,
        now: Now,
        id: NodeId,
        host: impl Into<String>,
        port: u16,
    ) -> Result<bool, ConfigError> {
        let host = host.into();
        Peers::check(&host, self.tls.is_none())?;
        let is_new = self.station.add_peer(now, id)?;
        self.peers.addresses.insert(id, (host, port));
        Ok(is_new)
    }

    /// Removes a peer, as [`Station::remove_peer`] describes. Returns `false` if it was not listed.
    pub fn remove_peer(&mut self, now: Now, id: NodeId) -> bool {
        self.peers.addresses.remove(&id);
        self.station.remove_peer(now, id)
    }

    /// Drains the station before a planned stop, so that its nodes move without an interruption.
    /// Keep polling until [`Step::Finished`].
    ///
    /// The station rejects new connections, and refuses new requests as `draining`. It closes each
    /// link once its output is written, or after 5 s, and then waits for its stores' answers.
    pub fn finish(&mut self, now: Now) {
        self.is_finishing = true;
        self.station.drain(now);
        let dials = self.peers.dials.iter().map(|dial| dial.connection);
        for id in Vec::from_iter(dials.chain(self.connections.handshakes())) {
            self.drop_connection(id);
        }
    }

    /// Like [`finish`](Self::finish), but closes all links at once, which takes at most a second.
    pub fn close(&mut self, now: Now) {
        self.finish(now);
        self.station.close(now);
    }

    /// The station, for its id and its status.
    pub fn station(&self) -> &Station {
        &self.station
    }

    /// The station, for what an endpoint has no method for, such as new rules and dead letters.
    /// Leave its actions, links, stores and timers to the endpoint.
    pub fn station_mut(&mut self) -> &mut Station {
        &mut self.station
    }

    /// Counts the open and the rejected connections, apart from those that the station has dialled.
    pub fn connection_counts(&self) -> ConnectionCounts {
        self.connections.limiter.status()
    }

    /// How often TLS has failed, by cause.
    pub fn tls_faults(&self) -> TlsFaults {
        self.connections.faults
    }
}

/// The driver's methods.
impl StationEndpoint {
    /// Runs the timers, and returns the next step. Its cost does not depend on the idle links.
    pub fn poll(&mut self, now: Now) -> Step<'_> {
        // Looking for work can cause work, so only a second idle round permits sleeping.
        let mut idle_rounds = 0;
        while idle_rounds < 2 {
            if let Some((id, is_refused)) = self.dropped.front_mut() {
                let id = *id;
                if core::mem::take(is_refused) {
                    return Step::Write(id, &self.refusal);
                }
                self.dropped.pop_front();
                return Step::Close(id);
            }
            while self.station.handle_timeout(now) == Turn::More {}
            self.connections.handle_timeout(now.mono);
            if let Some(action) = self.station.poll_action() {
                match action {
                    Action::Close { link, reason } => {
                        if let Some(transport) = self.connections.wake_link(link) {
                            transport.close(now, reason);
                        }
                    }
                    Action::Dial { station } => {
                        if let Some(dial) = self.start_dial(now, station) {
                            let (host, port) = &self.peers.addresses[&dial.peer];
                            return Step::Dial(dial.connection, host, *port);
                        }
                    }
                    Action::Ready(Ready::Link(link)) => _ = self.connections.wake_link(link),
                    Action::Report(report) => return Step::Report(Report::Diagnostic(report)),
                    _ => {} // The other actions are a client's.
                }
            } else if self.writes < STEPS_PER_TURN
                && let Some(id) = self.connections.pop()
            {
                match self.connections.visit(&mut self.station, now, id) {
                    Some(Visit::Close) => {
                        self.peers.forget_dial(id);
                        return Step::Close(id);
                    }
                    Some(Visit::Shutdown) => return Step::Shutdown(id),
                    Some(Visit::Watch(interest)) => return Step::Watch(id, interest),
                    Some(Visit::Write) => {
                        self.writes += 1;
                        return Step::Write(id, self.connections.output(id));
                    }
                    None => {}
                }
            } else if let Some(request) = self.poll_store() {
                self.requests += 1;
                self.unanswered += usize::from(!matches!(request, Store::Backbone(_)));
                return Step::Store(request);
            } else {
                idle_rounds += 1;
                continue;
            }
            idle_rounds = 0;
        }
        self.poll_report(now.mono)
            .map_or_else(|| self.end_turn(now.mono), Step::Report)
    }

    /// Reports a connection that the listener has accepted from this address, and names it.
    ///
    /// Beyond a limit, its [`Step::Close`] comes at the next poll, before it has cost a signature.
    /// Behind a proxy, all nodes have its address, so raise the [limits](ConnectionLimits) for it.
    pub fn accepted(&mut self, now: Now, from: IpAddr) -> ConnectionId {
        let (id, is_plain) = (self.next_id(), self.tls.is_none());
        let is_stranger = is_plain && !from.to_canonical().is_loopback();
        if is_stranger {
            self.stranger.get_or_insert((from, false));
        }
        if is_stranger || self.is_finishing {
            self.dropped.push_back((id, false));
        } else if let Ok(permit) = self.connections.limiter.acquire(from, !is_plain, now.mono) {
            match self.open(now, None) {
                Ok(transport) => self
                    .connections
                    .insert(now.mono, id, transport, Some(permit)),
                Err(_) => {
                    self.connections.limiter.release(permit);
                    self.dropped.push_back((id, is_plain));
                }
            }
        } else {
            self.dropped.push_back((id, is_plain));
        }
        id
    }

    /// Reports that a [`Step::Dial`] has succeeded. If the station no longer wants the connection,
    /// a [`Step::Close`] has come or will come.
    pub fn connected(&mut self, now: Now, id: ConnectionId) {
        let Some(dial) = self
            .peers
            .dial(id)
            .filter(|_| !self.connections.contains(id))
        else {
            return;
        };
        match self.open(now, Some(dial)) {
            Ok(transport) => {
                if transport.link().is_some() {
                    self.peers.forget_dial(id);
                }
                self.connections.insert(now.mono, id, transport, None);
            }
            Err(_) => self.disconnected(now, id),
        }
    }

    /// Reports that a [`Step::Dial`] has failed. A [`Step::Close`] follows, and the station dials
    /// again later.
    ///
    /// `reason` is a short code such as `connection_refused`, which its reports and status show.
    pub fn failed(&mut self, now: Now, id: ConnectionId, reason: impl Into<DialFailure>) {
        let reason = reason.into();
        if let Some(transport) = self.connections.wake(id) {
            transport.handle_lost(&mut self.station, now, reason.code());
        } else if let Some(dial) = self.peers.dial(id) {
            self.drop_connection(id);
            // This fails if the peer was removed during the dial.
            _ = self.station.handle_dial_failed(now, dial.station, reason);
        }
    }

    /// Reports that a read or a write has failed, or that the stream has ended. A [`Step::Close`]
    /// follows.
    pub fn disconnected(&mut self, now: Now, id: ConnectionId) {
        self.failed(now, id, IO);
    }

    /// Takes all of these bytes from a socket. An empty slice does not end the stream.
    ///
    /// A connection without an [interest](Step::Watch) in reading may bring 1 MiB more, and then
    /// its link ends.
    pub fn received(&mut self, now: Now, id: ConnectionId, bytes: &[u8]) {
        if self.connections.received(&mut self.station, now, id, bytes) {
            self.peers.forget_dial(id);
        }
    }

    /// Reports that the socket has accepted the first `count` bytes of a [`Step::Write`].
    ///
    /// Pass 0 if it is full. The station then offers the bytes again after
    /// [`writable`](Self::writable), or after 250 ms.
    pub fn wrote(&mut self, now: Now, id: ConnectionId, count: usize) {
        if let Some(transport) = self.connections.wake(id) {
            transport.wrote(&mut self.station, now, count);
        }
    }

    /// Reports that a full socket has room again.
    pub fn writable(&mut self, id: ConnectionId) {
        if let Some(transport) = self.connections.wake(id) {
            transport.is_full = false;
        }
    }

    /// Reports the result of a [`Store::Log`]. A failure of the disk is a result too.
    pub fn log_answered(&mut self, now: Now, realm: RealmId, event: store::Event) {
        self.unanswered = self.unanswered.saturating_sub(1);
        self.station.handle_store(now, realm, event);
    }

    /// Reports whether the changes of a [`Store::Records`] would survive a power cut. After a
    /// failure, their senders get `not_stored`, and the station asks again in a second.
    pub fn records_stored(&mut self, now: Now, is_stored: bool) {
        self.unanswered = self.unanswered.saturating_sub(1);
        self.station.handle_records_written(now, is_stored);
    }

    fn next_id(&mut self) -> ConnectionId {
        self.last_id += 1;
        ConnectionId(self.last_id)
    }

    /// Returns `None` if the peer has no address, because it was given to the `Station` directly.
    fn start_dial(&mut self, now: Now, station: StationRef) -> Option<Dial> {
        let peer = self.station.peer_id(station);
        let Some(peer) = peer.filter(|id| self.peers.addresses.contains_key(id)) else {
            _ = self.station.handle_dial_failed(now, station, "no_address");
            return None;
        };
        let connection = self.next_id();
        let dial = Dial {
            connection,
            station,
            peer,
        };
        self.peers.dials.push(dial);
        Some(dial)
    }

    /// Starts the TLS handshake of a new connection, or the link of a plain one.
    fn open(&mut self, now: Now, dial: Option<Dial>) -> Result<Transport<Station>, Misuse> {
        if let Some(fresh) = (self.random_source)() {
            self.station
                .top_up_entropy(&*zeroize::Zeroizing::new(fresh));
        }
        let (station, dialled) = (&mut self.station, dial.map(|it| it.station));
        let Some(tls) = &self.tls else {
            return Transport::bound(station, now, dialled, Binding::Local);
        };
        let cipher = accepting::open(tls, dial.map(|it| it.peer)).map_err(TlsFault::text);
        let until = now.mono.saturating_add(HANDSHAKE_TIMEOUT);
        Ok(Transport::secured(station, now, dialled, cipher, until))
    }

    /// Closes a connection that has no link, without telling the station.
    fn drop_connection(&mut self, id: ConnectionId) {
        self.peers.forget_dial(id);
        self.connections.remove(id);
        self.dropped.push_back((id, false));
    }

    /// The logs come after the links' output, so that one commit has all that has arrived.
    fn poll_store(&mut self) -> Option<Store> {
        if self.requests >= STEPS_PER_TURN {
            return None;
        }
        if let Some(writes) = self.station.poll_record_writes() {
            return Some(Store::Records(writes));
        }
        for _ in 0..self.kept.len() {
            let realm = self.kept[0];
            self.kept.rotate_left(1);
            if let Some(request) = self.station.poll_store(realm) {
                return Some(Store::Log(realm, request));
            }
        }
        self.station.poll_backbone().map(Store::Backbone)
    }

    fn poll_report(&mut self, now: Instant) -> Option<Report> {
        if let Some((address, is_reported @ false)) = &mut self.stranger {
            *is_reported = true;
            return Some(Report::NotLoopback(*address));
        }
        let limiter = &mut self.connections.limiter;
        let crowded = limiter.crowded_address(now).map(Report::CrowdedAddress);
        crowded.or_else(|| limiter.report(now).map(Report::Rejected))
    }

    fn end_turn(&mut self, now: Instant) -> Step<'static> {
        let is_cut_short = self.writes.max(self.requests) >= STEPS_PER_TURN;
        (self.writes, self.requests) = (0, 0);
        if is_cut_short {
            return Step::Wait(now);
        }
        if self.is_finishing && self.connections.is_empty() && self.unanswered == 0 {
            return Step::Finished;
        }
        let timers = [self.station.poll_timeout(), self.connections.poll_timeout()];
        let latest = now.saturating_add(MAX_SLEEP);
        Step::Wait(timers.into_iter().flatten().fold(latest, Instant::min))
    }
}
