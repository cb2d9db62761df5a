//! Connects the jobs that a client sends to its links, its keys, its line and its warnings.
//! `publishing/jobs.rs` has the rules for each job.
//!
//! The common paths reach this file only through [`JobSending`], which
//! [`Publish::one`](crate::Publish::one) alone names. Firmware that sends no job links none of it.

use alloc::vec::Vec;

use super::Client;
use super::waits::{ROOM, patience};
use crate::client::line::{LineEvent, Load};
use crate::code::{CloseReason, DiagnosticCode, PublishRefusal};
use crate::wire::capability;
use crate::{Duration, Instant, LinkId, Outcome, Publish, Refusal, Ticket};

/// How long a station may be silent about a job while it looks for a worker and awaits its answer.
const USUAL_SILENCE: Duration = Duration::from_secs(5);
/// The time that a station needs to refuse a job for busy workers, with a margin for the link.
const HELD: Duration = Duration::from_secs(3);
/// The least interval between two warnings that all workers are busy.
const WARN_EVERY: Duration = Duration::from_secs(60);
/// The bytes that a job in a worker's line counts as, at least.
const PLACE_BYTES: usize = 1024;

/// The entries to this file.
#[derive(Debug)]
pub(crate) struct JobSending {
    pub(super) publish: fn(&mut Client, &Publish, bool) -> Result<Ticket, Refusal>,
    pub(super) handle_answer: fn(&mut Client, LinkId, Ticket, Outcome) -> bool,
    pub(super) handle_goodbye: fn(&mut Client, LinkId, CloseReason),
    pub(super) handle_timeout: fn(&mut Client) -> Option<()>,
    pub(super) kept_limit: fn(&Client) -> Load,
    pub(super) wait_for_room: fn(&mut Client, &Publish, Instant, Refusal) -> Result<(), Refusal>,
}

impl JobSending {
    pub(crate) const ALL: &Self = &Self {
        publish: Client::publish_job,
        handle_answer: Client::handle_job_answer,
        handle_goodbye: Client::take_jobs_back,
        handle_timeout: Client::handle_job_timeout,
        kept_limit: Client::kept_jobs_limit,
        wait_for_room: Client::wait_for_workers,
    };
}

impl Client {
    fn publish_job(&mut self, request: &Publish, waits: bool) -> Result<Ticket, Refusal> {
        self.job_sending = Some(JobSending::ALL);
        // A station without the capability answers at once, so its jobs need no window.
        let is_pushed = self.has_link() && self.links_holding_jobs().is_empty();
        let window = self.config.limits.publish_window;
        if !is_pushed && !self.publishing.has_room_for_job(request, window) {
            self.publishing.check(self.now, request)?;
            return Err(Refusal::WouldBlock);
        }
        let is_first = self.publishing.len() == 0;
        let ticket = self.sign_and_send(self.now, request, waits)?;
        let mut request = request.clone();
        // If the node leaves the group, the job must not be signed again without a seal.
        request.group = self.groups.group_of(&request);
        self.with_publishing(|publishing, cx| publishing.add_job(cx, ticket, request));
        if is_first && !is_pushed && self.has_link() {
            self.excuse_silence();
        }
        Ok(ticket)
    }

    fn links_holding_jobs(&self) -> Vec<LinkId> {
        let all = &self.links.connections;
        let live = all
            .iter()
            .filter_map(|(link, it)| it.is_live().then_some(link));
        Vec::from_iter(live.filter(|link| all.supports(*link, capability::JOBS)))
    }

    /// Postpones the warning that a station is slow to answer, unless other facts wait too.
    fn excuse_silence(&mut self) {
        if self.publishing.has_only_jobs() {
            self.line.quiet_until = self.now.mono.saturating_add(USUAL_SILENCE);
        }
    }

    /// Returns false if the publication is no job.
    fn handle_job_answer(&mut self, link: LinkId, ticket: Ticket, outcome: Outcome) -> bool {
        let Some(request) = self.publishing.job(ticket) else {
            return false;
        };
        let outcome = match outcome {
            Outcome::Refused(PublishRefusal::Unconfirmed) => Outcome::Unknown,
            _ => outcome,
        };
        let is_busy = outcome == Outcome::Refused(PublishRefusal::QueueFull);
        let is_own = is_busy && self.upstream.has_worker(Some(request));
        let from = (
            link,
            self.links.connections.supports(link, capability::JOBS),
        );
        let retry = self.with_publishing(|it, cx| it.handle_job_answer(cx, from, ticket, outcome));
        if matches!(outcome, Outcome::Routed { .. }) {
            // The window opens in halves, but `finish` must see each step.
            self.line.advanced_at = self.now.mono;
            self.excuse_silence();
        }
        match retry {
            Some(retry) if is_busy => self.warn_of_busy_workers(is_own && retry.is_awaited),
            Some(retry) if retry.is_repeated => self.report_delay(retry.reason, false),
            _ => {}
        }
        true
    }

    fn warn_of_busy_workers(&mut self, waits_for_itself: bool) {
        self.excuse_silence();
        if self.now.mono < self.line.warns_of_workers_at {
            return;
        }
        self.line.warns_of_workers_at = self.now.mono.saturating_add(WARN_EVERY);
        let reason = PublishRefusal::QueueFull.text();
        self.report(DiagnosticCode::PublicationDelayed, None, reason);
        if self.run_line.is_some() {
            let cause = Refusal::WorkersBusy { waits_for_itself };
            self.announce(LineEvent::Stalled(cause, patience(self)));
        }
    }

    /// A station that drains settles its offers before its goodbye, so the other jobs have not run.
    fn take_jobs_back(&mut self, link: LinkId, reason: CloseReason) {
        if reason == CloseReason::Draining && self.links_holding_jobs().contains(&link) {
            let unanswered =
                self.with_publishing(|it, cx| cx.links.recall(link, 0, &|of| it.job(of).is_some()));
            for ticket in unanswered {
                self.handle_job_answer(link, ticket, Outcome::Refused(PublishRefusal::Draining));
            }
        }
    }

    /// Returns `None` if the timer of `Publishing` is still due.
    fn handle_job_timeout(&mut self) -> Option<()> {
        let now = self.now;
        let (ticket, old) = self.publishing.due_job(now)?;
        if let Some(request) = old {
            let (publishing, groups, mut cx) = self.sending_parts();
            let key = groups.sealing_key(now, &request, true);
            let signed = key.map(|key| publishing.sign_job_again(&mut cx, ticket, key));
            self.ask_for_keys(now, signed.err());
        }
        let holding = self.links_holding_jobs();
        let closes_soon =
            (self.finish_ends_at()).is_some_and(|it| it < now.mono.saturating_add(HELD));
        self.with_publishing(|it, cx| it.handle_job_timeout(cx, ticket, &holding, closes_soon))
    }

    /// How many jobs the line keeps without a waiting caller. A worker may be feeding its own pool,
    /// which would stand still if it had to wait, so only memory limits it.
    fn kept_jobs_limit(&self) -> Load {
        let (tickets, bytes) = (self.config.limits.tickets, self.config.limits.held_bytes);
        let calls = match self.upstream.has_worker(None) {
            true => tickets.max(bytes / PLACE_BYTES),
            false => tickets,
        };
        Load { calls, bytes }
    }

    /// Sets the timer of a job that has lacked room `since` that time, or returns its error.
    fn wait_for_workers(
        &mut self,
        request: &Publish,
        since: Instant,
        refusal: Refusal,
    ) -> Result<(), Refusal> {
        let since = since.max(self.publishing.job_taken_at(request).unwrap_or(since));
        let limit = self.resends_for().unwrap_or_default().max(ROOM);
        if self.now.mono < since.saturating_add(limit) {
            self.line.check_by(since.saturating_add(limit));
            self.warn_if_stalled(since, Refusal::NoStation, limit);
            return Ok(());
        }
        let waits_for_itself = false;
        Err(match self.last_refusal() {
            Some(PublishRefusal::QueueFull) => Refusal::WorkersBusy { waits_for_itself },
            _ => refusal,
        })
    }
}
