//! The read-only methods of `Client`, with which an application monitors its links, subscriptions,
//! encryption groups, counters and memory use.

use super::Client;
use crate::api::limits::MemoryReport;
use crate::client::{ClientStatus, GroupStatus, SubscriptionStatus};
use crate::code::{DiagnosticCode, PublishRefusal};
use crate::{Duration, GroupId, LinkId, NodeId, SubscriptionId};

impl Client {
    /// The client's identity.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// How long the client resends a publication at most. `None` if
    /// [`ClientConfig::resend_for`](crate::ClientConfig::resend_for) is zero.
    pub fn resends_for(&self) -> Option<Duration> {
        self.config.resend_for
    }

    /// The proven identity of a link's station. `None` during the handshake.
    pub fn peer_of(&self, link: LinkId) -> Option<NodeId> {
        Some(self.links.connections.get(link)?.peer()?.id)
    }

    /// The number and the bytes of the publications that wait for [`crate::Answer::Verified`]. One
    /// answer can release a whole batch.
    pub fn unverified(&self) -> (usize, usize) {
        self.checks.backlog()
    }

    /// How often a diagnostic has occurred since the client was created.
    pub fn reported(&self, code: DiagnosticCode) -> u64 {
        self.reports.total(code)
    }

    /// Why publications wait: the last transient refusal of the oldest one that the client resends
    /// after a refusal. [`PublishRefusal::explain`] has the next step.
    pub fn last_refusal(&self) -> Option<PublishRefusal> {
        self.publishing.refusal(None)
    }

    /// A snapshot of the links and counters.
    pub fn status(&self) -> ClientStatus {
        let counts = self.links.connections.counts();
        let answers_lost = self.calls.answers_lost + self.unanswered_replies();
        ClientStatus {
            id: self.id,
            links: self.links.status().collect(),
            subscriptions: self.subscriptions.len(),
            unsettled: self.publishing.len(),
            last_refusal: self.last_refusal(),
            lanes: self.subscriptions.lanes(),
            dedup_fill: self.duplicates.fill(),
            faults: self.reports.faults.clone(),
            sources: self.admission.status(self.now),
            refused_in_clear: self.groups.unsealed.list(),
            counters: alloc::vec![
                (
                    "announcements_dropped",
                    self.publishing.announcements_dropped
                ),
                ("call_answers_lost", answers_lost),
                ("clear_refused", self.reports.unsealed),
                ("clock_jumps", counts.clock_jumps),
                ("dials_failed", self.links.dialler.dials_failed()),
                ("dropped", self.reported(DiagnosticCode::FactsDropped)),
                ("links_failed", counts.links_failed),
                ("signatures_failed", self.publishing.signatures_failed),
                ("stray_pongs", counts.stray_pongs),
                ("unasked_frames", self.reports.unasked_frames),
                ("unknown_frames", counts.unknown_frames),
                ("unopened", self.reported(DiagnosticCode::EventUnopened)),
            ],
        }
    }

    /// A snapshot of a subscription. `None` after its stream has yielded `Ended`.
    pub fn subscription(&self, id: SubscriptionId) -> Option<SubscriptionStatus> {
        let continuity = self.upstream.continuity(id);
        let local = self.subscriptions.get(id)?.status();
        let has_job = self.workers.get().is_some_and(|it| it.has_ready_job(id));
        Some(SubscriptionStatus {
            carriers: self.upstream.carriers(id),
            queued: local.queued + usize::from(has_job),
            interrupted_since: continuity.and_then(|c| c.interrupted_since()),
            outstanding: self.upstream.outstanding(id),
            replaying: self.upstream.is_replaying(id),
            source_refused: self.admission.policies.refused_for(id),
            waiting: local.waiting + self.admission.deferred.load_of(id).items,
            ..local
        })
    }

    /// A snapshot of a group. `None` after the client has left it.
    pub fn group(&self, group: GroupId) -> Option<GroupStatus> {
        self.groups.status(group)
    }

    /// The size of each table.
    pub fn memory(&self) -> MemoryReport {
        let (limits, mut report) = (&self.config.limits, MemoryReport::default());
        let links = self.links.connections.len();
        report.add("links", links, limits.links, self.links.memory());
        self.subscriptions
            .report_memory(&mut report, self.upstream.memory());
        self.duplicates.report_memory(&mut report);
        self.checks.report_key_memory(&mut report);
        self.admission.report_memory(&mut report, limits);
        self.checks.report_pending_memory(&mut report, limits);
        self.publishing.report_memory(&mut report, limits);
        self.groups.report_memory(&mut report, limits);
        self.records.report_memory(&mut report);
        self.calls.report_memory(&mut report, self.services.state());
        if let views @ [_, ..] = self.views.open.items() {
            let bytes = views.iter().map(|view| view.memory()).sum();
            report.add("views", views.len(), limits.subscriptions, bytes);
        }
        if let views @ [_, ..] = self.presence.items() {
            let bytes = views.iter().map(|view| view.memory()).sum();
            report.add("presence", views.len(), limits.subscriptions, bytes);
        }
        report
    }
}
