//! Keeps a job (an anycast that is no call) at its sender until a worker's program has it.
//!
//! A station with the capability `jobs` holds a job only briefly, and then refuses it. Nobody has
//! taken a refused job, so a resending client sends it again, to each station in turn. That lasts
//! until no job of the topic has been taken for `resend_for`. The client then waits for the last
//! answer, so that the outcome is a refusal. A job that may have arrived is never sent again.
//!
//! Jobs can wait for minutes, so they get only a part of the publish window. This is an
//! [optional](crate::base::optional) part, and it uses each job's deadline as its timer.

use alloc::boxed::Box;
use alloc::string::String;

use super::pauses::Pauses;
use super::reassign::offer;
use super::signing::{draft, object_len};
use super::unsettled::Audience;
use super::{Interest, Publishing, SendContext};
use crate::api::action::Outcome;
use crate::api::request::Publish;
use crate::base::optional::Part;
use crate::base::time::{Duration, Instant, Now, WallMs};
use crate::client::batch::{SealingKey, sign_draft};
use crate::client::types::ANSWER_TIMEOUT;
use crate::code::PublishRefusal::{self, Draining, NoWorker, QueueFull};
use crate::collections::btree::BTreeMap;
use crate::collections::sort;
use crate::journal::record;
use crate::rules::resend::RETRY_AFTER;
use crate::rules::sequences::SequenceNumber;
use crate::wire::DEFAULT_TTL_MS;
use crate::{LinkId, RealmId, Ticket};

/// The most unsettled jobs of one topic. A full window opens again when half of it is free, so
/// that the next jobs share a signature.
const WINDOW: usize = 32;
/// How long the client waits for a topic's worker to return, while its station answers.
const WORKER_RETURNS: Duration = Duration::from_secs(10);
/// How long a job waits for its answer after resending has ended. A station may hold it for 2 s,
/// and then wait for a peer or a worker.
const LAST_ANSWER: Duration = Duration::from_secs(10);

/// What the common paths need from this part.
pub(super) trait OpenJobs: Part<State = Jobs> {
    /// Forgets a publication that has settled, if it is a job.
    fn remove(&mut self, ticket: Ticket);
}

#[derive(Debug, Default)]
pub(super) struct Jobs {
    open: BTreeMap<Ticket, Job>,
    /// At `ClientLimits::tickets` entries, the topics without an open job are forgotten.
    topics: BTreeMap<TopicKey, Topic>,
    /// When a worker has last taken a job of any topic.
    taken_at: Instant,
}

type TopicKey = (RealmId, String);

#[derive(Debug)]
struct Job {
    request: Publish,
    topic: TopicKey,
    seq: u64,
    signed_at: WallMs,
    made_at: Instant,
    sent_at: Instant,
    /// When an explicit time to live ends.
    expires_at: Option<Instant>,
    refused_by: Option<LinkId>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Topic {
    open: usize,
    is_full: bool,
    taken_at: Instant,
    answered_at: Instant,
    /// What is left of `WORKER_RETURNS` since the last sign of a worker.
    grace: Duration,
}

impl OpenJobs for Jobs {
    fn remove(&mut self, ticket: Ticket) {
        let job = self.open.remove(&ticket);
        if let Some(topic) = job.and_then(|job| self.topics.get_mut(&job.topic)) {
            topic.open -= 1;
            topic.is_full &= topic.open > WINDOW / 2;
        }
    }
}

impl Jobs {
    fn topic(&self, request: &Publish) -> Topic {
        let known = self.topics.get(&(request.realm, request.topic.clone()));
        known.copied().unwrap_or_default()
    }
}

impl Topic {
    /// Notes what an answer says about the workers. Returns its refusal if that is transient.
    fn handle_answer(&mut self, now: Instant, outcome: Outcome) -> Option<PublishRefusal> {
        let silence = now.saturating_since(core::mem::replace(&mut self.answered_at, now));
        match outcome {
            Outcome::Routed { .. } => (self.taken_at, self.grace) = (now, WORKER_RETURNS),
            Outcome::Unknown | Outcome::Refused(QueueFull | PublishRefusal::WorkerRefused) => {
                self.grace = WORKER_RETURNS;
            }
            // A longer silence was an outage, or the client had no job to send.
            Outcome::NoSubscriber => {
                self.grace = self.grace.saturating_sub(silence.min(2 * RETRY_AFTER));
            }
            _ => {}
        }
        match outcome {
            Outcome::Refused(reason @ (Draining | QueueFull)) => Some(reason),
            Outcome::NoSubscriber if !self.grace.is_zero() => Some(NoWorker),
            _ => None,
        }
    }
}

/// A refusal after which a job is sent again.
#[derive(Clone, Copy, Debug)]
pub(in crate::client) struct Retry {
    pub(in crate::client) reason: PublishRefusal,
    /// Whether the job had been refused before.
    pub(in crate::client) is_repeated: bool,
    /// Whether a caller may be blocked until the job's outcome.
    pub(in crate::client) is_awaited: bool,
}

impl Publishing {
    /// Whether a job fits its topic's window. All jobs together get half of the publish `window`.
    /// The first job of a topic may use another quarter, so that other topics cannot starve it.
    pub(in crate::client) fn has_room_for_job(&self, request: &Publish, window: usize) -> bool {
        self.jobs.state().is_none_or(|jobs| {
            let topic = jobs.topic(request);
            let reserved = window / if topic.open == 0 { 4 } else { 2 };
            !topic.is_full && jobs.open.len() < window - reserved
        })
    }

    /// Follows a job that has just got its ticket. `request` names the group that has sealed it.
    pub(in crate::client) fn add_job(
        &mut self,
        cx: &SendContext<'_>,
        ticket: Ticket,
        request: Publish,
    ) {
        let (now, key) = (cx.now, (request.realm, request.topic.clone()));
        let next = self.sequences.next(now.wall, key.0, &key.1, true);
        let jobs = self.jobs.start(|| Box::new(Jobs::default()));
        if jobs.topics.len() >= cx.config.limits.tickets {
            jobs.topics.retain(|_, topic| topic.open > 0);
        }
        let topic = jobs.topics.entry(key.clone()).or_default();
        topic.open += 1;
        topic.is_full |= topic.open >= WINDOW;
        let ttl_ms = request.ttl_left_ms(now).ok().flatten();
        let job = Job {
            request,
            topic: key,
            seq: next.seq - 1,
            signed_at: now.wall,
            made_at: now.mono,
            sent_at: now.mono,
            expires_at: ttl_ms.map(|it| now.mono.saturating_add_millis(it.into())),
            refused_by: None,
        };
        jobs.open.insert(ticket, job);
    }

    /// The request of an unsettled job.
    pub(in crate::client) fn job(&self, ticket: Ticket) -> Option<&Publish> {
        Some(&self.jobs.state()?.open.get(&ticket)?.request)
    }

    pub(in crate::client) fn has_only_jobs(&self) -> bool {
        (self.jobs.state()).is_some_and(|jobs| jobs.open.len() == self.len())
    }

    /// When a worker has last taken a job that was in the way of this one.
    pub(in crate::client) fn job_taken_at(&self, request: &Publish) -> Option<Instant> {
        let jobs = self.jobs.state()?;
        let own = Some(jobs.topic(request)).filter(|topic| topic.open > 0);
        Some(own.map_or(jobs.taken_at, |topic| topic.taken_at))
    }

    /// Settles a job, or schedules its retry. `holds_jobs` says that the link has the capability.
    pub(in crate::client) fn handle_job_answer(
        &mut self,
        cx: &mut SendContext<'_>,
        (link, holds_jobs): (LinkId, bool),
        ticket: Ticket,
        outcome: Outcome,
    ) -> Option<Retry> {
        let (now, until) = (cx.now.mono, self.resend_job_until(cx, ticket));
        let (jobs, unsettled) = (self.jobs.state_mut()?, self.unsettled.get_mut(ticket)?);
        let job = jobs.open.get_mut(&ticket)?;
        let topic = jobs.topics.get_mut(&job.topic)?;
        let transient = topic.handle_answer(now, outcome);
        jobs.taken_at = jobs.taken_at.max(topic.taken_at);
        let may_resend = holds_jobs && until.is_some_and(|until| now < until);
        let Some(reason) = transient.filter(|_| may_resend) else {
            // Only a job's last answer counts.
            unsettled.outcome = Outcome::Unknown;
            self.handle_answer(cx, link, ticket, outcome);
            return None;
        };
        unsettled.take_back(reason);
        let retry = Retry {
            reason,
            is_repeated: job.refused_by.replace(link).is_some(),
            is_awaited: unsettled.audience == Audience::Driver(Interest::Send),
        };
        // A station that has held the job gets it back at once, so that no worker idles.
        let retry_at = job.sent_at.saturating_add(RETRY_AFTER).max(now);
        self.set_deadline(ticket, retry_at);
        self.reassign(cx);
        Some(retry)
    }

    /// Restarts the time for resending if a job of the topic has been taken, and returns its end.
    fn resend_job_until(&mut self, cx: &SendContext<'_>, ticket: Ticket) -> Option<Instant> {
        let jobs = self.jobs.state()?;
        let job = jobs.open.get(&ticket)?;
        let resend = self.unsettled.get_mut(ticket)?.resend.as_mut()?;
        let taken_at = jobs.topics.get(&job.topic)?.taken_at;
        let restarted = taken_at
            .max(job.made_at)
            .saturating_add(cx.config.resend_for?);
        let restarted = job.expires_at.map_or(restarted, |at| at.min(restarted));
        resend.until = resend.until.max(restarted);
        Some(resend.until)
    }

    /// The job whose deadline has passed, if that is the first one. It comes with its request if
    /// it is on no link, and half of its default time to live is over.
    pub(in crate::client) fn due_job(&self, now: Now) -> Option<(Ticket, Option<Publish>)> {
        let (_, ticket) = self.timers.first().filter(|(at, _)| *at <= now.mono)?;
        let job = self.jobs.state()?.open.get(&ticket)?;
        let is_old = job.expires_at.is_none()
            && now.wall.since(job.signed_at) >= i64::from(DEFAULT_TTL_MS / 2)
            && self.unsettled.get(ticket)?.is_stranded();
        Some((ticket, is_old.then(|| job.request.clone())))
    }

    /// Gives a job that no station has the present date and key. If the signer fails, it keeps the old ones.
    pub(in crate::client) fn sign_job_again(
        &mut self,
        cx: &mut SendContext<'_>,
        ticket: Ticket,
        key: Option<SealingKey<'_>>,
    ) -> Option<()> {
        let job = self.jobs.state_mut()?.open.get_mut(&ticket)?;
        let outgoing = &mut self.unsettled.get_mut(ticket)?.outgoing;
        let (epoch, seq) = (outgoing.epoch, job.seq);
        let number = SequenceNumber { epoch, seq };
        let draft = draft(self.node, cx.now.wall, &job.request, number, None);
        let seal = key.map(|key| cx.seal(key));
        let len = object_len(&draft, seal.is_some(), cx.config);
        let object = sign_draft(&draft, seal.as_ref(), &*cx.config.signer.0, len).ok()?;
        (outgoing.object, outgoing.single_len, job.signed_at) = (Some(object), len, cx.now.wall);
        record!(cx, {
            let fact = Fact::requested(cx.now, &job.request, self.node, number);
            Entry::Published(Some(ticket), fact)
        });
        Some(())
    }

    /// Resends a due job, or extends its wait for one of the `holding` links, which have the
    /// capability. Returns `None` if the rules for every publication apply.
    ///
    /// A client that `closes_soon` sends nothing to busy workers, because their station would hold
    /// the job beyond the end, and its outcome would be unknown.
    pub(in crate::client) fn handle_job_timeout(
        &mut self,
        cx: &mut SendContext<'_>,
        ticket: Ticket,
        holding: &[LinkId],
        closes_soon: bool,
    ) -> Option<()> {
        self.sign_batch(cx);
        let (now, until) = (cx.now.mono, self.resend_job_until(cx, ticket));
        let job = self.jobs.state_mut()?.open.get_mut(&ticket)?;
        let unsettled = self.unsettled.get_mut(ticket)?;
        let (end, step) = if unsettled.awaiting().any(|link| holding.contains(&link)) {
            let end = until.unwrap_or(job.sent_at).saturating_add(LAST_ANSWER);
            (Some(end).filter(|end| now < *end)?, ANSWER_TIMEOUT)
        } else {
            let end = until.filter(|end| now < *end && unsettled.is_taken_back())?;
            cx.links.by_load(&mut self.loads);
            let is_passed = |link| Some(link) <= job.refused_by;
            sort::by_key(&mut self.loads, |it| {
                (it.is_overdue, is_passed(it.link), it.link)
            });
            let is_sent = !(closes_soon && unsettled.refusal() == Some(QueueFull))
                && self.loads.iter_mut().any(|load| {
                    // The job has kept its place in the publish window.
                    load.unanswered = 0;
                    offer(cx, (ticket, unsettled), load, &Pauses::default())
                });
            job.sent_at = now;
            (end, if is_sent { ANSWER_TIMEOUT } else { RETRY_AFTER })
        };
        self.set_deadline(ticket, end.min(now.saturating_add(step)));
        Some(())
    }

    fn set_deadline(&mut self, ticket: Ticket, at: Instant) {
        if let Some(unsettled) = self.unsettled.get_mut(ticket) {
            self.timers.cancel(unsettled.deadline, ticket);
            unsettled.deadline = at;
            self.timers.insert(at, ticket);
        }
    }
}
