//! Collects the status and the memory report of a station from its parts.
//!
//! A driver calls these methods for monitoring, and they change nothing. The byte counts are
//! estimates.

use alloc::vec::Vec;

use super::Station;
use crate::api::limits::MemoryReport;
use crate::station::status::{StationLink, StationStatus};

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
                open_calls: self.open_calls.count(self.now.mono, link),
                not_admitted: connection.state.is_shut_out
                    && connection.state.subscriptions.is_empty(),
            });
        StationStatus {
            id: self.id,
            accepting: !self.draining && self.logs.are_available(),
            links: links.collect(),
            peers: self.mesh.status(self.records.rules_digest()),
            realms: self.realms.len(),
            interests: self.realms.interests(),
            topics: self.logs.rings.len(),
            subscriptions: self.subscriptions.len(),
            kept: self.logs.kept_realms(),
            warnings: self.logs.rings.warnings().cloned().collect(),
            faults: self.faults.clone(),
            counters: self.counters(),
        }
    }

    fn counters(&self) -> Vec<(&'static str, u64)> {
        let (counts, links, rings) = (self.counts, self.links.counts(), self.logs.rings.counts());
        let connections = self.links.connections.counts();
        let mut counters = alloc::vec![
            ("admitted", counts.admitted),
            ("batch_signed", counts.batch_signed),
            ("clock_jumps", connections.clock_jumps),
            (
                "dead_letters",
                counts.anycasts_unrouted + links.anycasts_dropped + self.flow.requests.dropped()
            ),
            ("dedup_full", counts.dedup_full),
            ("events", counts.output.events + links.anycasts_sent),
            ("flushes", links.flushes),
            ("jobs_returned", counts.jobs_returned),
            ("jobs_unconfirmed", counts.jobs_unconfirmed),
            ("key_mismatches", connections.key_mismatches),
            ("lingers_cut", self.realms.lingers_cut()),
            ("links_failed", connections.links_failed),
            ("links_refused", counts.links_refused),
            ("peer_claims_dropped", counts.peer_claims_dropped),
            ("peer_events_received", counts.peer_events_received),
            ("peer_events_sent", counts.peer_events_sent),
            ("peer_holes", counts.output.holes),
            ("publications_refused", counts.publications_refused),
            ("readers_cut_off", rings.readers_cut_off),
            ("reads_later", self.links.read_budget().delayed()),
            ("replayed", counts.replayed),
            ("resumed", counts.resumed),
            ("resumes_expired", counts.resumes_expired),
            ("ring_warnings", rings.ring_warnings),
            ("rings_gave_up_budget", rings.evictions.budget),
            ("rings_gave_up_expired", rings.evictions.expired),
            ("rings_gave_up_overrun", rings.evictions.overrun),
            ("skipped", counts.output.skipped),
            ("skips", counts.output.skips),
            ("stray_pongs", connections.stray_pongs),
            ("subscriptions_refused", counts.subscriptions_refused),
            ("topics_evicted", counts.topics_evicted),
            ("topics_refused", counts.topics_refused),
            ("turned_back", counts.turned_back),
            ("unknown_frames", connections.unknown_frames),
        ];
        counters.extend(self.dead_letters.counters());
        counters.extend(self.logs.counters());
        counters.extend(self.records.counters());
        counters.sort_unstable();
        counters
    }

    /// Returns the memory use of every table.
    pub fn memory(&self) -> MemoryReport {
        let (links, rings, realms) = (&self.links, &self.logs.rings, &self.realms);
        let limits = &self.config.limits;
        let subscriptions = limits.links.saturating_mul(limits.subscriptions_per_link);
        let mut report = MemoryReport::default();

        let bytes = links.memory() + rings.frame_memory() + self.open_calls.memory();
        let capacity = limits.links + links.reserved.len() + self.mesh.dialler.iter().len();
        report.add("links", links.connections.len(), capacity, bytes);
        let bytes = self.subscriptions.memory()
            + rings.reader_memory()
            + self.pending.memory()
            + self.crowds.memory();
        report.add(
            "subscriptions",
            self.subscriptions.len(),
            subscriptions,
            bytes,
        );
        let bytes = rings.memory() + self.flow.memory() + self.rotation.memory();
        report.add("topics", rings.len(), limits.topics, bytes);
        report.add(
            "ring_bytes",
            rings.bytes(),
            limits.ring_bytes,
            rings.bytes(),
        );
        let bytes = links.anycast_bytes();
        report.add("ones_bytes", bytes, limits.ones_bytes(), bytes);
        links.read_budget().report_memory(&mut report);
        self.flow.parked.report_memory(&mut report);
        self.flow.requests.report_memory(&mut report);
        self.jobs.report_memory(&mut report);
        self.duplicates.report_memory(&mut report);
        let keys = &self.verifier;
        report.add("publishers", keys.len(), keys.capacity(), keys.memory());
        let bytes = realms.memory();
        report.add("realms", realms.len(), limits.subscribed_realms, bytes);
        let (capacity, bytes) = (
            subscriptions.saturating_add(limits.topics),
            realms.interest_memory() + self.fallback.memory() + self.flow.fences.memory(),
        );
        report.add("interests", realms.interests(), capacity, bytes);
        let timers = links.timers()
            + realms.timers()
            + self.subscriptions.len()
            + self.flow.timers()
            + self.jobs.timers();
        report.add("timers", timers, usize::MAX, timers * 48);
        self.dead_letters.report_memory(&mut report);
        self.logs.report_memory(self.relay.memory(), &mut report);
        self.mesh.report_memory(limits, capacity, &mut report);
        self.records.report_memory(&mut report);
        self.presence
            .report_memory(self.records.capacity(), &mut report);
        report
    }
}
