//! The `[node]` table.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings::{ClientConfig, ClientLimits, KeyId, RealmId, StationLimits};
use tidings_tokio::NodeBuilder;

use super::changes::Changes;
use super::defaults;
use super::readers::{
    Limit, addresses, bounds, file_path, frame, key, limits, placeholder_key, report_setting,
};
use crate::files::tomlfile::{Context, Section};
use crate::files::{groupfile, sourcefile};
use crate::values::realm;

/// How long to wait for a missing sequence number. A busy machine may need this for half a ring.
pub(super) const ORDER_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) const NODE_LIMITS: &[Limit<ClientLimits>] = limits![
    answers,
    batch_window,
    counters,
    dedup_entries,
    group_periods,
    group_publishers,
    group_pulls,
    groups,
    held_bytes,
    lanes,
    links,
    open_publishers,
    order_max_buffer,
    pending_verifications,
    publish_window,
    publishers,
    queue_capacity,
    resting_lanes,
    subscriptions,
    tickets
];

/// A key of `node.limits.sources` and a setter for its field.
pub(super) type SourceLimit = (&'static str, fn(&mut ClientLimits, u64));

pub(super) const SOURCE_LIMITS: &[SourceLimit] = &[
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

/// `[node]`.
#[derive(Debug)]
pub(crate) struct NodePart {
    pub(crate) stations: Vec<String>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) epochs: Option<PathBuf>,
    pub(crate) realm: Option<String>,
    pub(crate) trust: Vec<(RealmId, KeyId)>,
    /// The group keys file.
    pub(crate) keys: Option<PathBuf>,
    /// The file that lists members and organisations.
    pub(crate) sources: Option<PathBuf>,
    pub(super) limits: ClientLimits,
    pub(super) core: Changes<ClientConfig>,
}

impl Default for NodePart {
    fn default() -> Self {
        Self {
            stations: Vec::new(),
            key: None,
            epochs: None,
            realm: None,
            trust: Vec::new(),
            keys: None,
            sources: None,
            core: Changes::default(),
            limits: default_limits(),
        }
    }
}

impl NodePart {
    pub(super) fn read(mut section: Section<'_>, folder: &Path, context: &mut Context<'_>) -> Self {
        let mut part = Self::default();
        part.read_keys(&mut section, folder, context);
        let stations = part.stations.iter();
        let dialling = stations.fold(ClientConfig::new(placeholder_key()), |config, _| {
            config.station(None)
        });
        section.end(context);
        let refused = part.core(dialling).build().err();
        let setting = refused.as_ref().map(|error| error.setting);
        let table = match SOURCE_LIMITS.iter().any(|(name, _)| Some(*name) == setting) {
            true => "node.limits.sources",
            false => "node",
        };
        report_setting(context, table, refused);
        part
    }

    /// Reads the keys in the order in which an error lists them.
    fn read_keys(&mut self, section: &mut Section<'_>, folder: &Path, context: &mut Context<'_>) {
        let core = &mut self.core;
        self.stations = addresses(section, "stations", context, |_| Ok(()));
        self.key = key(section, folder, context);
        self.epochs = file_path(section, "epochs", folder, context, |_| Ok(()));
        self.realm = realm(section, context);
        self.trust = section.list("trust", context, realm::parse_trust);
        self.keys = file_path(section, "keys", folder, context, groupfile::load);
        self.sources = file_path(section, "sources", folder, context, sourcefile::load);
        core.set(
            section.duration("probe_every", context),
            ClientConfig::probe_every,
        );
        core.set(
            section.number("replication_factor", context),
            ClientConfig::replication_factor,
        );
        core.set(
            section.duration("order_timeout", context),
            ClientConfig::order_timeout,
        );
        let max_frame = frame(section, context);
        self.limits = node_limits(section.section("limits", context), context);
        let max_frame =
            defaults::adjust_node(&mut self.limits, max_frame, self.stations.len(), context);
        core.set([max_frame], ClientConfig::max_frame);
    }

    /// Applies these settings to the core's configuration.
    pub(super) fn core(&self, config: ClientConfig) -> ClientConfig {
        let config = self.core.apply(config.order_timeout(ORDER_TIMEOUT));
        config.limits(self.limits.clone())
    }

    /// Applies these settings to a node builder.
    pub(crate) fn apply(&self, builder: NodeBuilder) -> NodeBuilder {
        builder
            .limits(self.limits.clone())
            .configure(|config| self.core(config))
    }
}

/// Reads and validates `realm`.
fn realm(section: &mut Section<'_>, context: &mut Context<'_>) -> Option<String> {
    let name = section.text("realm", context)?;
    if realm::of_name(&name).is_none() {
        context.report(&section.key("realm"), realm::NAME_RULE);
    }
    Some(name)
}

/// The command's default limits.
///
/// A station lets a subscriber fall half a ring behind before it slows publishers down. A station
/// that has just started has no backlog, so its events can be that far ahead. The reorder buffer
/// must hold them until the slower station catches up.
pub(super) fn default_limits() -> ClientLimits {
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
