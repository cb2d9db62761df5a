//! Connects a station to its logs: appends publications, exchanges requests with the driver's
//! stores, and acts on the results.
//!
//! In memory, a topic gets a ring buffer of recent publications with the first publication that a
//! filter wants. At `limits.topics`, the station tries to close other rings, and otherwise refuses
//! the publication as `topics_full`. A *durable* log, on disk or on a backbone (an external log
//! that stations share), takes every topic but can refuse at its size or a quota. It learns only
//! later whether an entry is stored, and it cannot call the other parts. It therefore returns
//! `Effect`s, which `apply` turns into answers, wake-ups and diagnostics.

use alloc::vec::Vec;

use super::Station;
use super::submission::{Checked, Destination, Submission};
use super::transmit::wake;
use crate::base::time::Now;
use crate::code::{CloseReason, DiagnosticCode, PublishRefusal, SubscribeRefusal};
use crate::link::connection::Ending;
use crate::station::flow::Wait;
use crate::station::logs::{Effect, LogId};
use crate::station::types::{CursorId, Origin, Queue, Rejection, TopicId};
use crate::store::{Event, Request};
use crate::wire::{Frame, Publication, Via};
use crate::{LinkId, NodeId, RealmId};

/// The most empty rings that are closed at once.
const MAX_CLOSED_RINGS: usize = 64;
/// The most lingering interests that are ended to make room for one topic.
const MAX_LINGER_CUTS: usize = 16;

impl Station {
    /// Whether a publication must wait until its log has stored earlier ones.
    pub(super) fn is_log_full(&self, input: &Submission<'_>) -> bool {
        self.logs
            .durable(input.log)
            .is_some_and(|log| log.is_full())
    }

    /// Finds the place of a publication in its log, and makes room there.
    pub(super) fn route(&mut self, now: Now, input: &Submission<'_>) -> Checked<Destination> {
        let publication = &input.publication;
        if input.log != Some(LogId::Rings) {
            return self.check_room(now, input).map(|()| Destination::Durable);
        }
        if let Some(topic) = input.topic {
            return Ok(Destination::Ring(topic, self.logs.rings.readers(topic)));
        }
        let Some(readers) = self
            .realms
            .subscribers(&publication.realm, publication.topic)
        else {
            return Ok(Destination::Nowhere);
        };
        self.make_room_for_ring(now, &publication.publisher, !readers.is_empty())?;
        Ok(Destination::NewRing(readers))
    }

    /// Checks a new publication against the size of its durable log, and against its quotas.
    fn check_room(&mut self, now: Now, input: &Submission<'_>) -> Checked<()> {
        let log = self.logs.durable_mut(input.log);
        let Some(log) = log.filter(|_| input.via == Via::Direct) else {
            return Ok(());
        };
        let publisher = &input.publication.publisher;
        // The station's own publications may use the reserve, and have no quota.
        let is_own = input.origin.is_none();
        let length = input.publication.bytes.len();
        let has_room = log.room_for(length).admits(|| match is_own {
            true => 0,
            false => (log.usage().stored_today(now.wall, publisher)).saturating_add(length as u64),
        });
        if !has_room {
            return Err(PublishRefusal::NotStored.into());
        }
        if !log.has_room_for_value(&input.publication) {
            self.report_quota(now, input, "kept_values_full");
            return Err(PublishRefusal::NotStored.into());
        }
        if !is_own && let Err(exceeded) = log.usage().check(now.wall, publisher) {
            if exceeded.is_first {
                self.report_quota(now, input, "quota_used");
            }
            return Err(PublishRefusal::NotStored.into());
        }
        Ok(())
    }

    /// Reports that a quota refuses a publication, and names its publisher and its topic.
    fn report_quota(&mut self, now: Now, input: &Submission<'_>, reason: &'static str) {
        let address = input.origin.and_then(|(link, _)| self.link_address(link));
        let sender = (Some(input.publication.publisher), address);
        self.reports.name_topic(Some(input.publication.topic));
        self.reports
            .record_refusal(now, DiagnosticCode::NearLimit, reason, sender, None);
    }

    pub(super) fn open_ring(
        &mut self,
        now: Now,
        first: &Publication<'_>,
        readers: &[CursorId],
    ) -> TopicId {
        let topic = self.logs.rings.open(now, first, readers);
        self.realms.add_topic(&first.realm, first.topic, topic);
        let (used, limit) = (self.logs.rings.len(), self.config.limits.topics);
        self.reports.check_usage(now, "topics", used, limit);
        topic
    }

    pub(super) fn append_to_ring(&mut self, now: Now, input: &Submission<'_>, topic: TopicId) {
        let publication = &input.publication;
        let offset = self.realms.next_offset(&publication.realm);
        let wake = |id| wake(&mut self.subscriptions, &mut self.links, id);
        self.logs
            .rings
            .append(now, topic, offset, (publication, input.via), wake);
        if input.via == Via::Mesh
            && publication.batch.is_some()
            && self.fallback.matches(publication)
            && self.logs.rings.owes_single(topic)
        {
            self.fallback.add_missed(publication);
        }
    }

    /// At the topic limit, closes empty rings first and then those of the largest users.
    ///
    /// `subscribed` is `false` if only lingering interests want the new topic.
    fn make_room_for_ring(
        &mut self,
        now: Now,
        publisher: &NodeId,
        subscribed: bool,
    ) -> Checked<()> {
        let limit = self.config.limits.topics;
        if self.logs.rings.len() >= limit {
            self.close_rings(self.logs.rings.empty_rings(MAX_CLOSED_RINGS));
        }
        for _ in 0..MAX_LINGER_CUTS {
            if subscribed
                && self.logs.rings.len() >= limit
                && let Some(linger) = self.realms.linger_above_share()
            {
                let unwanted = self.realms.cut_linger(now.mono, linger);
                self.close_rings(unwanted);
                self.update_mesh(now);
            }
        }
        if self.logs.rings.len() >= limit {
            let evicted = self.logs.rings.evictable_ring(publisher, subscribed);
            self.counts.topics_evicted += u64::from(evicted.is_some());
            self.close_rings(evicted);
        }
        Rejection::check(self.logs.rings.len(), limit, PublishRefusal::TopicsFull)
            .inspect_err(|_| self.counts.topics_refused += 1)
    }

    pub(super) fn close_rings(&mut self, topics: impl IntoIterator<Item = TopicId>) {
        for topic in topics {
            if let Some(log) = self.logs.rings.close(topic) {
                self.realms
                    .remove_topic(&log.realm, &log.name, log.last_offset);
            }
            self.remove_queue(Queue::Topic(topic));
        }
    }

    /// Returns the next request to the [store](crate::store) of a kept realm.
    ///
    /// No action announces one, so poll after every other call, including `poll_transmit`. This
    /// call can queue actions, even if it returns `None`.
    pub fn poll_store(&mut self, realm: RealmId) -> Option<Request> {
        let mut effects = Vec::new();
        let log = self.logs.kept(&realm)?;
        let request = log.poll_request(self.now, &mut effects);
        self.apply(self.now, effects);
        if matches!(request, Some(Request::Commit(_))) {
            self.release(Wait::Log);
        }
        request
    }

    /// Handles the answer of a [store](crate::store). One that fits no request is ignored.
    pub fn handle_store(&mut self, now: Now, realm: RealmId, event: Event) {
        let now = self.advance_clock(now);
        if let Some(log) = self.logs.kept(&realm) {
            let matching = |topic: &str| self.realms.cursors(&realm, topic);
            let effects = log.handle_event(now, event, matching);
            self.apply(now, effects);
            self.release(Wait::Log);
            self.retry_parked(now);
        }
    }

    /// Does what a log has asked for.
    pub(super) fn apply(&mut self, now: Now, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Stored {
                    origin,
                    subscribers,
                } => {
                    self.counts.admitted += 1;
                    self.answer_decided(now, origin, Ok(subscribers));
                }
                Effect::TooLarge(origin, limit) => {
                    let rejection = Rejection::at_limit(PublishRefusal::TooLarge, limit);
                    self.answer_decided(now, origin, Err(rejection));
                }
                Effect::Copy(origin) => self.answer_decided(now, origin, Ok(1)),
                Effect::Forget(object) => {
                    if let Ok(lost) = Publication::parse(&object, self.config.signer.0.profile()) {
                        self.duplicates.forget(&lost);
                    }
                }
                Effect::Unsubscribe(link, id) => self.links.answer(link, &Frame::Unsubscribe(id)),
                Effect::Sync(link, id) => self.links.answer(link, &Frame::LogSync(id)),
                Effect::Recovered(realm) => {
                    for (station, link) in self.mesh.linked().collect::<Vec<_>>() {
                        self.request_log(now, station, link, realm);
                    }
                }
                Effect::Undecided(link) => self.close_undecided(now, link),
                Effect::Attached(cursor, attached) => self.handle_attached(now, cursor, attached),
                Effect::Withdraw(realm) => {
                    self.withdraw(now, SubscribeRefusal::Draining, |_, other| other == realm);
                }
                Effect::Interrupt(cursor) => self.interrupt(now, cursor),
                Effect::Wake(cursor) => self.wake(cursor),
                Effect::Report(code, reason) => self.reports.record(now, code, reason),
                Effect::ReportUsage(code, reason, heaviest) => {
                    self.reports.heaviest = heaviest;
                    self.reports.record(now, code, reason);
                }
            }
        }
    }

    /// Ends a subscription with a temporary reason, so that its subscriber resumes it.
    fn interrupt(&mut self, now: Now, cursor: CursorId) {
        let Some(cursor) = self.subscriptions.get(cursor) else {
            return;
        };
        let (link, id) = (cursor.link, cursor.id);
        // A peer asks for a log again only on a new link.
        if cursor.support.is_peer {
            return self.end_link(now, link, Ending::Local(CloseReason::Draining));
        }
        self.handle_unsubscribe(now, link, id);
        self.links
            .refuse(link, id, SubscribeRefusal::Draining.into());
    }

    /// Answers a `publish` that a log or the relay has decided, unless its link has ended.
    pub(super) fn answer_decided(&mut self, now: Now, (link, id): Origin, decided: Checked<u64>) {
        let connection = self.links.connections.get(link);
        match decided {
            _ if !connection.is_some_and(|found| found.is_live()) => {}
            Ok(subscribers) => self.links.answer_publish(link, id, Ok(subscribers)),
            Err(rejection) => self.refuse_publish(now, link, id, rejection),
        }
    }

    /// Closes a link whose publication may or may not have been stored or delivered. Neither an
    /// acceptance nor a refusal would be reliable, so the publisher gets the outcome `unknown`.
    pub(super) fn close_undecided(&mut self, now: Now, link: LinkId) {
        self.end_link(now, link, Ending::Local(CloseReason::Draining));
    }
}
