//! Reads and checks the keys of `[station]` that every host of a station understands, and applies
//! them to the core's configuration. The command adds its own keys and its flags.

pub mod admission;
pub mod changes;
mod defaults;
pub mod deployment;
pub mod keep;
mod parsed;
pub mod permissions;
pub mod presence;
pub mod restart;
pub mod websocket;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use tidings::crypto::SecretKey;
use tidings::{RealmId, StationConfig, StationLimits};
use tidings_store::internal::RECORDS_FILE;

use self::admission::AdmissionSettings;
use self::changes::Changes;
use self::keep::KeepSettings;
pub use self::parsed::parsed;
use self::websocket::{Check, WebSocketSettings};
pub use crate::formats::readers::DEFAULT_ADDRESS as DEFAULT_LISTEN;
use crate::formats::readers::{
    Limit, bounds, file_path, frame, limits, placeholder_key, report_error, report_setting,
};
use crate::formats::tomlfile::{Context, Section};
use crate::formats::{FileError, parse, realm};
use crate::{ConnectionLimits, ListenAddress, files};

pub const STATION_LIMITS: &[Limit<StationLimits>] = limits![
    answers,
    claims_per_peer,
    dead_letters,
    dedup_entries,
    filters_per_link,
    links,
    ones_per_link,
    peer_ring_bytes,
    peer_ring_items,
    peers,
    publication_bytes,
    publish_window,
    publishers,
    read_bytes,
    record_bytes,
    ring_bytes,
    ring_items,
    subscribed_realms,
    subscribers_per_topic,
    subscriptions_per_link,
    topics
];

pub const CONNECTION_LIMITS: &[Limit<ConnectionLimits>] =
    limits![handshakes, handshakes_per_address, links_per_address];

/// The shared keys of `[station]`.
#[derive(Debug, Default)]
pub struct StationTable {
    pub listen: Option<String>,
    pub key: Option<PathBuf>,
    pub websocket: WebSocketSettings,
    pinned: Vec<RealmId>,
    pub admission: AdmissionSettings,
    pub keep: KeepSettings,
    pub limits: StationLimits,
    pub connection_limits: ConnectionLimits,
    pub core: Changes<StationConfig>,
}

impl StationTable {
    /// Leaves the other keys in `section`. `checks` are those of an origin and of a proxy.
    pub fn read(
        section: &mut Section<'_>,
        folder: &Path,
        context: &mut Context<'_>,
        checks: [Check; 2],
    ) -> Self {
        let mut table = Self::default();
        table.read_keys(section, folder, context, checks);
        let refused = ListenAddress::parse(table.listen_or_default()).err();
        report_error(context, &section.key("listen"), refused);
        for (key, why) in table.mistaken_rules() {
            context.report(&section.key(key), why);
        }
        table
    }

    /// Reports the settings that conflict with each other, or with those of the host: its address
    /// for metrics, and its `config`.
    pub fn check(
        &self,
        metrics: Option<SocketAddr>,
        config: impl FnOnce(StationConfig) -> StationConfig,
        context: &mut Context<'_>,
    ) {
        if let Some((key, why)) = self.port_conflict(metrics) {
            context.report(&format!("station.{key}"), why);
        }
        let config = self.core(config(StationConfig::new(placeholder_key())));
        // `read` has reported a mistaken permission, with its filter.
        let config = config.rules(self.admission.realm_rules());
        report_setting(context, "station", config.build().err());
    }

    pub fn listen_or_default(&self) -> &str {
        self.listen.as_deref().unwrap_or(DEFAULT_LISTEN)
    }

    /// The address of `listen`, if that is set and valid.
    pub fn listen_address(&self) -> Option<ListenAddress> {
        ListenAddress::parse(self.listen.as_deref()?).ok()
    }

    /// Reads the keys in the order in which an error lists them.
    fn read_keys(
        &mut self,
        section: &mut Section<'_>,
        folder: &Path,
        context: &mut Context<'_>,
        checks: [Check; 2],
    ) {
        let core = &mut self.core;
        self.listen = section.text("listen", context);
        self.key = file_path(section, "key", folder, context, |file| {
            load_key(file, folder)
        });
        self.websocket = WebSocketSettings::read(section, context, checks);
        core.set(
            "probe_every",
            section.duration("probe_every", context),
            StationConfig::probe_every,
        );
        let max_frame = frame(section, context);
        self.pinned = section.list("pin", context, realm::parse);
        core.set("pin", self.pinned.clone(), StationConfig::pin);
        core.set(
            "gateways",
            section.list("gateways", context, parse::node_id),
            StationConfig::gateway,
        );
        core.set(
            "interest_interval",
            section.duration("interest_interval", context),
            StationConfig::interest_interval,
        );
        self.admission = AdmissionSettings::read(section, folder, context);
        self.keep = KeepSettings::read(section, context);
        core.set(
            "slow_subscribers",
            parsed(
                section,
                "slow_subscribers",
                context,
                parse::slow_subscribers,
            ),
            StationConfig::slow_subscribers,
        );
        let table = section.section("limits", context);
        self.limits = bounds(table, context, StationLimits::default(), STATION_LIMITS);
        let max_frame = defaults::adjust_station(&mut self.limits, max_frame, context);
        core.set("max_frame", [max_frame], StationConfig::max_frame);
        self.connection_limits = connection_limits(section, context);
    }

    /// The key of an address on which the station cannot listen beside its others, and the reason.
    fn port_conflict(&self, metrics: Option<SocketAddr>) -> Option<(&'static str, String)> {
        let listen = ListenAddress::parse(self.listen_or_default());
        let listen = ("listen", listen.ok().map(|listen| listen.socket));
        let metrics = ("metrics", metrics);
        let websocket = ("websocket", self.websocket.address);
        let covers = |a: SocketAddr, b: SocketAddr| {
            a.ip() == b.ip() || (a.ip().is_unspecified() && (a.is_ipv6() || b.is_ipv4()))
        };
        let pairs = [(listen, metrics), (listen, websocket), (metrics, websocket)];
        pairs.into_iter().find_map(|((other, a), (key, b))| {
            let (a, b) = (a?, b?);
            let why = format!("station.{other} has the same port. choose another");
            (a.port() == b.port() && a.port() != 0 && (covers(a, b) || covers(b, a)))
                .then_some((key, why))
        })
    }

    /// The rules that cannot do what they say, as their key and the reason.
    pub fn mistaken_rules(&self) -> Vec<(&'static str, String)> {
        let mut mistakes = self.mistaken_realms();
        mistakes.extend(self.admission.mistaken_permission());
        mistakes
    }

    /// The rules that name a topic, a filter or a list in place of a realm. Any text can name a
    /// realm, so such a rule would apply to one that nobody uses.
    fn mistaken_realms(&self) -> Vec<(&'static str, String)> {
        let is_declared = |realm| {
            let mut trusted = self.admission.trust.iter();
            self.pinned.contains(&realm) || trusted.any(|(trusted, _)| *trusted == realm)
        };
        let admitted = self.admission.realms().map(|name| ("admit", name));
        let kept = self.keep.realms().into_keys().map(|name| ("keep", name));
        let mistaken = admitted.chain(kept).filter(|(_, name)| {
            name.contains(['/', '*', '#', '>', ',']) && !is_declared(RealmId::of_name(name))
        });
        let why = |name| {
            format!(
                "{name:?} looks like a topic, a filter or a list, but this setting takes one realm. name a topic's first segment; may_publish and may_subscribe take filters. if a realm has this name, list it in station.pin"
            )
        };
        mistaken.map(|(key, name)| (key, why(name))).collect()
    }

    /// Applies these settings to the core's configuration.
    pub fn core(&self, mut config: StationConfig) -> StationConfig {
        config = self.core.apply(config);
        if let Some(bytes) = self.keep.quota() {
            config = config.keep_quota(bytes);
        }
        config
            .rules(self.admission.rules())
            .limits(self.limits.clone())
    }
}

/// Reads and validates `station.connection_limits`, which files may also call `station.doors`.
fn connection_limits(station: &mut Section<'_>, context: &mut Context<'_>) -> ConnectionLimits {
    let mut limits = ConnectionLimits::default();
    let Some((name, mut table)) = station.renamed_section("connection_limits", "doors", context)
    else {
        return limits;
    };
    if let Some(bound) = table.boolean("bound_loopback", context) {
        limits.bound_loopback = bound;
    }
    limits = bounds(Some(table), context, limits, CONNECTION_LIMITS);
    defaults::adjust_connections(&mut limits, &station.key(name), context);
    if let Err(error) = limits.check() {
        let key = error.setting.replace("connection_limits", name);
        context.report(
            &station.key(&key),
            error.must.replace("connection_limits", name),
        );
    }
    limits
}

/// Loads a station's key. If the station has run in this `folder`, a new key would lock its nodes
/// out.
fn load_key(file: &Path, folder: &Path) -> Result<SecretKey, FileError> {
    if matches!(file.try_exists(), Ok(false)) && folder.join("data").join(RECORDS_FILE).exists() {
        return Err(FileError::new(format!(
            "{} is missing, although this station has run. restore that key, because nodes name the station by its id. otherwise an untrusted station needs a new invitation",
            file.display()
        )));
    }
    files::load_key(file)
}
