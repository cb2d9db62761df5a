//! Formats `/metrics` in the Prometheus text format, for a station, for the service that renews
//! membership records, or for both.
//!
//! Label values are reason codes, table names, the version, and configured peers and realms. Nodes
//! cannot add a series.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use prometheus_client::encoding::prometheus_text;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;

use super::meanings::meaning;
use super::snapshot::{Counts, Kept, Snapshot};

type Labelled<M> = Family<[(&'static str, String); 1], M>;

pub(super) struct Metrics(Registry);

/// What a renewal reports, and the distributor beside it. Clones share the values.
#[derive(Clone, Debug, Default)]
pub(crate) struct RenewalMetrics {
    pub(crate) ending_grants: Arc<AtomicU64>,
    pub(crate) renewal: Problem,
    pub(crate) distributor: Problem,
}

impl RenewalMetrics {
    /// Why members may soon get no keys.
    pub(super) fn problem(&self) -> Option<String> {
        self.renewal.get().or_else(|| self.distributor.get())
    }
}

/// Why a service does not work, if it does not.
#[derive(Clone, Debug, Default)]
pub(crate) struct Problem(Arc<Mutex<Option<String>>>);

impl Problem {
    pub(crate) fn set(&self, cause: Option<String>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = cause;
    }

    fn get(&self) -> Option<String> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}

impl Metrics {
    /// The metrics of a station, of a renewal, or of both.
    pub(super) fn of(station: Option<&Snapshot>, renewal: Option<&RenewalMetrics>) -> Self {
        let mut metrics =
            station.map_or_else(|| Self(Registry::with_prefix("tidings")), Self::of_station);
        if let Some(renewal) = renewal {
            metrics.gauge(
                "grants_ending",
                renewal.ending_grants.load(Ordering::Relaxed),
            );
            metrics.gauge("realm_failing", u64::from(renewal.problem().is_some()));
        }
        metrics
    }

    fn of_station(station: &Snapshot) -> Self {
        let mut metrics = Self(Registry::with_prefix("tidings"));
        for (name, total) in &station.counters {
            metrics
                .0
                .register(name, help(name), ConstCounter::new(*total));
        }
        metrics.by_reason("faults", &station.faults);
        metrics.by_reason("rejected_connections", &station.rejected_connections);

        let lag = station.topics.iter().map(|topic| topic.lag).max();
        metrics.gauge("max_lag", lag.unwrap_or(0));
        metrics.gauges("build_info", "version", [(&station.version, 1)].into_iter());
        metrics.gauge("accepting", station.accepting.into());
        if let Some(writable) = station.records_writable {
            metrics.gauge("records_writable", writable.into());
        }
        metrics.gauge("uptime_seconds", station.uptime_ms / 1000);

        let tables = || station.tables.iter();
        let used = tables().map(|(name, table)| (name, table.used));
        let bytes = tables().map(|(name, table)| (name, table.bytes));
        let capacity = tables().filter_map(|(name, table)| Some((name, table.capacity?)));
        metrics.gauges("table_used", "table", used);
        metrics.gauges("table_bytes", "table", bytes);
        metrics.gauges("table_capacity", "table", capacity);

        let peers = || station.peers.iter();
        let connected = peers().map(|peer| (&peer.id, peer.connected.into()));
        let backlog = peers().map(|peer| (&peer.id, peer.backlog));
        metrics.gauges("peer_connected", "peer", connected);
        metrics.gauges("peer_backlog", "peer", backlog);
        let capacity = peers().map(|peer| (&peer.id, station.peer_ring_items));
        metrics.gauges("peer_backlog_capacity", "peer", capacity);
        let bytes = peers().map(|peer| (&peer.id, peer.backlog_bytes));
        metrics.gauges("peer_backlog_bytes", "peer", bytes);
        let capacity = peers().map(|peer| (&peer.id, station.peer_ring_bytes));
        metrics.gauges("peer_backlog_capacity_bytes", "peer", capacity);
        let differ = peers().map(|peer| (&peer.id, (peer.same_rules == Some(false)).into()));
        metrics.gauges("peer_rules_differ", "peer", differ);
        metrics.kept(&station.kept);
        metrics
    }

    fn kept(&mut self, realms: &[Kept]) {
        let each =
            |value: fn(&Kept) -> u64| realms.iter().map(move |kept| (&kept.realm, value(kept)));
        self.gauges("kept_bytes", "realm", each(|kept| kept.bytes));
        self.gauges("kept_full", "realm", each(|kept| kept.full.into()));
        self.gauges("kept_writable", "realm", each(|kept| kept.writable.into()));
        self.gauges("kept_values", "realm", each(|kept| kept.values));
        self.gauges("kept_value_bytes", "realm", each(|kept| kept.value_bytes));
        let capacity = each(|kept| kept.value_capacity);
        self.gauges("kept_value_capacity_bytes", "realm", capacity);
        let oldest = each(|kept| kept.oldest_ms.unwrap_or(0) / 1000);
        self.gauges("kept_oldest_seconds", "realm", oldest);

        let totals = |value: fn(&Kept) -> f64| {
            let family = Labelled::<Counter<f64, AtomicU64>>::default();
            for kept in realms {
                let label = [("realm", kept.realm.clone())];
                family.get_or_create(&label).inc_by(value(kept));
            }
            family
        };
        for (name, family) in [
            ("kept_commits", totals(|kept| kept.commits as f64)),
            (
                "kept_commit_seconds",
                totals(|kept| kept.commit_time_us as f64 / 1e6),
            ),
            (
                "kept_damaged_reads",
                totals(|kept| kept.damaged_reads as f64),
            ),
            ("kept_evicted", totals(|kept| kept.evicted as f64)),
            ("kept_failed_reads", totals(|kept| kept.failed_reads as f64)),
        ] {
            self.0.register(name, help(name), family);
        }
    }

    fn by_reason(&mut self, name: &str, counts: &Counts) {
        let family = Labelled::<Counter>::default();
        for (reason, total) in counts {
            family
                .get_or_create(&[("reason", reason.clone())])
                .inc_by(*total);
        }
        self.0.register(name, help(name), family);
    }

    fn gauge(&mut self, name: &str, value: u64) {
        self.0
            .register(name, help(name), ConstGauge::new(value as f64));
    }

    fn gauges<'a>(
        &mut self,
        name: &str,
        label: &'static str,
        values: impl Iterator<Item = (&'a String, u64)>,
    ) {
        let family = Labelled::<Gauge<f64, AtomicU64>>::default();
        for (key, value) in values {
            family
                .get_or_create(&[(label, key.clone())])
                .set(value as f64);
        }
        self.0.register(name, help(name), family);
    }
}

impl fmt::Display for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        prometheus_text::encode(f, &self.0)
    }
}

/// The core may gain a counter before this command has a text for it.
fn help(name: &str) -> String {
    meaning(name).map_or_else(
        || format!("Total of {}", name.replace('_', " ")),
        str::to_owned,
    )
}
