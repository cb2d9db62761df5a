//! The `[node]` table.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings::{ClientConfig, ClientLimits, KeyId, RealmId, StationLimits};
use tidings_tokio::NodeBuilder;

use super::defaults;
use super::reading::{Context, Section};
use super::values::{
    Limit, addresses, bounds, file_path, frame, key, placeholder_key, report_setting,
};
use crate::{groupfile, realm, sourcefile};

/// How long to wait for a missing sequence number. A busy machine may need this for half a ring.
pub(super) const ORDER_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) const NODE_LIMITS: &[Limit<ClientLimits>] = &[
    ("answers", |limits| &mut limits.answers),
    ("batch_window", |limits| &mut limits.batch_window),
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
    pub(crate) probe_every: Option<Duration>,
    pub(super) replication_factor: Option<usize>,
    pub(super) order_timeout: Option<Duration>,
    pub(super) max_frame: Option<u32>,
    pub(super) limits: ClientLimits,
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
            probe_every: None,
            replication_factor: None,
            order_timeout: None,
            max_frame: None,
            limits: default_limits(),
        }
    }
}

impl NodePart {
    pub(super) fn read(mut section: Section<'_>, folder: &Path, context: &mut Context<'_>) -> Self {
        let mut part = Self {
            stations: addresses(&mut section, "stations", context, |_| Ok(())),
            key: key(&mut section, folder, context),
            epochs: file_path(&mut section, "epochs", folder, context, |_| Ok(())),
            realm: realm(&mut section, context),
            trust: section.list("trust", context, realm::parse_trust),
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
        let refused = part.core(dialling).build().err();
        let setting = refused.as_ref().map(|error| error.setting);
        let table = match SOURCE_LIMITS.iter().any(|(name, _)| Some(*name) == setting) {
            true => "node.limits.sources",
            false => "node",
        };
        report_setting(context, table, refused);
        part
    }

    pub(super) fn core(&self, mut config: ClientConfig) -> ClientConfig {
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
