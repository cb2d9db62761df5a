//! The `[station]` table.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings::{NodeId, RealmId, StationConfig, StationLimits};
use tidings_common::PeerAddress;
use tidings_tokio::{ConnectionLimits, StationServer, StationServerBuilder};

use super::defaults;
use super::reading::{Context, Section};
use super::values::{
    Limit, addresses, bounds, frame, key, placeholder_key, report_error, report_setting,
};
use crate::admission::AdmissionSettings;
use crate::station::backbone::{self, BackboneSettings};
use crate::{monitor, parse, realm};

pub(super) const STATION_LIMITS: &[Limit<StationLimits>] = &[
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
    ("record_bytes", |limits| &mut limits.record_bytes),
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

pub(super) const CONNECTION_LIMITS: &[Limit<ConnectionLimits>] = &[
    ("handshakes", |doors| &mut doors.handshakes),
    ("handshakes_per_address", |doors| {
        &mut doors.handshakes_per_address
    }),
    ("links_per_address", |doors| &mut doors.links_per_address),
];

/// `[station]`.
#[derive(Debug, Default)]
pub(crate) struct StationPart {
    pub(crate) listen: Option<String>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) metrics: Option<SocketAddr>,
    pub(crate) probe_every: Option<Duration>,
    pub(super) max_frame: Option<u32>,
    pub(super) pins: Vec<RealmId>,
    pub(super) gateways: Vec<NodeId>,
    pub(crate) peers: Vec<String>,
    pub(crate) mesh_name: Option<String>,
    pub(super) interest_interval: Option<Duration>,
    pub(crate) admission: AdmissionSettings,
    pub(crate) backbone: BackboneSettings,
    pub(crate) limits: StationLimits,
    pub(super) doors: ConnectionLimits,
}

impl StationPart {
    pub(super) fn read(mut section: Section<'_>, folder: &Path, context: &mut Context<'_>) -> Self {
        let mut part = Self {
            listen: section.text("listen", context),
            key: key(&mut section, folder, context),
            metrics: metrics(&mut section, context),
            probe_every: section.duration("probe_every", context),
            max_frame: frame(&mut section, context),
            pins: section.list("pin", context, realm::parse),
            gateways: section.list("gateways", context, parse::node_id),
            peers: addresses(&mut section, "peers", context, PeerAddress::parse),
            mesh_name: section.text("mesh_name", context),
            interest_interval: section.duration("interest_interval", context),
            admission: AdmissionSettings::read(&mut section, folder, context),
            backbone: BackboneSettings::read(&mut section, folder, context),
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
        report_error(context, &section.key("backbone"), backbone::conflict(&part));
        section.end(context);
        // One address may be the station's own, which does not count towards `limits.peers`.
        let peers = part.peers.iter().skip(usize::from(part.peers.len() > 1));
        let ids = peers.filter_map(|text| Some(PeerAddress::parse(text).ok()?.id()));
        let config = ids.fold(StationConfig::new(placeholder_key()), StationConfig::peer);
        report_setting(context, "station", part.core(config).build().err());
        part
    }

    /// Applies these settings to the core's configuration.
    pub(super) fn core(&self, mut config: StationConfig) -> StationConfig {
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
        self.admission.apply(config).limits(self.limits.clone())
    }

    /// Applies these settings to a station builder.
    pub(crate) fn apply(&self, builder: StationServerBuilder) -> StationServerBuilder {
        builder
            .connection_limits(self.doors)
            .configure(|config| self.core(config))
    }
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

fn metrics(section: &mut Section<'_>, context: &mut Context<'_>) -> Option<SocketAddr> {
    let address = monitor::parse_address(&section.text("metrics", context)?);
    report_error(context, &section.key("metrics"), address.as_ref().err());
    address.ok()
}
