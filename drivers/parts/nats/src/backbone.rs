//! `Backbone`, the builder that holds the NATS settings and starts a station (server) with them.
//! Stations on one *backbone* share their publications through JetStream, so that a subscriber can
//! resume at any of them.
//!
//! Starting connects to NATS, finds or creates the streams, and runs the tasks that connect them to
//! the station.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_nats::jetstream::stream::Info;
use tidings::RealmId;
use tidings::internal::backbone::{finish_start, start_without_records};
use tidings_tokio::{StationServer, StationServerBuilder};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::api::{Api, retry};
use crate::batches;
use crate::bookmark::{self, Past};
use crate::connection::{Connection, parse_server};
use crate::demand::Demand;
use crate::layout::{Age, Batches, Layout, MAX_AGE, SharedRoom};
use crate::link::Link;
use crate::login::Login;
use crate::loss::LossWatch;
use crate::others::Others;
use crate::records::Records;
use crate::requests::Requests;
use crate::stream::{LONG_PAUSE, Stream};
use crate::terms::TermStream;
use crate::warnings::Warnings;
use crate::watch::Watcher;
use crate::{BackboneError, Credentials, Health, failover, setup};

/// How long a starting station, and its nodes, wait until it has read the stored records.
const RECORDS_TIMEOUT: Duration = Duration::from_secs(8);
/// A log must hold at least the longest publication.
const MIN_KEEP_BYTES: u64 = 1 << 20;

/// The settings with which a station joins a backbone.
#[derive(Clone, Debug)]
#[must_use = "nothing runs before `start`"]
pub struct Backbone {
    connection: Connection,
    name: String,
    realms: BTreeSet<RealmId>,
    replicas: Option<usize>,
    batch_signatures: bool,
    domain: Option<String>,
    ages: BTreeMap<RealmId, Age>,
    keep_bytes: Option<u64>,
    only_grows: bool,
    refuses_when_full: Option<bool>,
    evicts_by_default: bool,
    waits: bool,
    health: Health,
}

impl Backbone {
    /// Uses the servers of one NATS cluster, each `nats://HOST:PORT` or `tls://HOST:PORT`.
    ///
    /// List them all, because a station cannot always use those that the cluster announces. Beyond
    /// loopback, they need TLS or [`allow_plaintext`](Self::allow_plaintext).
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
            domain: None,
            ages: BTreeMap::new(),
            keep_bytes: None,
            only_grows: false,
            refuses_when_full: None,
            evicts_by_default: false,
            waits: false,
            health: Health::default(),
        })
    }

    /// Adds a realm. The station refuses all realms that were not added.
    pub fn realm(mut self, realm: RealmId) -> Self {
        self.realms.insert(realm);
        self
    }

    /// Adds a realm whose stream keeps its entries for `age`, and serves its history.
    ///
    /// The station also sets this age on an existing stream. It must be at least 1 s. An age above
    /// 100 years counts as 100 years.
    pub fn keep(mut self, realm: RealmId, age: Duration) -> Self {
        self.ages.insert(realm, Age::Exactly(age.min(MAX_AGE)));
        self.realm(realm)
    }

    /// Like [`keep`](Self::keep), but an existing stream with a longer age keeps its own.
    pub fn keep_at_least(mut self, realm: RealmId, age: Duration) -> Self {
        self.ages.insert(realm, Age::AtLeast(age.min(MAX_AGE)));
        self.realm(realm)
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
    /// An uploaded history with batch signatures turns it on, even for a running station.
    pub fn batch_signatures(mut self, allow: bool) -> Self {
        self.batch_signatures = allow;
        self
    }

    /// The size limit of a realm's stream: at least 1 MiB.
    ///
    /// The station also sets this on existing streams. JetStream reserves that much storage for
    /// each. By default, an existing stream keeps its own size. The new stream of a
    /// [kept](Self::keep) realm gets 4 GiB, or less if JetStream lacks the room, and that of any
    /// other realm has no limit.
    pub fn keep_bytes(mut self, bytes: u64) -> Self {
        self.keep_bytes = Some(bytes);
        self
    }

    pub(crate) fn keep_bytes_at_least(mut self, bytes: u64) -> Self {
        self.only_grows = true;
        self.keep_bytes(bytes)
    }

    /// Whether a full stream [refuses](tidings::store::Retention::refuses_when_full) publications
    /// as `not_stored`, instead of removing its oldest entries.
    ///
    /// The station also sets this on existing streams, which remember it. By default, only the
    /// stream of a [kept](Self::keep) realm refuses. One that has evicted without anybody choosing
    /// that goes on doing so only if it is full already.
    pub fn refuse_when_full(mut self, refuse: bool) -> Self {
        self.refuses_when_full = Some(refuse);
        self
    }

    pub(crate) fn evict_by_default(mut self) -> Self {
        self.evicts_by_default = true;
        self
    }

    /// Uses the JetStream of this domain, for example a hub's through a leaf node. Default: that of
    /// the connected server.
    pub fn domain(mut self, domain: &str) -> Self {
        self.domain = Some(domain.into());
        self
    }

    /// Whether [`start`](Self::start) waits for as long as NATS is unavailable. Default `false`.
    pub fn wait_for_nats(mut self, wait: bool) -> Self {
        self.waits = wait;
        self
    }

    /// Records the permanent problems of the running backbone in `health`.
    pub fn report_to(mut self, health: Health) -> Self {
        self.health = health;
        self
    }

    /// Sets the login. Default: none. Some [`Credentials`] need TLS.
    pub fn credentials(self, credentials: Credentials) -> Self {
        self.credentials_from(move || credentials.clone())
    }

    /// Asks `source` for the login at each connection, so that credentials can change.
    ///
    /// `source` runs on the runtime, and must return quickly.
    pub fn credentials_from(
        mut self,
        source: impl Fn() -> Credentials + Send + Sync + 'static,
    ) -> Self {
        self.connection.login = Some(Login(Arc::new(source)));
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

    /// Whether the station may use servers beyond loopback without TLS. Default `false`.
    ///
    /// Anybody on the path can then read topics, members' names and unsealed payloads, so allow
    /// this only on a private network. Some [`Credentials`] still need TLS. With neither TLS nor
    /// this setting, the station ignores the announced servers on other hosts.
    pub fn allow_plaintext(mut self, allow: bool) -> Self {
        self.connection.allows_plaintext = allow;
        self
    }

    /// Validates the settings without connecting.
    ///
    /// # Errors
    /// [`BackboneError::Setting`] names the first invalid one.
    pub fn check(&self) -> Result<(), BackboneError> {
        let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
        let is_token = |text: &str| {
            !text.is_empty() && !text.contains(|c: char| c.is_whitespace() || ".*>".contains(c))
        };
        let rule = if self.connection.servers.is_empty() {
            "a backbone needs the address of a NATS server"
        } else if self.realms.is_empty() {
            "a backbone needs at least one realm"
        } else if !(1..=64).contains(&self.name.len()) || !self.name.bytes().all(is_allowed) {
            "a backbone's name must have 1 to 64 characters from a-z, 0-9 and -"
        } else if self.replicas.is_some_and(|count| !(1..=5).contains(&count)) {
            "a backbone must have 1 to 5 replicas"
        } else if self
            .ages
            .values()
            .any(|age| age.least() < Duration::from_secs(1))
        {
            "a backbone must keep a realm for at least 1 s"
        } else if self.keep_bytes.is_some_and(|bytes| bytes < MIN_KEEP_BYTES) {
            "a backbone must keep at least 1 MiB of each realm"
        } else if self.domain.as_deref().is_some_and(|name| !is_token(name)) {
            "a JetStream domain must be a name without spaces, dots, * and >"
        } else {
            return self.connection.check();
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
        self.start_after(&mut Past::default(), station).await
    }

    pub(crate) async fn start_after(
        self,
        past: &mut Past,
        station: StationServerBuilder,
    ) -> Result<StationServer, BackboneError> {
        let (api, layout) = self.connect().await?;
        let link = Arc::clone(&api.link);
        // The streams of further realms must be created with the same setting. If JetStream is not
        // ready for this question, the conflict below repeats it.
        if self.realms.len() > 1 && self.needs_batches(&api, &layout, past).await {
            layout.batches.turn_on();
        }
        let opened = match self.open_logs(&api, &layout, past).await {
            Err(BackboneError::Incompatible { .. })
                if !layout.batches.is_on() && self.needs_batches(&api, &layout, past).await =>
            {
                layout.batches.turn_on();
                self.open_logs(&api, &layout, past).await?
            }
            opened => opened?,
        };
        let (mut ages, mut max_entry) = (Vec::new(), usize::MAX);
        for (realm, stream, info) in &opened {
            let age = self.ages.get(realm);
            ages.extend(age.map(|age| (*realm, age.given(info.config.max_age))));
            max_entry = max_entry.min(stream.max_message(info));
        }
        let open = |wanted| Stream::open(&api, wanted, self.waits);
        let terms = Stream::new(&api, layout.terms());
        let streams = [
            open(layout.short_records()).await?.0,
            open(layout.long_records()).await?.0,
            terms.clone(),
        ];
        // After a failure, the running station looks again before it answers lookups.
        if terms.exists().await.unwrap_or(false) {
            open(layout.terms()).await?;
        }

        let station = station.configure(|config| {
            let ages = ages.iter();
            ages.fold(start_without_records(config), |config, (realm, age)| {
                config.keep_on_backbone(*realm, *age)
            })
            .backbone(&layout.name, self.realms, max_entry)
            .batch_signatures(layout.batches.is_on())
            .store_records(true)
            .stored_records(past.take_records())
        });
        let server = station.start().await.map_err(BackboneError::Station)?;
        let station = server.handle();

        let (mut tasks, mut logs) = (JoinSet::new(), BTreeMap::new());
        for (realm, stream, info) in opened {
            let mut watcher = Watcher::new(station.clone(), realm, stream.clone());
            let loss = (past.realms.contains_key(&realm)).then(|| LossWatch::new(info.clone()));
            watcher.report(info).await;
            tasks.spawn(watcher.run(loss));
            let known = past.realms.get(&realm).and_then(|it| it.bookmark.clone());
            if let Some((known, progress)) = known.zip(past.progress.clone()) {
                tasks.spawn(bookmark::follow(realm, stream.clone(), known, progress));
            }
            logs.insert(realm, stream);
        }
        let (current, mut changes) = watch::channel([false; 4]);
        let records = Records {
            station: station.clone(),
            streams,
            terms: TermStream::new(terms),
            others: Others::new(station.clone(), Arc::clone(&link), &layout),
            current,
        };
        tasks.spawn(records.run());
        tasks.spawn(failover::check(Arc::clone(&link)));
        let requests = Requests {
            station,
            link,
            layout,
            logs,
            pages: BTreeMap::new(),
            interests: BTreeMap::new(),
            demand: Demand::default(),
            answering: JoinSet::new(),
            tasks,
        };
        tokio::spawn(requests.run());

        let loaded = changes.wait_for(|current| !current.contains(&false));
        if timeout(RECORDS_TIMEOUT, loaded).await.is_err() {
            tracing::warn!("still reading the stored records; lookups fail until that is done");
        }
        server.handle().with(|station, _| finish_start(station));
        Ok(server)
    }

    /// Opens the stream of each realm, and marks what it lacks of the `past`.
    async fn open_logs(
        &self,
        api: &Api,
        layout: &Layout,
        past: &mut Past,
    ) -> Result<Vec<(RealmId, Stream, Info)>, BackboneError> {
        let mut logs = Vec::new();
        for &realm in &self.realms {
            let wanted = layout.log(realm, self.ages.get(&realm).copied());
            let (stream, info) = Stream::open(api, wanted, self.waits).await?;
            if let Some(past) = past.realms.get_mut(&realm) {
                let reconciled = loop {
                    match retry(|| bookmark::reconcile(&stream, past)).await {
                        Err(fault) if fault.is_transient() && self.waits => {
                            let (cause, stream) = (fault.to_string(), stream.name());
                            tracing::warn!(cause, stream, "waiting for JetStream");
                        }
                        result => break result,
                    }
                };
                *past = reconciled.map_err(|fault| BackboneError::Stream {
                    name: stream.name().to_owned(),
                    cause: fault.to_string(),
                })?;
            }
            logs.push((realm, stream, info));
        }
        Ok(logs)
    }

    /// Whether the stream of any realm makes the station turn batch signatures on.
    async fn needs_batches(&self, api: &Api, layout: &Layout, past: &Past) -> bool {
        for &realm in &self.realms {
            if let Ok(Some(info)) = setup::get(api, &layout.log(realm, None)).await
                && batches::are_demanded(&info.config, past.realms.contains_key(&realm))
            {
                return true;
            }
        }
        false
    }

    pub(crate) async fn connect(&self) -> Result<(Api, Layout), BackboneError> {
        self.check()?;
        let layout = Layout {
            name: self.name.clone(),
            replicas: self.replicas,
            batches: Batches::new(self.batch_signatures),
            keep_bytes: (self.keep_bytes).map(|bytes| bytes.try_into().unwrap_or(i64::MAX)),
            only_grows: self.only_grows,
            refuses_when_full: self.refuses_when_full,
            evicts_by_default: self.evicts_by_default,
            room: Arc::new(SharedRoom::new(self.ages.keys().copied())),
        };
        let link = self.link().await?;
        Ok((Api { link }, layout))
    }

    async fn link(&self) -> Result<Arc<Link>, BackboneError> {
        let warnings = Warnings::default();
        loop {
            match Link::connect(&self.connection, self.domain.as_deref(), &self.health).await {
                Err(error @ BackboneError::Unreachable { .. }) if self.waits => {
                    if warnings.is_due() {
                        tracing::warn!("waiting for NATS: {error}");
                    }
                    sleep(LONG_PAUSE).await;
                }
                result => return result,
            }
        }
    }
}
