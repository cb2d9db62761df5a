//! Collects the state of a station at one moment, for monitoring.
//!
//! Its JSON form is the body of `/status`, which `tidings top` reads. `/metrics` is made from it
//! too.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use tidings::store::KeptRealm;
use tidings::{LinkId, PeerStatus, StationLimits, StationLink};
use tidings_common::RecordStoreHealth;
use tidings_tokio::{LimitReached, StationServer};

use super::users::{self, User};
use crate::startup::node::counter;
use crate::terminal::format;
use crate::values::names::Names;

/// The most links, and the most topics, that a snapshot lists.
const MAX_ROWS: usize = 1000;

/// Totals since the station started, by name.
pub(crate) type Counts = BTreeMap<String, u64>;

/// A station, and what only its command knows about it.
pub(crate) struct Observed {
    pub(crate) station: Arc<StationServer>,
    pub(crate) started: Instant,
    /// `None` without a data folder.
    pub(crate) records: Option<RecordStoreHealth>,
    pub(crate) backbone: crate::startup::backbone::Health,
    pub(crate) limits: StationLimits,
    pub(crate) names: Names,
}

impl Observed {
    pub(super) fn can_store_records(&self) -> bool {
        self.records
            .as_ref()
            .is_none_or(RecordStoreHealth::is_writable)
    }
}

#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct Snapshot {
    pub(crate) id: String,
    pub(crate) version: String,
    pub(crate) uptime_ms: u64,
    pub(crate) accepting: bool,
    /// Whether the last write to the record store succeeded. `None` without a data folder.
    pub(crate) records_writable: Option<bool>,
    pub(crate) counters: Counts,
    /// Invalid and duplicate publications.
    pub(crate) faults: Counts,
    pub(crate) rejected_connections: Counts,
    pub(crate) tables: BTreeMap<String, Table>,
    pub(crate) peers: Vec<Peer>,
    /// The backlog at which a peer's ring overflows.
    pub(crate) peer_ring_items: u64,
    /// The same limit in bytes.
    pub(crate) peer_ring_bytes: u64,
    pub(crate) kept: Vec<Kept>,
    /// The links with the most unanswered publications come first.
    pub(crate) links: Vec<Link>,
    pub(crate) links_omitted: usize,
    /// Those with the most subscriptions and open calls.
    pub(crate) users: Vec<User>,
    /// The topics with the most lag come first.
    pub(crate) topics: Vec<Topic>,
    pub(crate) topics_omitted: usize,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Table {
    pub(crate) used: u64,
    pub(crate) capacity: Option<u64>,
    pub(crate) bytes: u64,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Peer {
    pub(crate) id: String,
    pub(crate) connected: bool,
    pub(crate) backlog: u64,
    pub(crate) backlog_bytes: u64,
    pub(crate) same_rules: Option<bool>,
    pub(crate) last_error: Option<String>,
}

/// A kept realm.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Kept {
    pub(crate) realm: String,
    pub(crate) writable: bool,
    /// Whether the realm refuses publications because of its size.
    pub(crate) full: bool,
    pub(crate) entries: u64,
    pub(crate) bytes: u64,
    pub(crate) max_bytes: u64,
    /// The age of the oldest entry. `None` if there is none.
    pub(crate) oldest_ms: Option<u64>,
    pub(crate) commits: u64,
    /// The time of all those commits.
    pub(crate) commit_time_us: u64,
    pub(crate) failed_commits: u64,
    pub(crate) damaged_reads: u64,
    pub(crate) failed_reads: u64,
    /// The entries that the size limit removed before their age.
    pub(crate) evicted: u64,
    /// The values of `keep_last`, their bytes, and the bytes that they may use.
    pub(crate) values: u64,
    pub(crate) value_bytes: u64,
    pub(crate) value_capacity: u64,
    /// The size that the age needs at the present rate, once the station knows that.
    pub(crate) needed_bytes: Option<u64>,
}

#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct Link {
    /// `None` during the handshake.
    pub(crate) id: Option<String>,
    /// The name under which the folder of `tidings up` has invited the node. It is personal, so it
    /// must not reach `/metrics`.
    pub(crate) name: Option<String>,
    /// The name in the node's pass, which is personal too.
    pub(crate) pass_name: Option<String>,
    pub(crate) role: Option<String>,
    pub(crate) age_ms: u64,
    pub(crate) round_trip_ms: Option<u64>,
    pub(crate) subscriptions: u64,
    pub(crate) unanswered: u64,
    /// Whether the realm of the node's last request does not admit it.
    pub(crate) not_admitted: bool,
}

/// A topic or a subscribed filter.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct Topic {
    pub(crate) realm: String,
    pub(crate) name: String,
    pub(crate) subscribers: u64,
    pub(crate) published: u64,
    pub(crate) retained: u64,
    pub(crate) lag: u64,
}

impl Snapshot {
    pub(super) fn of(observed: &Observed) -> Self {
        let station = &*observed.station;
        let (mut status, io) = (station.status(), station.io());
        let traffic = [
            ("received_bytes", io.bytes_read),
            ("sent_bytes", io.bytes_written),
        ];
        status
            .links
            .sort_by_key(|link| Reverse((link.unanswered, link.subscriptions)));
        let links = status.links.iter().take(MAX_ROWS);
        let pass_names = pass_names(station, &status.links);
        let mut topics = topics(station);
        topics.sort_by_key(|topic| Reverse((topic.lag, topic.published)));
        Self {
            id: status.id.to_string(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            uptime_ms: observed.started.elapsed().as_millis() as u64,
            accepting: status.accepting,
            records_writable: observed
                .records
                .as_ref()
                .map(RecordStoreHealth::is_writable),
            counters: counts(status.counters.into_iter().chain(traffic)),
            faults: counts(
                status
                    .faults
                    .iter()
                    .map(|(fault, total)| (fault.text(), total)),
            ),
            rejected_connections: counts(rejected_connections(station)),
            tables: tables(station),
            peers: status.peers.iter().map(Peer::from).collect(),
            peer_ring_items: observed.limits.peer_ring_items as u64,
            peer_ring_bytes: observed.limits.peer_ring_bytes as u64,
            kept: status
                .kept
                .iter()
                .map(|kept| Kept::of(kept, station))
                .collect(),
            links_omitted: status.links.len().saturating_sub(MAX_ROWS),
            links: links
                .map(|link| Link::of(link, &observed.names, pass_names.get(&link.link)))
                .collect(),
            users: users::heaviest(&status.links, &pass_names, &observed.names),
            topics_omitted: topics.len().saturating_sub(MAX_ROWS),
            topics: topics.into_iter().take(MAX_ROWS).collect(),
        }
    }

    pub(super) fn to_json(&self) -> String {
        format::printable_json(&serde_json::json!(self).to_string()) + "\n"
    }
}

/// Failed TLS handshakes and connections rejected at a limit, by reason.
pub(crate) fn rejected_connections(station: &StationServer) -> Vec<(&'static str, u64)> {
    let (faults, connections) = (station.tls_faults(), station.connection_counts());
    let faults = faults.iter().map(|(fault, total)| (fault.text(), total));
    // On a reserved link, the station itself refuses a node, once it knows who that is.
    let refused_later = counter(&station.status().counters, "links_refused");
    let limits = LimitReached::ALL.iter().map(|limit| match limit {
        LimitReached::Links => (limit.text(), connections.refused(*limit) + refused_later),
        _ => (limit.text(), connections.refused(*limit)),
    });
    faults.chain(limits).collect()
}

fn counts(totals: impl IntoIterator<Item = (&'static str, u64)>) -> Counts {
    totals
        .into_iter()
        .map(|(name, total)| (name.to_owned(), total))
        .collect()
}

fn pass_names(station: &StationServer, links: &[StationLink]) -> BTreeMap<LinkId, String> {
    station.handle().with(|station, _| {
        let ids = links.iter().map(|link| link.link);
        ids.filter_map(|id| Some((id, station.pass_name(id)?.to_owned())))
            .collect()
    })
}

fn tables(station: &StationServer) -> BTreeMap<String, Table> {
    let lines = station.memory().lines.into_iter().map(|line| {
        let table = Table {
            used: line.used as u64,
            capacity: (line.capacity != usize::MAX).then_some(line.capacity as u64),
            bytes: line.bytes as u64,
        };
        (line.name.to_owned(), table)
    });
    lines.collect()
}

fn topics(station: &StationServer) -> Vec<Topic> {
    let topics = station.realms().into_iter().flat_map(|realm| {
        station
            .topics(realm.id)
            .into_iter()
            .map(move |topic| Topic {
                realm: realm.id.to_string(),
                name: topic.name,
                subscribers: topic.subscribers as u64,
                published: topic.published,
                retained: topic.retained as u64,
                lag: topic.lag,
            })
    });
    topics.collect()
}

impl From<&PeerStatus> for Peer {
    fn from(peer: &PeerStatus) -> Self {
        Self {
            id: peer.id.to_string(),
            connected: peer.connected,
            backlog: peer.backlog,
            backlog_bytes: peer.backlog_bytes,
            same_rules: peer.same_rules,
            last_error: peer.last_error.map(str::to_owned),
        }
    }
}

impl Kept {
    fn of(kept: &KeptRealm, station: &StationServer) -> Self {
        let extent = kept.extent;
        let oldest = extent.oldest_at.map(|at| at.as_millis());
        Self {
            realm: kept.realm.to_string(),
            writable: kept.is_writable,
            full: kept.is_full,
            entries: extent.last.saturating_sub(extent.removed),
            bytes: extent.bytes,
            max_bytes: kept.retention.bytes,
            oldest_ms: oldest.map(|at| format::now().saturating_sub(at)),
            commits: kept.commits,
            commit_time_us: kept.commit_time.as_micros() as u64,
            failed_commits: kept.failed_commits,
            damaged_reads: kept.damaged_reads,
            failed_reads: kept.failed_reads,
            evicted: kept.evicted,
            values: kept.values,
            value_bytes: kept.value_bytes,
            value_capacity: kept.value_capacity,
            needed_bytes: station
                .handle()
                .with(|station, _| station.needed_bytes(kept.realm)),
        }
    }
}

impl Link {
    fn of(link: &StationLink, names: &Names, pass_name: Option<&String>) -> Self {
        Self {
            id: link.peer.map(|id| id.to_string()),
            name: link.peer.and_then(|id| names.get(id)),
            pass_name: pass_name.cloned(),
            role: link.role.map(|role| role.to_string()),
            age_ms: format::now().saturating_sub(link.since.as_millis()),
            round_trip_ms: link.round_trip.map(|time| time.as_millis() as u64),
            subscriptions: link.subscriptions as u64,
            unanswered: link.unanswered as u64,
            not_admitted: link.not_admitted,
        }
    }
}
