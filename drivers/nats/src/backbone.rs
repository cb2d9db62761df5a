//! The settings of a backbone, and the start of a station on it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use async_nats::jetstream;
use tidings::RealmId;
use tidings_tokio::{StationServer, StationServerBuilder};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::connection::{Connection, parse_server};
use crate::layout::Layout;
use crate::records::Records;
use crate::requests::Requests;
use crate::stream::{REQUEST_TIMEOUT, Stream};
use crate::{BackboneError, Credentials, logs};

/// How long a starting station waits until it has read the stored records.
const RECORDS_TIMEOUT: Duration = Duration::from_secs(5);

/// The settings with which a station joins a backbone.
#[derive(Clone, Debug)]
#[must_use = "nothing runs before `start`"]
pub struct Backbone {
    connection: Connection,
    name: String,
    realms: BTreeSet<RealmId>,
    replicas: Option<usize>,
    batch_signatures: bool,
}

impl Backbone {
    /// Uses the servers of one NATS cluster, each `nats://HOST:PORT` or `tls://HOST:PORT`.
    ///
    /// # Errors
    /// [`BackboneError::Setting`] if an address is malformed or contains credentials.
    pub fn new(servers: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self, BackboneError> {
        let servers = servers.into_iter().map(|text| parse_server(text.as_ref()));
        Ok(Self {
            connection: Connection {
                servers: servers.collect::<Result<_, _>>()?,
                ..Connection::default()
            },
            name: "default".into(),
            realms: BTreeSet::new(),
            replicas: None,
            batch_signatures: false,
        })
    }

    /// Adds a realm. The station refuses all realms that were not added.
    pub fn realm(mut self, realm: RealmId) -> Self {
        self.realms.insert(realm);
        self
    }

    /// Names the backbone: 1 to 64 characters from `a`-`z`, `0`-`9` and `-`. Default `default`.
    ///
    /// Nodes assume that stations with the same name share their streams. Two backbones need
    /// different names if they share a NATS account or a node.
    pub fn name(mut self, name: &str) -> Self {
        self.name = name.into();
        self
    }

    /// The replicas of each stream that this station creates: 1 to 5. Default: 3 in a cluster, and
    /// otherwise 1.
    pub fn replicas(mut self, count: usize) -> Self {
        self.replicas = Some(count);
        self
    }

    /// Whether publishers may sign batches. Default `false`.
    ///
    /// This is much faster, but the station then refuses subscribers that cannot verify batches.
    /// The setting is stored with each realm's stream, and all its stations must agree with it.
    pub fn batch_signatures(mut self, allow: bool) -> Self {
        self.batch_signatures = allow;
        self
    }

    /// Sets the login. Default: none.
    pub fn credentials(mut self, credentials: Credentials) -> Self {
        self.connection.credentials = Some(credentials);
        self
    }

    /// Requires TLS, and trusts the authorities in this PEM file in place of the system's.
    pub fn root_certificates(mut self, file: impl Into<PathBuf>) -> Self {
        self.connection.root_certificates = Some(file.into());
        self
    }

    /// Requires TLS, and presents the certificate and key in these PEM files.
    pub fn client_certificate(
        mut self,
        certificate: impl Into<PathBuf>,
        key: impl Into<PathBuf>,
    ) -> Self {
        self.connection.client_certificate = Some((certificate.into(), key.into()));
        self
    }

    /// Validates the settings without connecting.
    ///
    /// # Errors
    /// [`BackboneError::Setting`] names the first invalid one.
    pub fn check(&self) -> Result<(), BackboneError> {
        let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
        let rule = if self.connection.servers.is_empty() {
            "a backbone needs the address of a NATS server"
        } else if self.realms.is_empty() {
            "a backbone needs at least one realm"
        } else if !(1..=64).contains(&self.name.len()) || !self.name.bytes().all(is_allowed) {
            "a backbone's name must have 1 to 64 characters from a-z, 0-9 and -"
        } else if self.replicas.is_some_and(|count| !(1..=5).contains(&count)) {
            "a backbone must have 1 to 5 replicas"
        } else {
            return Ok(());
        };
        Err(BackboneError::Setting(rule))
    }

    /// Connects to NATS, creates the missing streams and starts the station. Cancel safe.
    ///
    /// The station must have no peers and no record store of its own. It survives later outages of
    /// NATS, and disconnects when it closes.
    ///
    /// # Errors
    /// [`BackboneError`].
    ///
    /// # Panics
    /// Outside a tokio runtime with I/O and timers.
    pub async fn start(
        self,
        station: StationServerBuilder,
    ) -> Result<StationServer, BackboneError> {
        self.check()?;
        let client = self.connection.connect().await?;
        let is_clustered = client.server_info().cluster.is_some();
        let layout = Layout {
            name: self.name,
            replicas: self.replicas.unwrap_or(if is_clustered { 3 } else { 1 }),
            batch_signatures: self.batch_signatures,
        };
        let mut context = jetstream::new(client.clone());
        context.set_timeout(REQUEST_TIMEOUT);
        let (mut logs, mut max_entry) = (BTreeMap::new(), usize::MAX);
        for realm in &self.realms {
            let stream = Stream::open(&context, layout.log(*realm)).await?;
            max_entry = max_entry.min(stream.max_message);
            logs.insert(*realm, stream);
        }
        let streams = [
            Stream::open(&context, layout.short_records()).await?,
            Stream::open(&context, layout.long_records()).await?,
        ];

        let station = station.configure(|config| {
            config
                .backbone(&layout.name, self.realms, max_entry)
                .batch_signatures(self.batch_signatures)
                .store_records(true)
        });
        let server = station.start().await.map_err(BackboneError::Station)?;
        let station = server.handle();
        station.with(|station, _| station.set_records_available(false));

        let mut tasks = JoinSet::new();
        for (realm, stream) in &logs {
            tasks.spawn(logs::follow(station.clone(), *realm, stream.clone()));
        }
        let (current, mut changes) = watch::channel([false; 2]);
        let records = Records {
            station: station.clone(),
            streams,
            current,
        };
        tasks.spawn(records.run());
        let requests = Requests {
            station,
            client,
            layout,
            logs,
            pages: BTreeMap::new(),
            interests: BTreeMap::new(),
            tasks,
        };
        tokio::spawn(requests.run());

        let loaded = changes.wait_for(|current| !current.contains(&false));
        if timeout(RECORDS_TIMEOUT, loaded).await.is_err() {
            tracing::warn!("still reading the stored records; lookups fail until that is done");
        }
        Ok(server)
    }
}
