//! The status and the memory report of a station.

use alloc::vec::Vec;

use super::Station;
use super::types::RingWarning;
use crate::diagnostic::FaultCounts;
use crate::limits::MemoryReport;
use crate::link::ProbeCounts;
use crate::time::{Duration, WallMs};
use crate::wire::Role;
use crate::{LinkId, NodeId};

/// One link of a station.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StationLink {
    /// The handle of the link.
    pub link: LinkId,
    /// The identity of the peer. `None` during the handshake.
    pub peer: Option<NodeId>,
    /// The role of the peer. `None` during the handshake.
    pub role: Option<Role>,
    /// When the handshake completed. Until then, when it began.
    pub since: WallMs,
    /// When the last frame arrived. `None` before the first frame.
    pub heard: Option<WallMs>,
    /// The round trip of the last answered probe.
    pub round_trip: Option<Duration>,
    /// Keepalive counters.
    pub probes: ProbeCounts,
    /// The number of subscriptions.
    pub subscriptions: usize,
    /// The number of publications whose answers are delayed.
    pub unanswered: usize,
}

/// One peer of a station.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerStatus {
    /// The identity of the peer.
    pub id: NodeId,
    /// Whether a link carries publications in both directions.
    pub connected: bool,
    /// The number of topics and filters that the peer has claimed here.
    pub claims: usize,
    /// The number of this station's claims that the peer has not accepted.
    pub unconfirmed: usize,
    /// The number of publications that wait to be sent to the peer.
    pub backlog: u64,
    /// The peer's earlier publications have arrived or have been reported as a gap.
    pub complete_until: WallMs,
    /// Why the last dial or link failed. A new connection clears it.
    pub last_error: Option<&'static str>,
}

/// A snapshot of a station.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StationStatus {
    /// The identity of the station.
    pub id: NodeId,
    /// Whether the station accepts new subscriptions and publications.
    pub accepting: bool,
    /// The links, in the order of their handles.
    pub links: Vec<StationLink>,
    /// The peers, sorted by id.
    pub peers: Vec<PeerStatus>,
    /// The number of open realms.
    pub realms: usize,
    /// The number of distinct filters, including lingering ones.
    pub interests: usize,
    /// Topics with a ring.
    pub topics: usize,
    /// Subscriptions of all links.
    pub subscriptions: usize,
    /// The last 16 warnings about slow subscribers.
    pub warnings: Vec<RingWarning>,
    /// Invalid and duplicate publications, by reason.
    pub faults: FaultCounts,
    /// All other counters since the station started, by name.
    pub counters: Vec<(&'static str, u64)>,
}

impl Station {
    /// Returns the current state and the counters.
    pub fn status(&self) -> StationStatus {
        let links = self
            .links
            .connections
            .iter()
            .map(|(link, connection)| StationLink {
                link,
                peer: connection.peer().map(|peer| peer.id),
                role: connection.peer().map(|peer| peer.role),
                since: connection.since().wall,
                heard: connection.last_received().map(|at| at.wall),
                round_trip: connection.link.answered().map(|probe| probe.round_trip()),
                probes: connection.link.probes(),
                subscriptions: connection.state.subscriptions.len(),
                unanswered: connection.state.unanswered,
            });
        StationStatus {
            id: self.id,
            accepting: !self.draining && self.backbone.is_available(),
            links: links.collect(),
            peers: self.mesh.status(),
            realms: self.realms.len(),
            interests: self.realms.interests(),
            topics: self.logs.len(),
            subscriptions: self.logs.cursors(),
            warnings: self.logs.warnings().cloned().collect(),
            faults: self.faults.clone(),
            counters: self.counters(),
        }
    }

    fn counters(&self) -> Vec<(&'static str, u64)> {
        let (counts, links, logs) = (self.counts, self.links.counts(), self.logs.counts());
        let connections = self.links.connections.counts();
        let mut counters = alloc::vec![
            ("admitted", counts.admitted),
            ("batch_signed", counts.batch_signed),
            ("clock_jumps", connections.clock_jumps),
            (
                "dead_letters",
                counts.anycasts_unrouted + links.anycasts_dropped
            ),
            ("dedup_full", counts.dedup_full),
            ("events", logs.output.events + links.anycasts_sent),
            ("flushes", links.flushes),
            ("key_mismatches", connections.key_mismatches),
            ("lingers_cut", self.realms.lingers_cut()),
            ("links_failed", connections.links_failed),
            ("links_refused", counts.links_refused),
            ("peer_claims_dropped", counts.peer_claims_dropped),
            ("peer_events_received", counts.peer_events_received),
            ("peer_events_sent", counts.peer_events_sent),
            ("peer_holes", counts.peer_holes),
            ("publications_refused", counts.publications_refused),
            ("readers_cut_off", logs.readers_cut_off),
            ("reads_later", self.links.read_budget().delayed()),
            ("replayed", counts.replayed),
            ("resumed", counts.resumed),
            ("resumes_expired", counts.resumes_expired),
            ("ring_warnings", logs.ring_warnings),
            ("rings_gave_up_budget", logs.evictions.budget),
            ("rings_gave_up_expired", logs.evictions.expired),
            ("rings_gave_up_overrun", logs.evictions.overrun),
            ("skipped", logs.output.skipped),
            ("skips", logs.output.skips),
            ("stray_pongs", connections.stray_pongs),
            ("subscriptions_refused", counts.subscriptions_refused),
            ("topics_evicted", counts.topics_evicted),
            ("topics_refused", counts.topics_refused),
            ("turned_back", counts.turned_back),
            ("unknown_frames", connections.unknown_frames),
        ];
        counters.extend(self.dead_letters.counters());
        counters.extend(self.backbone.counters());
        counters.extend(self.records.counters());
        counters.sort_unstable();
        counters
    }

    /// Returns the memory use of every table.
    pub fn memory(&self) -> MemoryReport {
        let Self {
            links,
            logs,
            realms,
            ..
        } = self;
        let limits = &self.config.limits;
        let subscriptions = limits.links.saturating_mul(limits.subscriptions_per_link);
        let mut report = MemoryReport::default();

        let bytes = links.memory() + logs.batch_memory();
        let capacity = limits.links + self.mesh.dialler.iter().len();
        report.add("links", links.connections.len(), capacity, bytes);
        let bytes = logs.cursor_memory() + self.pending.memory();
        report.add("subscriptions", logs.cursors(), subscriptions, bytes);
        let bytes = logs.memory() + self.backpressure.memory() + self.rotation.memory();
        report.add("topics", logs.len(), limits.topics, bytes);
        report.add("ring_bytes", logs.bytes(), limits.ring_bytes, logs.bytes());
        let bytes = links.anycast_bytes();
        report.add("ones_bytes", bytes, limits.ones_bytes(), bytes);
        links.read_budget().report_memory(&mut report);
        self.duplicates.report_memory(&mut report);
        let keys = &self.verifier;
        report.add("publishers", keys.len(), keys.capacity(), keys.memory());
        let bytes = realms.memory();
        report.add("realms", realms.len(), limits.subscribed_realms, bytes);
        let (capacity, bytes) = (
            subscriptions.saturating_add(limits.topics),
            realms.interest_memory() + self.fallback.memory(),
        );
        report.add("interests", realms.interests(), capacity, bytes);
        let timers = links.timers() + realms.timers() + logs.cursors() + self.backpressure.timers();
        report.add("timers", timers, usize::MAX, timers * 48);
        self.dead_letters.report_memory(&mut report);
        self.backbone.report_memory(&mut report);
        self.mesh.report_memory(limits, capacity, &mut report);
        self.records.report_memory(&mut report);
        report
    }
}
