//! Runs a station (server) without an async runtime, by giving the core's `Station` a listening
//! socket.
//!
//! `StationServer` runs it on the thread of `thread.rs`, and starts the threads that store its kept
//! (persistent) realms. `PollDriver::station` runs it in the application's own loop, and refuses
//! settings with a kept realm, because nothing would run the store.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use mio::net::TcpListener;
use mio::{Registry, Token};
use tidings::tls::TlsFaults;
use tidings::{
    ConfigError, DeadLetter, NodeId, Now, RealmId, RealmInfo, Station, StationStatus, TopicInfo,
};
use tidings_common::{
    ConnectionCounts, IoCounters, PeerAddress, PeerError, RejectedConnections, ResolverThread,
    StartError, StationSettings, StoreMessage, tcp, timeouts,
};

use crate::poll_driver::PollDriver;
use crate::thread::{SOCKETS, Shared};

impl PollDriver<Station> {
    /// Creates a station that registers its sockets with `registry`, using tokens from `first`
    /// upwards. Also returns the bound address.
    ///
    /// This driver starts no thread for the store of a kept realm. Serve one with
    /// [`tidings::store`] and [`Self::with`].
    ///
    /// # Errors
    /// [`StartError`], also for settings that contain a store.
    pub fn station(
        mut settings: StationSettings,
        registry: &Registry,
        first: Token,
    ) -> Result<(Self, SocketAddr), StartError> {
        if !settings.take_stores().is_empty() {
            let (setting, must) = ("keep", "used with StationServer, which runs the stores");
            return Err(ConfigError { setting, must }.into());
        }
        let parts = settings.build()?;
        let (listener, address) = tcp::listen(parts.listen.socket, None)?;
        let (station, clock, tls) = (parts.station, parts.clock, parts.tls);
        let mut driver = Self::new(
            station,
            clock,
            parts.reporter,
            registry,
            first,
            Vec::new(),
            tls,
        )?;
        driver.peers = parts.peers;
        driver
            .listen(TcpListener::from_std(listener), parts.limiter)
            .map_err(|error| StartError::Bind {
                address,
                kind: error.kind(),
            })?;
        Ok((driver, address))
    }

    /// Like [`StationServer::add_peer`].
    ///
    /// # Errors
    /// [`PeerError`].
    pub fn add_peer(&mut self, address: &str) -> Result<bool, PeerError> {
        self.add_parsed_peer(PeerAddress::parse(address)?)
    }

    fn add_parsed_peer(&mut self, peer: PeerAddress) -> Result<bool, PeerError> {
        self.connections
            .with(|station, now| Ok(self.peers.add(station, now, peer)?))
    }

    /// Like [`StationServer::remove_peer`].
    pub fn remove_peer(&mut self, peer: NodeId) -> bool {
        self.connections
            .with(|station, now| self.peers.remove(station, now, peer))
    }

    /// Takes the oldest unread dead letter. No action announces one, so call this after
    /// [`Self::turn`] has returned `None`.
    pub fn poll_dead_letter(&mut self) -> Option<DeadLetter> {
        self.connections.take(Station::poll_dead_letter, |_| true)
    }
}

/// A running station. Dropping it closes it in the background.
#[derive(Debug)]
pub struct StationServer {
    shared: Arc<Shared<Station>>,
    id: NodeId,
    address: SocketAddr,
    secure: bool,
}

impl StationServer {
    /// Starts listening and serves connections on its own thread until it is closed.
    ///
    /// # Errors
    /// [`StartError`].
    pub fn start(mut settings: StationSettings) -> Result<Self, StartError> {
        let (secure, stores) = (settings.is_secure(), settings.take_stores());
        // A station needs no resolver.
        let resolver = ResolverThread::default();
        let (shared, address) = Shared::start("tidings-station", resolver, |registry| {
            PollDriver::station(settings, registry, SOCKETS)
        })?;
        let id = shared.lock().driver.machine().id();
        let server = Self {
            shared: Arc::clone(&shared),
            id,
            address,
            secure,
        };
        let deliver = move |message| handle_store(&shared, message);
        let started = server.shared.lock().stores.start(stores, deliver);
        // This wakes the event loop, which then polls the station for the stores.
        server.with(|_, _| {});
        started.map(|()| server)
    }

    /// The station's id.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// The bound socket address.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// The address for [`crate::NodeSettings::station`], including the station's id.
    pub fn address(&self) -> String {
        let scheme = if self.secure { "tls" } else { "tcp" };
        format!("{scheme}://{}@{}", self.id, self.address)
    }

    /// The station's current state and counters.
    pub fn status(&self) -> StationStatus {
        self.shared.lock().driver.machine().status()
    }

    /// Socket statistics.
    pub fn io(&self) -> IoCounters {
        self.shared.lock().driver.io()
    }

    /// TLS failures so far, by reason.
    pub fn tls_faults(&self) -> TlsFaults {
        self.shared.lock().driver.tls_faults()
    }

    /// Counts open and rejected connections.
    pub fn connection_counts(&self) -> ConnectionCounts {
        self.shared.lock().driver.connection_counts()
    }

    /// Returns a report of rejected connections, at most once per limit every 10 s.
    pub fn rejected_connections(&self) -> Option<RejectedConnections> {
        self.shared.lock().driver.rejected_connections()
    }

    /// Calls the station under its lock, for example to use `publish`, `purge` or `memory`.
    pub fn with<R>(&self, call: impl FnOnce(&mut Station, Now) -> R) -> R {
        self.shared.call(|driver| driver.with(call))
    }

    /// Adds a peer and starts connecting to it. See [`StationSettings::peer`] for the address.
    ///
    /// Returns `false` for the station's own address and for a known peer. The next connection
    /// attempt to a known peer uses the new address.
    ///
    /// # Errors
    /// The address is invalid, or the station's settings or limits do not allow the peer.
    pub fn add_peer(&self, address: &str) -> Result<bool, PeerError> {
        let peer = PeerAddress::parse(address)?;
        self.shared.call(|driver| driver.add_parsed_peer(peer))
    }

    /// Removes a peer and closes its link. Subscribers receive a gap notice. Returns `false` if the
    /// station has no such peer.
    pub fn remove_peer(&self, peer: NodeId) -> bool {
        self.shared.call(|driver| driver.remove_peer(peer))
    }

    /// Waits for the oldest unread dead letter. Returns `None` if the timeout expires, or if the
    /// station has closed and none is left.
    pub fn next_dead_letter(&self, within: Duration) -> Option<DeadLetter> {
        self.shared.next(within, Station::poll_dead_letter)
    }

    /// Reserves a slot for a realm, so that other realms cannot crowd it out.
    pub fn pin_realm(&self, realm: RealmId) {
        self.with(|station, _| station.pin_realm(realm));
    }

    /// Lists the realms that are pinned or in use.
    pub fn realms(&self) -> Vec<RealmInfo> {
        self.shared.lock().driver.machine().realms()
    }

    /// Looks up a realm that is pinned or in use.
    pub fn realm(&self, realm: RealmId) -> Option<RealmInfo> {
        self.shared.lock().driver.machine().realm(realm)
    }

    /// Lists a realm's retained topics and subscribed filters.
    pub fn topics(&self, realm: RealmId) -> Vec<TopicInfo> {
        self.shared.lock().driver.machine().topics(realm)
    }

    /// Refuses new requests with `draining`, gives subscribers up to 5 s to catch up, and closes.
    pub fn drain(&self) {
        self.with(Station::drain);
        self.shared
            .wait(&self.shared.changed, timeouts::DRAIN, |state| {
                (state.ended || state.driver.machine().is_drained()).then_some(())
            });
        self.close();
    }

    /// Stops listening, closes all links and waits up to 2 s for the sockets and the stores of kept
    /// realms to close.
    pub fn close(&self) {
        self.shared.close();
    }

    /// Drops all sockets without a goodbye, to simulate a crash, and waits until they are closed.
    pub fn kill(&self) {
        self.shared.kill();
    }
}

fn handle_store(shared: &Shared<Station>, message: StoreMessage) {
    let state = &mut *shared.lock();
    let stores = &mut state.stores;
    state
        .driver
        .with(|station, now| stores.handle(station, now, message));
    shared.wake(state);
    if state.stores.is_closed() {
        shared.changed.notify_all();
    }
}

impl Drop for StationServer {
    fn drop(&mut self) {
        self.shared.call(PollDriver::close);
    }
}
