//! Runs a station (server) without an async runtime, by giving the core's `Station` a listening
//! socket.
//!
//! `StationServer` runs it on the thread of `thread.rs`, and starts the threads of its stores.
//! `PollDriver::station` runs it in the application's own loop, which then also serves the stores.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use mio::net::TcpListener;
use mio::{Registry, Token};
use tidings::tls::TlsFaults;
use tidings::{
    ConfigError, DeadLetter, NodeId, Now, RealmId, RealmInfo, Station, StationStatus, TopicInfo,
};
#[cfg(feature = "station")]
use tidings_common::station::StationLog;
use tidings_common::{
    ConnectionCounts, IoCounters, PeerAddress, PeerError, RejectedConnections, ResolverThread,
    StartError, StationSettings, tcp, timeouts,
};
use tidings_store::Stores;

use crate::poll_driver::PollDriver;
use crate::thread::{SOCKETS, Shared};

impl PollDriver<Station> {
    /// Creates a station that registers its sockets with `registry`, using tokens from `first`
    /// upwards. Also returns the bound address.
    ///
    /// This driver starts no thread. To keep a realm or the records on disk, add their stores to
    /// [`Stores`] within [`StationSettings::configure`], or [take](StationSettings::take_stores)
    /// those that the settings have. Start them with your `mio::Waker`.
    /// After each turn, call [`StoreThreads::serve`](crate::StoreThreads::serve) in [`Self::with`].
    ///
    /// # Errors
    /// [`StartError`], also if the settings still have a store, which nothing would run.
    pub fn station(
        mut settings: StationSettings,
        registry: &Registry,
        first: Token,
    ) -> Result<(Self, SocketAddr), StartError> {
        if !settings.take_stores().is_empty() {
            let setting = "keep";
            let must =
                "used with StationServer. in your own loop, call `Stores::keep` or `take_stores`";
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

    /// Like [`StationServer::update_log`].
    #[cfg(feature = "station")]
    pub fn update_log(&mut self, log: &StationLog) {
        let rejected = std::iter::from_fn(|| self.rejected_connections()).collect();
        let faults = self.tls_faults();
        self.with(|station, _| log.update_station(station, faults, rejected));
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
    /// [`StartError`]. A station that other hosts can reach needs a rule for
    /// [admission](tidings::StationConfig::admit). One that [trusts](tidings::StationConfig::trust)
    /// a realm's key needs `start_with_store`, which has the feature `store`.
    pub fn start(mut settings: StationSettings) -> Result<Self, StartError> {
        let stores = settings.take_stores();
        Self::start_on(settings, stores)
    }

    /// Like [`start`](Self::start), with the records in `store`.
    ///
    /// The station acknowledges a record once it is on disk. The store runs on a thread of its own,
    /// and closes with the station.
    ///
    /// # Errors
    /// [`StartError`].
    #[cfg(feature = "store")]
    pub fn start_with_store(
        mut settings: StationSettings,
        store: crate::RecordStore,
    ) -> Result<Self, StartError> {
        let mut stores = settings.take_stores();
        let settings = settings.configure(|config| stores.keep_records(config, store));
        Self::start_on(settings, stores)
    }

    fn start_on(settings: StationSettings, stores: Stores) -> Result<Self, StartError> {
        let secure = settings.is_secure();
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
        let started = stores.start(move || serve_stores(&shared));
        let started = started.map(|threads| server.shared.lock().stores = threads);
        // This wakes the event loop, which then polls the station for the stores.
        server.with(|_, _| {});
        started.map_err(|error| StartError::Io { kind: error.kind() })?;
        Ok(server)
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

    /// Writes what has happened since the last call to `log`. Call it every second.
    #[cfg(feature = "station")]
    pub fn update_log(&self, log: &StationLog) {
        self.shared.call(|driver| driver.update_log(log));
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

    /// Stops listening, closes all links and waits up to 2 s for the sockets and the stores to
    /// close.
    pub fn close(&self) {
        self.shared.close();
    }

    /// Drops all sockets without a goodbye, to simulate a crash, and waits until they are closed.
    pub fn kill(&self) {
        self.shared.kill();
    }
}

fn serve_stores(shared: &Shared<Station>) {
    let state = &mut *shared.lock();
    let stores = &mut state.stores;
    state.driver.with(|station, now| stores.serve(station, now));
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
