//! The settings from which the tokio and mio drivers start a node or a station.
//!
//! They combine the core's configuration with what only a driver needs, such as addresses, files
//! and callbacks.

#[cfg(feature = "files")]
pub(crate) mod endpoint;
mod simulated;

use std::any::Any;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tidings::crypto::{SecretKey, Signer};
use tidings::diagnostic::Diagnostic;
use tidings::tls::{NodeKey, Tls};
use tidings::{Batches, Client, ClientConfig, ConfigError, Group, Station, StationConfig};
use tidings_store::Stores;

use crate::files::epoch::LateClaim;
use crate::simulation::Simulation;
use crate::{
    AddressError, Clock, ConnectionLimiter, ConnectionLimits, EpochFile, ListenAddress,
    PeerAddress, PeerTable, Reporter, Resolver, ResolverThread, StartError, StationAddress,
};

/// A node's key, its settings and its stations.
#[derive(Debug)]
#[must_use = "nothing runs before it is started"]
pub struct NodeSettings {
    key: NodeKey,
    config: ClientConfig,
    epoch_file: Option<PathBuf>,
    /// Present if the first publication claims the epoch file.
    pub(crate) late_claim: Option<LateClaim>,
    #[cfg(feature = "files")]
    pub(crate) context: crate::node::Context,
    targets: Vec<StationAddress>,
    /// The groups to join at the start.
    pub(crate) groups: Vec<Group>,
    resolver: ResolverThread,
    reporter: Reporter,
    simulation: Option<Arc<dyn Simulation>>,
}

/// The parts from which a driver starts a node.
#[derive(Debug)]
#[non_exhaustive]
pub struct NodeParts {
    /// The core's state machine.
    pub client: Client,
    /// The clock to use for all calls, unless the node is simulated.
    pub clock: Clock,
    /// Station addresses, indexed by `StationRef`.
    pub targets: Vec<StationAddress>,
    /// The TLS configuration, if any station uses TLS.
    pub tls: Option<Tls>,
    /// The epoch file, if one is configured.
    pub epochs: Option<EpochFile>,
    /// Receives its diagnostics.
    pub reporter: Reporter,
}

impl NodeSettings {
    /// A node that signs with this key.
    ///
    /// A [`SecretKey`] signs batches. Any other signer may fail, so it signs each publication
    /// before a number is used. [`ClientConfig::batches`] overrides this choice.
    pub fn new(signer: impl Signer + 'static) -> Self {
        let batches = match (&signer as &dyn Any).is::<SecretKey>() {
            true => Batches::Sign,
            false => Batches::Accept,
        };
        let key = NodeKey::new(signer);
        Self::with_config(key.clone(), ClientConfig::new(key).batches(batches))
    }

    fn with_config(key: NodeKey, config: ClientConfig) -> Self {
        Self {
            config,
            key,
            epoch_file: None,
            late_claim: None,
            #[cfg(feature = "files")]
            context: crate::node::Context::default(),
            targets: Vec::new(),
            groups: Vec::new(),
            resolver: ResolverThread::default(),
            reporter: Reporter::default(),
            simulation: None,
        }
    }

    /// Changes the core's settings, except for stations.
    pub fn configure(mut self, change: impl FnOnce(ClientConfig) -> ClientConfig) -> Self {
        self.config = change(self.config);
        self
    }

    /// Adds a station, up to `ClientLimits::links`. See [`StationAddress`] for the syntax.
    ///
    /// Host names are resolved on every connection attempt. For `tcp://`, this call also resolves
    /// the name, which blocks.
    ///
    /// # Errors
    /// The address is malformed, uses plain TCP beyond loopback, or repeats a station.
    pub fn station(mut self, address: &str) -> Result<Self, AddressError> {
        let target = StationAddress::parse(address)?;
        target.is_none_of(&self.targets)?;
        self.config = self.config.station(target.pin);
        self.targets.push(target);
        Ok(self)
    }

    /// Resends each publication for up to `duration`, until a station accepts it or refuses it for
    /// good. See [`ClientConfig::resend_for`]. Default: five minutes.
    pub fn resend_for(self, duration: Duration) -> Self {
        self.configure(|config| config.resend_for(duration))
    }

    /// Sets the key's epoch file, made with [`EpochFile::create`]. Each epoch is stored there
    /// before its first use. Default: none.
    pub fn epoch_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.epoch_file = Some(path.into());
        self
    }

    /// Sets the resolver for group keys and publisher lookups. It runs on its own thread and may
    /// block. Default: [`NoResolver`](crate::NoResolver). An application that runs its own poll
    /// loop receives `Action::Ask` instead.
    pub fn resolver(mut self, resolver: impl Resolver + 'static) -> Self {
        self.resolver = ResolverThread::new(resolver);
        #[cfg(feature = "files")]
        {
            self.context.knows_members = true;
        }
        self
    }

    /// Calls `callback` with each diagnostic, in addition to logging it with `tracing`. The first
    /// diagnostic of a code arrives at once, and later ones as a count every 10 s. The callback
    /// runs outside the driver's lock and must not block.
    pub fn on_report(mut self, callback: impl Fn(Diagnostic) + Send + Sync + 'static) -> Self {
        self.reporter = Reporter::new(callback);
        self
    }

    #[cfg(feature = "files")]
    pub(crate) fn node_id(&self) -> tidings::NodeId {
        tidings::NodeId::of_key(self.key.profile().name(), &self.key.public_key())
    }

    /// The handle through which a driver calls the resolver.
    #[doc(hidden)]
    pub fn resolver_thread(&self) -> ResolverThread {
        let mut resolver = self.resolver.clone();
        resolver.simulation = self.simulation();
        resolver
    }

    /// Takes out what the node's calls need beyond the client.
    #[cfg(feature = "files")]
    #[doc(hidden)]
    pub fn split_context(mut self) -> (crate::node::Context, Self) {
        (std::mem::take(&mut self.context), self)
    }

    /// Sends the messages about waits and grants to `log`, instead of `tracing`.
    #[cfg(feature = "files")]
    #[doc(hidden)]
    pub fn log_with(mut self, log: crate::node::Log) -> Self {
        self.context.log = log;
        self
    }

    /// Claims the epoch file, unless the first publication does that.
    pub(crate) fn take_epochs(&mut self) -> Result<Option<EpochFile>, StartError> {
        let claim = |path| match self.late_claim.take() {
            Some(late) => Ok(EpochFile::unclaimed(path, late)),
            None => EpochFile::claim(path),
        };
        Ok(self.epoch_file.take().map(claim).transpose()?)
    }

    /// Validates the settings and creates the client.
    ///
    /// # Errors
    /// [`StartError`].
    #[doc(hidden)]
    pub fn build(mut self) -> Result<NodeParts, StartError> {
        if self.targets.is_empty() {
            return Err(StartError::NoStation);
        }
        let secure = self.targets.iter().any(|target| target.secure);
        let tls = secure.then(|| Tls::new(&self.key)).transpose()?;
        let local = self.targets.iter().any(|target| !target.secure);
        let epochs = self.take_epochs()?;
        let mut config = self.config.allow_local(local);
        let clock = Clock::start();
        if let Some(epochs) = &epochs {
            let (_, last_epoch, _) = config.chosen();
            config = config
                .last_epoch(last_epoch.max(epochs.kept()))
                .keep_epochs_in_blocks(crate::files::epoch::BLOCK);
        }
        let config = config.build()?;
        let ((seed, entropy), now) = match &self.simulation {
            Some(simulation) => (simulation.seeds(), simulation.now()),
            None => (crate::generate_seeds()?, clock.now()),
        };
        let mut client = Client::new(config, seed, entropy, now);
        for group in self.groups {
            let joined = client.join_group(now, group);
            joined.map_err(|_| ConfigError {
                setting: "limits.groups",
                must: "at least the number of groups in the keys file",
            })?;
        }
        Ok(NodeParts {
            client,
            clock,
            targets: self.targets,
            tls,
            epochs,
            reporter: self.reporter,
        })
    }
}

/// A station's key, its settings and where it listens.
#[derive(Debug)]
#[must_use = "nothing runs before it is started"]
pub struct StationSettings {
    key: NodeKey,
    config: StationConfig,
    listen: Option<ListenAddress>,
    peers: Vec<PeerAddress>,
    connection_limits: ConnectionLimits,
    reporter: Reporter,
    stores: Stores,
}

/// The parts from which a driver starts a station.
#[derive(Debug)]
#[non_exhaustive]
pub struct StationParts {
    /// The core's state machine.
    pub station: Station,
    /// The clock to use for all calls.
    pub clock: Clock,
    /// The listen address.
    pub listen: ListenAddress,
    /// The addresses of its peers.
    pub peers: PeerTable,
    /// The TLS configuration, if the station uses TLS.
    pub tls: Option<Tls>,
    /// The limiter for incoming connections.
    pub limiter: ConnectionLimiter,
    /// Receives its diagnostics.
    pub reporter: Reporter,
}

impl StationSettings {
    /// A station whose identity is this key. It accepts batch signatures.
    pub fn new(signer: impl Signer + 'static) -> Self {
        let key = NodeKey::new(signer);
        Self {
            config: StationConfig::new(key.clone()).batch_signatures(true),
            key,
            listen: None,
            peers: Vec::new(),
            connection_limits: ConnectionLimits::default(),
            stores: Stores::default(),
            reporter: Reporter::default(),
        }
    }

    /// Changes the core's settings.
    pub fn configure(mut self, change: impl FnOnce(StationConfig) -> StationConfig) -> Self {
        self.config = change(self.config);
        self
    }

    /// Sets the listen address: `[tls://]HOST:PORT`, or on loopback `tcp://HOST:PORT`. Port 0
    /// selects a free port. Beyond loopback, the station needs a rule for
    /// [admission](StationConfig::admit), and a realm without one admits nobody.
    ///
    /// # Errors
    /// The address is malformed, does not resolve, or uses plain TCP beyond loopback.
    pub fn listen(mut self, at: &str) -> Result<Self, AddressError> {
        self.listen = Some(ListenAddress::parse(at)?);
        Ok(self)
    }

    /// Adds a peer: `tls://NODE_ID@HOST:PORT`, or `tcp://NODE_ID@HOST:PORT` if this station listens
    /// on `tcp://`. The peer must list this station too. A station skips its own address, so all
    /// stations of a mesh can use one list.
    ///
    /// # Errors
    /// The address is malformed, has no node id, uses plain TCP beyond loopback, or repeats a peer.
    pub fn peer(mut self, address: &str) -> Result<Self, AddressError> {
        let peer = PeerAddress::parse(address)?;
        for earlier in &self.peers {
            peer.address
                .is_none_of(std::slice::from_ref(&earlier.address))?;
        }
        self.config = self.config.peer(peer.id());
        self.peers.push(peer);
        Ok(self)
    }

    /// Names the mesh. Peers with different names refuse each other. Default: no name.
    pub fn mesh_name(self, name: &str) -> Self {
        self.configure(|config| config.mesh_name(name))
    }

    /// Sets how long the station gathers subscription changes before it sends them to its peers.
    /// Default 50 ms, at most 500 ms.
    pub fn interest_interval(self, interval: Duration) -> Self {
        self.configure(|config| config.interest_interval(interval))
    }

    /// Keeps the realm of `store` on disk, within `retention`. Call it once for each realm.
    ///
    /// The station answers a publication of that realm once it is on disk, and serves the realm's
    /// history. The store runs on a thread of its own, and closes with the station. Subscribers
    /// resume after a restart only if the station has the same key. For settings that outlast the
    /// retention, first call [`LogStore::keep_last`](tidings_store::LogStore::keep_last).
    #[cfg(feature = "log-store")]
    pub fn keep(
        mut self,
        store: tidings_store::LogStore,
        retention: tidings::store::Retention,
    ) -> Self {
        self.config = self.stores.keep(self.config, store, retention);
        self
    }

    /// Sets the address, and the stores that the core's settings name already.
    #[cfg(feature = "station")]
    pub(crate) fn hosted(mut self, listen: ListenAddress, stores: Stores) -> Self {
        (self.listen, self.stores) = (Some(listen), stores);
        self
    }

    /// Takes out the stores, for a loop of your own to [start](Stores::start). Do that before you
    /// pass the settings to mio's `PollDriver`.
    pub fn take_stores(&mut self) -> Stores {
        std::mem::take(&mut self.stores)
    }

    /// Sets the connection limits, per address and in total.
    pub fn connection_limits(mut self, limits: ConnectionLimits) -> Self {
        self.connection_limits = limits;
        self
    }

    /// Calls `callback` with each diagnostic, in addition to logging it with `tracing`. The first
    /// diagnostic of a code arrives at once, and later ones as a count every 10 s. The callback
    /// runs outside the driver's lock and must not block.
    pub fn on_report(mut self, callback: impl Fn(Diagnostic) + Send + Sync + 'static) -> Self {
        self.reporter = Reporter::new(callback);
        self
    }

    /// Whether it listens for TLS.
    pub fn is_secure(&self) -> bool {
        self.listen.is_some_and(|listen| listen.secure)
    }

    /// The TLS configuration for a further listener.
    ///
    /// # Errors
    /// [`StartError::Tls`].
    #[doc(hidden)]
    pub fn tls(&self) -> Result<Tls, StartError> {
        Ok(Tls::new(&self.key)?)
    }

    /// Validates the settings and creates the station.
    ///
    /// # Errors
    /// [`StartError`].
    #[doc(hidden)]
    pub fn build(self) -> Result<StationParts, StartError> {
        let listen = self.listen.ok_or(StartError::NotListening)?;
        let tls = listen.secure.then(|| self.tls()).transpose()?;
        let config = self.config.listen_on(listen.socket.ip());
        let config = config.allow_local(!listen.secure).build()?;
        let peers = PeerTable::new(listen.secure, self.peers)?;
        self.connection_limits.check()?;
        let links = config.limits().links;
        let reserve = config.max_connections() - links;
        let limiter = ConnectionLimiter::with_reserve(self.connection_limits, links, reserve);
        let (seed, entropy) = crate::generate_seeds()?;
        let clock = Clock::start();
        Ok(StationParts {
            station: Station::new(config, seed, entropy, clock.now()),
            clock,
            listen,
            peers,
            tls,
            limiter,
            reporter: self.reporter,
        })
    }
}
