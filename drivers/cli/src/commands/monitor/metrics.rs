//! A snapshot in the Prometheus text format.
//!
//! Label values are reason codes, table names, and configured peers and realms. Nodes cannot add a
//! series.

use std::fmt;
use std::sync::atomic::AtomicU64;

use prometheus_client::encoding::prometheus_text;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;

use super::snapshot::{Counts, Kept, Snapshot};

type Labelled<M> = Family<[(&'static str, String); 1], M>;

pub(super) struct Metrics(Registry);

impl Metrics {
    pub(super) fn of(station: &Snapshot) -> Self {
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
        metrics.kept(&station.kept);
        metrics
    }

    fn kept(&mut self, realms: &[Kept]) {
        let each =
            |value: fn(&Kept) -> u64| realms.iter().map(move |kept| (&kept.realm, value(kept)));
        self.gauges("kept_bytes", "realm", each(|kept| kept.bytes));
        self.gauges("kept_writable", "realm", each(|kept| kept.writable.into()));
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

fn help(name: &str) -> String {
    let text = match name {
        "accepting" => "1 unless the station is stopping or has lost its backbone",
        "admitted" => "Publications that were verified and accepted",
        "dead_letters" => "Anycast publications that reached no subscriber",
        "dedup_full" => "Publications refused because the deduplication table was full",
        "events" => "Publications sent to subscribers",
        "faults" => "Invalid and duplicate publications",
        "kept_bytes" => "The size of the realm's store",
        "kept_commit_seconds" => "Time that the commits to the realm's store took",
        "kept_commits" => "Commits that stored entries",
        "kept_damaged_reads" => "Reads of the realm's store that met damage",
        "kept_oldest_seconds" => "The age of the realm's oldest entry",
        "kept_writable" => "1 unless the last commit to the realm's store failed",
        "lingers_cut" => "Filters whose recording for absent subscribers ended early",
        "max_lag" => "Publications of one topic that its slowest subscriber has not been sent",
        "peer_backlog" => "Publications that wait to be sent to the peer",
        "peer_connected" => "1 if the peer is connected",
        "peer_holes" => "Gaps in the publications from peers",
        "readers_cut_off" => "Subscribers that publishers stopped waiting for",
        "reads_later" => "Long frames that waited for the read budget",
        "records_writable" => "1 unless the last write to the record store failed",
        "rejected_connections" => "Failed TLS handshakes and connections rejected at a limit",
        "replayed" => "Publications replayed to returning subscribers",
        "resumed" => "Subscriptions that resumed without a gap",
        "skipped" => "Publications reported to subscribers as lost",
        "skips" => "Losses reported to subscribers",
        "table_bytes" => "Memory used by the table",
        "table_capacity" => "The limit of the table",
        "table_used" => "The part of the table's capacity that is in use",
        "uptime_seconds" => "Time since the station started",
        _ => return format!("Total of {}", name.replace('_', " ")),
    };
    text.to_owned()
}
