//! The configuration file of stations and nodes (`--config FILE`).
//!
//! Keys have the names of the core's settings. Paths are relative to the file's folder. Any error
//! in the file prevents the start.

mod defaults;
mod example;
pub(crate) mod reading;

use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings::crypto::SecretKey;
use tidings::{
    ClientConfig, ClientLimits, ConfigError, NodeId, RealmId, StationConfig, StationLimits,
};
use tidings_common::PeerAddress;
use tidings_tokio::{
    AddressError, ConnectionLimits, NodeBuilder, StationAddress, StationServer,
    StationServerBuilder,
};

use crate::exit::{Exit, Failure, print};
use crate::stderr::log;
use crate::{groupfile, keyfile, parse, realm, sourcefile, textfile};
use reading::{Context, Fault, Section};

const MAX_BYTES: u64 = 1 << 20;
/// How long to wait for a missing sequence number. A busy machine may need this for half a ring.
const ORDER_TIMEOUT: Duration = Duration::from_secs(2);

/// A limit's key and an accessor for its field.
type Limit<L> = (&'static str, fn(&mut L) -> &mut usize);

const STATION_LIMITS: &[Limit<StationLimits>] = &[
    ("answers", |limits| &mut limits.answers),
    ("claims_per_peer", |limits| &mut limits.claims_per_peer),
    ("dead_letters", |limits| &mut limits.dead_letters),
    ("dedup_entries", |limits| &mut limits.dedup_entries),
    ("filters_per_link", |limits| &mut limits.filters_per_link),
    ("links", |limits| &mut limits.links),
    ("ones_per_link", |limits| &mut limits.ones_per_link),
    ("peer_ring_bytes", |limits| &mut limits.peer_ring_bytes),
    ("peer_ring_items", |limits| &mut limits.peer_ring_items),
    ("peers", |limits| &mut limits.peers),
    ("publication_bytes", |limits| &mut limits.publication_bytes),
    ("publish_window", |limits| &mut limits.publish_window),
    ("publishers", |limits| &mut limits.publishers),
    ("read_bytes", |limits| &mut limits.read_bytes),
    ("ring_bytes", |limits| &mut limits.ring_bytes),
    ("ring_items", |limits| &mut limits.ring_items),
    ("subscribed_realms", |limits| &mut limits.subscribed_realms),
    ("subscribers_per_topic", |limits| {
        &mut limits.subscribers_per_topic
    }),
    ("subscriptions_per_link", |limits| {
        &mut limits.subscriptions_per_link
    }),
    ("topics", |limits| &mut limits.topics),
];

const CONNECTION_LIMITS: &[Limit<ConnectionLimits>] = &[
    ("handshakes", |doors| &mut doors.handshakes),
    ("handshakes_per_address", |doors| {
        &mut doors.handshakes_per_address
    }),
    ("links_per_address", |doors| &mut doors.links_per_address),
];

const NODE_LIMITS: &[Limit<ClientLimits>] = &[
    ("answers", |limits| &mut limits.answers),
    ("counters", |limits| &mut limits.counters),
    ("dedup_entries", |limits| &mut limits.dedup_entries),
    ("group_periods", |limits| &mut limits.group_periods),
    ("group_publishers", |limits| &mut limits.group_publishers),
    ("group_pulls", |limits| &mut limits.group_pulls),
    ("groups", |limits| &mut limits.groups),
    ("held_bytes", |limits| &mut limits.held_bytes),
    ("lanes", |limits| &mut limits.lanes),
    ("links", |limits| &mut limits.links),
    ("open_publishers", |limits| &mut limits.open_publishers),
    ("order_max_buffer", |limits| &mut limits.order_max_buffer),
    ("pending_verifications", |limits| {
        &mut limits.pending_verifications
    }),
    ("publish_window", |limits| &mut limits.publish_window),
    ("publishers", |limits| &mut limits.publishers),
    ("queue_capacity", |limits| &mut limits.queue_capacity),
    ("resting_lanes", |limits| &mut limits.resting_lanes),
    ("subscriptions", |limits| &mut limits.subscriptions),
    ("tickets", |limits| &mut limits.tickets),
];

/// A key of `node.limits.sources` and a setter for its field.
type SourceLimit = (&'static str, fn(&mut ClientLimits, u64));

const SOURCE_LIMITS: &[SourceLimit] = &[
    ("cache_ttl_ms", |limits, ms| {
        limits.sources.cache_ttl_ms = ms
    }),
    ("held_per_key", |limits, count| {
        limits.sources.held_per_key = count.try_into().unwrap_or(u32::MAX)
    }),
    ("lookup_timeout_ms", |limits, ms| {
        limits.sources.lookup_timeout_ms = ms
    }),
    ("lookups_per_window", |limits, count| {
        limits.sources.lookups_per_window = count.try_into().unwrap_or(u32::MAX)
    }),
    ("max_publishers", |limits, count| {
        limits.sources.max_publishers = count.try_into().unwrap_or(usize::MAX)
    }),
    ("refresh_margin_ms", |limits, ms| {
        limits.sources.refresh_margin_ms = ms
    }),
    ("refusal_ttl_ms", |limits, ms| {
        limits.sources.refusal_ttl_ms = ms
    }),
    ("window_ms", |limits, ms| limits.sources.window_ms = ms),
];

/// A validated configuration.
#[derive(Debug, Default)]
pub(crate) struct Config {
    pub(crate) station: StationPart,
    pub(crate) node: NodePart,
}

/// `[station]`.
#[derive(Debug, Default)]
pub(crate) struct StationPart {
    pub(crate) listen: Option<String>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) probe_every: Option<Duration>,
    max_frame: Option<u32>,
    pins: Vec<RealmId>,
    gateways: Vec<NodeId>,
    pub(crate) peers: Vec<String>,
    pub(crate) mesh_name: Option<String>,
    interest_interval: Option<Duration>,
    pub(crate) limits: StationLimits,
    doors: ConnectionLimits,
}

/// `[node]`.
#[derive(Debug)]
pub(crate) struct NodePart {
    pub(crate) stations: Vec<String>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) epochs: Option<PathBuf>,
    pub(crate) realm: Option<String>,
    /// The group keys file.
    pub(crate) keys: Option<PathBuf>,
    /// The file that lists members and organisations.
    pub(crate) sources: Option<PathBuf>,
    pub(crate) probe_every: Option<Duration>,
    replication_factor: Option<usize>,
    order_timeout: Option<Duration>,
    max_frame: Option<u32>,
    limits: ClientLimits,
}

impl Default for NodePart {
    fn default() -> Self {
        Self {
            stations: Vec::new(),
            key: None,
            epochs: None,
            realm: None,
            keys: None,
            sources: None,
            probe_every: None,
            replication_factor: None,
            order_timeout: None,
            max_frame: None,
            limits: default_limits(),
        }
    }
}

impl Config {
    /// Loads `file`, or returns the defaults if there is none.
    pub(crate) fn load_or_default(file: Option<&Path>) -> Result<Self, Failure> {
        let Some(file) = file else {
            return Ok(Self::default());
        };
        Self::load(file).map_err(|faults| {
            let first = reading::first(&faults);
            Failure::usage(format!(
                "{first}. see tidings config check {}",
                file.display()
            ))
        })
    }

    /// Loads `file`, or returns every error in it.
    fn load(file: &Path) -> Result<Self, Vec<Fault>> {
        let text = textfile::read(file, MAX_BYTES).map_err(|error| {
            let what = format!("cannot be read: {}", textfile::describe(&error));
            vec![Fault {
                file: file.to_owned(),
                line: 0,
                key: String::new(),
                what,
            }]
        })?;
        Self::parse(file, &text)
    }

    fn parse(file: &Path, text: &str) -> Result<Self, Vec<Fault>> {
        let folder = file.parent().unwrap_or_else(|| Path::new(""));
        reading::parse(file, text, |top, context| {
            let mut config = Self::default();
            if let Some(section) = top.section("station", context) {
                config.station = StationPart::read(section, folder, context);
            }
            if let Some(section) = top.section("node", context) {
                config.node = NodePart::read(section, folder, context);
            }
            config
        })
    }
}

impl StationPart {
    fn read(mut section: Section<'_>, folder: &Path, context: &mut Context<'_>) -> Self {
        let mut part = Self {
            listen: section.text("listen", context),
            key: key(&mut section, folder, context),
            probe_every: section.duration("probe_every", context),
            max_frame: frame(&mut section, context),
            pins: section.list("pin", context, |name| {
                realm::of_name(name).ok_or_else(|| realm::NAME_RULE.to_owned())
            }),
            gateways: section.list("gateways", context, parse::node_id),
            peers: addresses(&mut section, "peers", context, PeerAddress::parse),
            mesh_name: section.text("mesh_name", context),
            interest_interval: section.duration("interest_interval", context),
            limits: bounds(
                section.section("limits", context),
                context,
                StationLimits::default(),
                STATION_LIMITS,
            ),
            doors: doors(&mut section, context),
        };
        defaults::adjust_station(&mut part, context);
        report_setting(context, "station", part.doors.check().err());
        if let Some(listen) = &part.listen {
            let refused = StationServer::builder(placeholder_key())
                .listen(listen)
                .err();
            report_error(context, &section.key("listen"), refused);
        }
        section.end(context);
        // One address may be the station's own, which does not count towards `limits.peers`.
        let peers = part.peers.iter().skip(usize::from(part.peers.len() > 1));
        let ids = peers.filter_map(|text| Some(PeerAddress::parse(text).ok()?.id()));
        let config = ids.fold(StationConfig::new(placeholder_key()), StationConfig::peer);
        report_setting(context, "station", part.core(config).build().err());
        part
    }

    /// Applies these settings to the core's configuration.
    fn core(&self, mut config: StationConfig) -> StationConfig {
        if let Some(every) = self.probe_every {
            config = config.probe_every(every);
        }
        if let Some(bytes) = self.max_frame {
            config = config.max_frame(bytes);
        }
        if let Some(name) = &self.mesh_name {
            config = config.mesh_name(name);
        }
        if let Some(interval) = self.interest_interval {
            config = config.interest_interval(interval);
        }
        config = self
            .pins
            .iter()
            .fold(config, |config, realm| config.pin(*realm));
        config = self
            .gateways
            .iter()
            .fold(config, |config, node| config.gateway(*node));
        config.limits(self.limits.clone())
    }

    /// Applies these settings to a station builder.
    pub(crate) fn apply(&self, builder: StationServerBuilder) -> StationServerBuilder {
        builder
            .doors(self.doors)
            .configure(|config| self.core(config))
    }
}

impl NodePart {
    fn read(mut section: Section<'_>, folder: &Path, context: &mut Context<'_>) -> Self {
        let mut part = Self {
            stations: addresses(&mut section, "stations", context, |_| Ok(())),
            key: key(&mut section, folder, context),
            epochs: file_path(&mut section, "epochs", folder, context, |_| Ok(())),
            realm: realm(&mut section, context),
            keys: file_path(&mut section, "keys", folder, context, groupfile::load),
            sources: file_path(&mut section, "sources", folder, context, sourcefile::load),
            probe_every: section.duration("probe_every", context),
            replication_factor: section.number("replication_factor", context),
            order_timeout: section.duration("order_timeout", context),
            max_frame: frame(&mut section, context),
            limits: node_limits(section.section("limits", context), context),
        };
        defaults::adjust_node(&mut part, context);
        let stations = part.stations.iter();
        let dialling = stations.fold(ClientConfig::new(placeholder_key()), |config, _| {
            config.station(None)
        });
        section.end(context);
        report_setting(context, "node", part.core(dialling).build().err());
        part
    }

    fn core(&self, mut config: ClientConfig) -> ClientConfig {
        if let Some(every) = self.probe_every {
            config = config.probe_every(every);
        }
        if let Some(links) = self.replication_factor {
            config = config.replication_factor(links);
        }
        if let Some(bytes) = self.max_frame {
            config = config.max_frame(bytes);
        }
        let timeout = self.order_timeout.unwrap_or(ORDER_TIMEOUT);
        config.order_timeout(timeout).limits(self.limits.clone())
    }

    /// Applies these settings to a node builder.
    pub(crate) fn apply(&self, builder: NodeBuilder) -> NodeBuilder {
        builder
            .limits(self.limits.clone())
            .configure(|config| self.core(config))
    }
}

/// Reads a list of addresses. Each must pass `check` and name a different station.
fn addresses<T>(
    section: &mut Section<'_>,
    key: &'static str,
    context: &mut Context<'_>,
    check: fn(&str) -> Result<T, AddressError>,
) -> Vec<String> {
    let mut earlier = Vec::new();
    let mut read = |text: &str| {
        check(text)?;
        let address = StationAddress::parse(text)?;
        address.is_none_of(&earlier)?;
        earlier.push(address);
        Ok::<_, AddressError>(text.to_owned())
    };
    section.list(key, context, |text| {
        read(text).map_err(|error| error.to_string())
    })
}

/// Reads and validates `realm`.
fn realm(section: &mut Section<'_>, context: &mut Context<'_>) -> Option<String> {
    let name = section.text("realm", context)?;
    if realm::of_name(&name).is_none() {
        context.report(&section.key("realm"), realm::NAME_RULE);
    }
    Some(name)
}

/// Reads `key` and validates the key file.
fn key(section: &mut Section<'_>, folder: &Path, context: &mut Context<'_>) -> Option<PathBuf> {
    file_path(section, "key", folder, context, keyfile::load)
}

/// Reads a path relative to `folder`, and validates the file with `load`.
fn file_path<T>(
    section: &mut Section<'_>,
    key: &'static str,
    folder: &Path,
    context: &mut Context<'_>,
    load: impl FnOnce(&Path) -> Result<T, Failure>,
) -> Option<PathBuf> {
    let name = section.text(key, context)?;
    if name.is_empty() {
        let what = "a file name is expected. omit the key if there is no file";
        context.report(&section.key(key), what);
        return None;
    }
    let file = parse::path(folder, Path::new(&name));
    report_error(context, &section.key(key), load(&file).err());
    Some(file)
}

fn frame(section: &mut Section<'_>, context: &mut Context<'_>) -> Option<u32> {
    let bytes = section.number("max_frame", context)?;
    Some(u32::try_from(bytes).unwrap_or(u32::MAX))
}

/// Overrides `limits` with the values in `table`.
fn bounds<L>(
    table: Option<Section<'_>>,
    context: &mut Context<'_>,
    mut limits: L,
    known: &[Limit<L>],
) -> L {
    let Some(mut table) = table else {
        return limits;
    };
    for (name, field) in known {
        if let Some(bound) = table.number(name, context) {
            *field(&mut limits) = bound;
        }
    }
    table.end(context);
    limits
}

/// The command's default limits.
///
/// A station lets a subscriber fall half a ring behind before it slows publishers down. A station
/// that has just started has no backlog, so its events can be that far ahead. The reorder buffer
/// must hold them until the slower station catches up.
fn default_limits() -> ClientLimits {
    let mut limits = ClientLimits::default();
    limits.order_max_buffer = StationLimits::default().ring_items;
    limits.held_bytes = 256 << 20;
    limits
}

/// Reads `node.limits` and `node.limits.sources`.
fn node_limits(mut table: Option<Section<'_>>, context: &mut Context<'_>) -> ClientLimits {
    let mut limits = default_limits();
    let inner = table
        .as_mut()
        .and_then(|table| table.section("sources", context));
    if let Some(mut inner) = inner {
        for (name, set) in SOURCE_LIMITS {
            if let Some(bound) = inner.number(name, context) {
                set(&mut limits, bound as u64);
            }
        }
        inner.end(context);
    }
    bounds(table, context, limits, NODE_LIMITS)
}

/// Reads `station.doors`, the driver's connection limits.
fn doors(section: &mut Section<'_>, context: &mut Context<'_>) -> ConnectionLimits {
    let mut limits = ConnectionLimits::default();
    if let Some(mut table) = section.section("doors", context) {
        if let Some(bound) = table.boolean("bound_loopback", context) {
            limits.bound_loopback = bound;
        }
        limits = bounds(Some(table), context, limits, CONNECTION_LIMITS);
    }
    limits
}

/// A key for validating settings. It never signs anything.
fn placeholder_key() -> SecretKey {
    SecretKey::from_seed([1; 32])
}

fn report_error(context: &mut Context<'_>, key: &str, refused: Option<impl std::fmt::Display>) {
    if let Some(why) = refused {
        context.report(key, why.to_string());
    }
}

/// Reports the core's refusal of a setting under the matching key of the file.
fn report_setting(context: &mut Context<'_>, section: &str, refused: Option<ConfigError>) {
    if let Some(error) = refused {
        let of_lookups = SOURCE_LIMITS.iter().any(|(name, _)| *name == error.setting);
        let setting = match error.setting {
            "station" => "stations".to_owned(),
            "peer" => "peers".to_owned(),
            inner if of_lookups => format!("limits.sources.{inner}"),
            other => other.to_owned(),
        };
        context.report(&format!("{section}.{setting}"), error.must);
    }
}

/// Runs `tidings config example`.
pub(crate) fn print_example() -> Result<Exit, Failure> {
    print(example::TEXT)
}

/// Runs `tidings config check`.
pub(crate) fn check(file: &Path, json: bool) -> Result<Exit, Failure> {
    let faults = Config::load(file).err().unwrap_or_default();
    if json {
        print(&reading::json(file, &faults))?;
    } else {
        faults.iter().for_each(log);
        if faults.is_empty() {
            print(&format!("{}: valid\n", file.display()))?;
        }
    }
    Ok(if faults.is_empty() {
        Exit::Done
    } else {
        Exit::Usage
    })
}

#[cfg(test)]
mod tests;
