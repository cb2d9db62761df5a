//! Outgoing publications, from numbering and signing until their outcome is known.
//!
//! A publication that does not fit is refused before it uses a sequence number.

mod publisher;

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use self::publisher::Publisher;
use super::config::ClientConfig;
use super::types::{Actions, LinkLoad, PublishSink, Signed};
use crate::action::{Action, Outcome};
use crate::code::{OutcomeCode, PublishRefusal};
use crate::collections::arena::Arena;
use crate::crypto::{Seal, SealError, Subkey};
use crate::deadlines::Deadlines;
use crate::error::{Misuse, Refusal};
use crate::limits::{ClientLimits, MemoryReport};
use crate::request::Publish;
use crate::rng::Entropy;
use crate::sequences::{SequenceNumber, Sequences};
use crate::time::{Duration, Instant, Now};
use crate::wire::{Body, Draft, Published, Route};
use crate::{LinkId, NodeId, PublisherId, Ticket};

/// How long a publication waits for the stations' answers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a backlog waits after the station has answered its oldest publication. A station can
/// defer a link for 4 s, and must then also work through the windows of the other deferred links.
const BACKLOG_ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest total wait in a backlog.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(60);

/// Everything that the outbox borrows for one call.
pub(super) struct SendContext<'a> {
    pub(super) now: Now,
    pub(super) config: &'a ClientConfig,
    pub(super) entropy: &'a mut Entropy,
    pub(super) links: &'a mut dyn PublishSink,
    pub(super) actions: &'a mut Actions,
}

/// The id of a group key and this node's subkey for it.
type SealingKey<'a> = ([u8; 8], &'a Subkey);

#[derive(Debug)]
struct Unsettled {
    signed: Signed,
    publisher: Option<PublisherId>,
    /// The application has no ticket for an announcement, so its outcome is not reported.
    is_announcement: bool,
    /// The links that owe an answer.
    awaiting: Vec<LinkId>,
    /// All links that were given the publication. No link gets it twice.
    tried: Vec<LinkId>,
    /// The number of lost links that have not been replaced.
    links_needed: usize,
    /// The number of transports that have accepted all its bytes.
    written: u8,
    /// The most informative answer so far.
    outcome: Outcome,
    created: Instant,
    deadline: Instant,
}

impl Unsettled {
    fn send(&mut self, cx: &mut SendContext<'_>, ticket: Ticket, link: LinkId) {
        self.awaiting.push(link);
        self.tried.push(link);
        cx.links
            .send(cx.now.mono, link, ticket, self.signed.clone(), cx.actions);
    }

    /// Replaces one lost link. Returns false if no other link has room.
    fn reassign(&mut self, cx: &mut SendContext<'_>, ticket: Ticket) -> bool {
        let Some(load) = cx.links.by_load().into_iter().find(|load| {
            load.unanswered < cx.config.limits.publish_window
                && self.signed.object.len() <= load.max_len
                && !self.tried.contains(&load.link)
        }) else {
            return false;
        };
        self.links_needed -= 1;
        self.send(cx, ticket, load.link);
        true
    }

    /// The deadline that the backlogs of its links allow.
    fn extended_deadline(&self, links: &dyn PublishSink) -> Option<Instant> {
        let advances = self
            .awaiting
            .iter()
            .filter_map(|link| links.backlog_advanced_at(*link));
        let deadline = advances.max()?.saturating_add(BACKLOG_ANSWER_TIMEOUT);
        Some(deadline.min(self.created.saturating_add(BACKLOG_TIMEOUT)))
    }

    /// After a lost link, a publication that no station has accepted waits for another link.
    fn is_answered(&self) -> bool {
        let accepted = matches!(self.outcome, Outcome::Routed { .. } | Outcome::NoSubscriber);
        self.awaiting.is_empty() && (accepted || self.links_needed == 0)
    }
}

/// Orders the answers of several stations. The greatest becomes the outcome.
fn rank(outcome: &Outcome) -> (u8, u64) {
    match *outcome {
        Outcome::Routed { subscribers } => (4, subscribers),
        // These refusals mean that there is a subscriber, so `NoSubscriber` would be untrue.
        Outcome::Refused(PublishRefusal::TopicsFull | PublishRefusal::QueueFull) => (3, 0),
        Outcome::NoSubscriber => (2, 0),
        Outcome::Refused(_) => (1, 0),
        Outcome::Cancelled | Outcome::Unknown => (0, 0),
    }
}

#[derive(Debug)]
pub(super) struct Outbox {
    node: NodeId,
    unsettled: Arena<Ticket, Unsettled>,
    /// One entry for each lost link of a publication, oldest first.
    needs_link: VecDeque<Ticket>,
    publishers: Arena<PublisherId, Publisher>,
    timers: Deadlines<Ticket>,
    pub(super) sequences: Sequences,
    pub(super) announcements_dropped: u64,
}

impl Outbox {
    pub(super) fn new(node: NodeId, config: &ClientConfig) -> Self {
        let persisted = config.keep_epochs.then_some(config.last_epoch);
        Self {
            node,
            unsettled: Arena::default(),
            needs_link: VecDeque::new(),
            publishers: Arena::default(),
            timers: Deadlines::default(),
            sequences: Sequences::new(config.last_epoch, persisted, config.limits.counters),
            announcements_dropped: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.unsettled.len()
    }

    /// Checks everything about a request that depends on neither keys nor links.
    pub(super) fn check(&self, now: Now, request: &Publish) -> Result<(), Refusal> {
        request.check()?;
        if now.wall.as_millis() == 0 {
            return Err(Refusal::UnsetClock);
        }
        let has_ended = |id| self.publishers.get(id).is_none_or(|p| p.ended);
        match request.publisher.is_some_and(has_ended) {
            true => Err(Refusal::PublisherEnded),
            false => Ok(()),
        }
    }

    /// Numbers, signs and sends a request that has passed `check`.
    pub(super) fn publish(
        &mut self,
        cx: &mut SendContext<'_>,
        request: &Publish,
        key: Option<SealingKey<'_>>,
    ) -> Result<Ticket, Refusal> {
        let (links, limits) = (least_loaded(cx, request), &cx.config.limits);
        let busiest = links.iter().map(|load| load.unanswered).max();
        if busiest.ok_or(Refusal::NoStation)? >= limits.publish_window
            || self.len() >= limits.tickets
        {
            return Err(Refusal::WouldBlock);
        }
        let number = self
            .sequences
            .next(cx.now.wall, request.realm, &request.topic, request.one);
        number.check()?;
        if !self.sequences.is_kept(number) {
            return Err(Refusal::EpochNotKept {
                epoch: number.epoch,
            });
        }
        let signed = self.sign(cx, request, number, key, &links)?;
        if let Some(publisher) = request.publisher.and_then(|id| self.publishers.get_mut(id))
            && let Some(started) = publisher.add(request, cx.entropy)
        {
            self.announce(cx, &started, &links);
        }
        Ok(self.send(cx, signed, request.publisher, &links, false))
    }

    /// Signs a publication if it fits all `links`, and marks its number as used.
    fn sign(
        &mut self,
        cx: &mut SendContext<'_>,
        request: &Publish,
        number: SequenceNumber,
        key: Option<SealingKey<'_>>,
        links: &[LinkLoad],
    ) -> Result<Signed, Refusal> {
        let draft = Draft {
            realm: request.realm,
            topic: &request.topic,
            publisher: self.node,
            epoch: Some(number.epoch),
            seq: number.seq,
            published_at: cx.now.wall,
            ttl_ms: request.ttl_ms()?,
            one: request.one,
            body: Body::Payload(&request.payload),
        };
        let signer = &*cx.config.signer.0;
        let len = match key {
            Some(_) => draft.sealed_object_len(signer.profile()),
            None => draft.object_len(signer.profile()),
        };
        let limit = links.iter().map(|load| load.max_len).min().unwrap_or(0) as u32;
        if len > limit as usize {
            return Err(Refusal::TooLarge { limit });
        }
        let mut object = Vec::with_capacity(len);
        if let Some((key_id, subkey)) = key {
            let seal = Seal {
                key_id,
                subkey,
                entropy: cx.entropy.draw(),
            };
            let sealed = draft.sign_sealed(signer, &seal, &mut object);
            sealed.map_err(|error| match error {
                SealError::Signer => Refusal::Signer,
                SealError::TooLong => Refusal::TooLarge { limit },
            })?;
        } else {
            draft.sign(signer, &mut object).or(Err(Refusal::Signer))?;
        }
        self.sequences
            .commit(request.realm, &request.topic, request.one, number);
        Ok(Signed {
            object: object.into(),
            route: if request.one { Route::One } else { Route::All },
        })
    }

    fn send(
        &mut self,
        cx: &mut SendContext<'_>,
        signed: Signed,
        publisher: Option<PublisherId>,
        links: &[LinkLoad],
        is_announcement: bool,
    ) -> Ticket {
        let mut unsettled = Unsettled {
            signed,
            publisher,
            is_announcement,
            awaiting: Vec::with_capacity(links.len()),
            tried: Vec::with_capacity(links.len()),
            links_needed: 0,
            written: 0,
            outcome: Outcome::Unknown,
            created: cx.now.mono,
            deadline: cx.now.mono.saturating_add(ANSWER_TIMEOUT),
        };
        self.unsettled.insert_with(|ticket| {
            self.timers.insert(unsettled.deadline, ticket);
            for load in links {
                unsettled.send(cx, ticket, load.link);
            }
            unsettled
        })
    }

    /// Sends an announcement or counts it as dropped. Announcements may exceed the publish window.
    fn announce(&mut self, cx: &mut SendContext<'_>, request: &Publish, links: &[LinkLoad]) {
        let (limits, wall) = (&cx.config.limits, cx.now.wall);
        if self.len() < limits.tickets + limits.open_publishers
            && let Some(number) = self
                .sequences
                .next_kept(wall, request.realm, &request.topic)
            && let Ok(signed) = self.sign(cx, request, number, None, links)
        {
            self.send(cx, signed, None, links, true);
        } else {
            self.announcements_dropped += 1;
        }
    }

    /// Records that a transport has accepted a whole publication, and returns the progress report.
    pub(super) fn handle_written(&mut self, ticket: Ticket) -> Option<Action> {
        let unsettled = self.unsettled.get_mut(ticket)?;
        unsettled.written = unsettled.written.saturating_add(1);
        let links = unsettled.written;
        (!unsettled.is_announcement).then_some(Action::Progress { ticket, links })
    }

    pub(super) fn handle_answer(
        &mut self,
        cx: &mut SendContext<'_>,
        link: LinkId,
        ticket: Ticket,
        answer: &Published,
    ) {
        let subscribers = answer.subscribers;
        let outcome = match (answer.outcome, answer.reason) {
            (OutcomeCode::Routed, _) => Outcome::Routed { subscribers },
            (OutcomeCode::Refused, Some(reason)) => Outcome::Refused(reason),
            _ => Outcome::NoSubscriber,
        };
        if let Some(unsettled) = self.unsettled.get_mut(ticket) {
            unsettled.awaiting.retain(|other| *other != link);
            unsettled.outcome = core::cmp::max_by_key(outcome, unsettled.outcome, rank);
        }
        self.settle_if_answered(cx, ticket);
        self.reassign(cx);
    }

    /// Moves the unanswered publications of a lost link to other links.
    pub(super) fn handle_link_ended(
        &mut self,
        cx: &mut SendContext<'_>,
        link: LinkId,
        tickets: &[Ticket],
    ) {
        for ticket in tickets {
            if let Some(unsettled) = self.unsettled.get_mut(*ticket) {
                unsettled.awaiting.retain(|other| *other != link);
                // An anycast may have arrived, so it is never retried.
                if unsettled.signed.route == Route::All {
                    unsettled.links_needed += 1;
                    self.needs_link.push_back(*ticket);
                }
            }
        }
        self.reassign(cx);
        for ticket in tickets {
            self.settle_if_answered(cx, *ticket);
        }
    }

    /// Sends publications that have lost a link on any link that has room now.
    pub(super) fn reassign(&mut self, cx: &mut SendContext<'_>) {
        self.needs_link.retain(|ticket| {
            let unsettled = self.unsettled.get_mut(*ticket);
            unsettled.is_some_and(|unsettled| !unsettled.reassign(cx, *ticket))
        });
    }

    fn settle_if_answered(&mut self, cx: &mut SendContext<'_>, ticket: Ticket) {
        if self.unsettled.get(ticket).is_some_and(|u| u.is_answered()) {
            self.settle(cx, ticket);
        }
    }

    /// Reports the outcome that a publication has reached.
    fn settle(&mut self, cx: &mut SendContext<'_>, ticket: Ticket) {
        let Some(settled) = self.unsettled.remove(ticket) else {
            return;
        };
        self.timers.cancel(Some(settled.deadline), ticket);
        for link in settled.awaiting {
            cx.links.withdraw(link, ticket);
        }
        let outcome = settled.outcome;
        if !settled.is_announcement {
            cx.actions.push_back(Action::Settle { ticket, outcome });
        }
        if let Some(id) = settled.publisher
            && let Some(publisher) = self.publishers.get_mut(id)
        {
            publisher.settle(outcome);
            self.finish_publisher(cx, id);
        }
    }

    pub(super) fn cancel(
        &mut self,
        cx: &mut SendContext<'_>,
        ticket: Ticket,
    ) -> Result<(), Misuse> {
        let unsettled = self.unsettled.get_mut(ticket);
        let unsettled = unsettled.filter(|unsettled| !unsettled.is_announcement);
        unsettled.ok_or(Misuse::DeadHandle)?.outcome = Outcome::Cancelled;
        self.settle(cx, ticket);
        self.reassign(cx);
        Ok(())
    }

    pub(super) fn settle_all(&mut self, cx: &mut SendContext<'_>) {
        for ticket in self.unsettled.handles() {
            self.settle(cx, ticket);
        }
        self.needs_link.clear();
    }

    pub(super) fn open_publisher(&mut self, announce: bool, limit: usize) -> Option<PublisherId> {
        (self.publishers.len() < limit).then(|| self.publishers.insert(Publisher::new(announce)))
    }

    pub(super) fn end_publisher(
        &mut self,
        cx: &mut SendContext<'_>,
        id: PublisherId,
    ) -> Result<(), Misuse> {
        self.publishers.get_mut(id).ok_or(Misuse::DeadHandle)?.ended = true;
        self.finish_publisher(cx, id);
        Ok(())
    }

    pub(super) fn cancel_publisher(
        &mut self,
        cx: &mut SendContext<'_>,
        id: PublisherId,
    ) -> Result<(), Misuse> {
        let publisher = self.publishers.remove(id).ok_or(Misuse::DeadHandle)?;
        for ticket in self.unsettled.handles() {
            if self.unsettled.get(ticket).and_then(|u| u.publisher) == Some(id) {
                self.cancel(cx, ticket)?;
            }
        }
        if let Some(completed) = publisher.completion(true) {
            self.announce(cx, &completed, &least_loaded(cx, &completed));
        }
        Ok(())
    }

    fn finish_publisher(&mut self, cx: &mut SendContext<'_>, id: PublisherId) {
        if self.publishers.get(id).is_some_and(Publisher::is_finished)
            && let Some(completed) = self.publishers.remove(id).and_then(|p| p.completion(false))
        {
            self.announce(cx, &completed, &least_loaded(cx, &completed));
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next()
    }

    /// Settles one publication whose deadline has passed, or extends that deadline.
    pub(super) fn handle_timeout(&mut self, cx: &mut SendContext<'_>) {
        let Some(ticket) = self.timers.pop_due(cx.now.mono) else {
            return;
        };
        if let Some(unsettled) = self.unsettled.get_mut(ticket)
            && let Some(deadline) = unsettled.extended_deadline(cx.links)
            && deadline > cx.now.mono
        {
            unsettled.deadline = deadline;
            self.timers.insert(deadline, ticket);
        } else {
            self.settle(cx, ticket);
            self.reassign(cx);
        }
    }

    pub(super) fn report_memory(&self, report: &mut MemoryReport, limits: &ClientLimits) {
        let bytes = self.unsettled.memory() + self.needs_link.capacity() * size_of::<Ticket>();
        let max_tickets = limits.tickets + limits.open_publishers;
        report.add("tickets", self.len(), max_tickets, bytes);
        let (used, bytes) = (self.publishers.len(), self.publishers.memory());
        report.add("open_publishers", used, limits.open_publishers, bytes);
        let (used, bytes) = (self.sequences.len(), self.sequences.memory());
        report.add("counters", used, limits.counters, bytes);
    }
}

/// The links for a publication: one for an anycast, and otherwise up to `replication_factor`.
fn least_loaded(cx: &SendContext<'_>, request: &Publish) -> Vec<LinkLoad> {
    let (mut links, copies) = (cx.links.by_load(), cx.config.replication_factor);
    // The full window of an unresponsive station must not block the other stations.
    let window = cx.config.limits.publish_window;
    let counts = |load: &LinkLoad| !load.is_unresponsive || load.unanswered < window;
    if links.iter().any(counts) {
        links.retain(counts);
    }
    links.truncate(if request.one { 1 } else { copies });
    links
}
