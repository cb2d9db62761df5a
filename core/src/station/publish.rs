//! The path of a publication through a station: check, verify, route and answer.

use alloc::vec::Vec;

use super::Station;
use super::backpressure::{Answer, Released};
use super::dead_letters::DeadLetterReason;
use super::duplicates::Lookup;
use super::mesh::Claimant;
use super::types::{CursorId, Demand, PeerLinks, Queue, Rejection, TopicId};
use crate::action::Intake;
use crate::code::{DiagnosticCode, ObjectFault, PublishRefusal};
use crate::error::{Refusal, Refused};
use crate::request::Publish;
use crate::time::Now;
use crate::wire::{self, Body, Draft, PayloadError, Publication, Route, Via};
use crate::{LinkId, NodeId, StationRef, topic};

/// The most empty logs that are closed at once.
const MAX_CLOSED_LOGS: usize = 64;
/// The most lingering interests that are ended to make room for one topic.
const MAX_LINGER_CUTS: usize = 16;

pub(super) type Checked<T> = Result<T, Rejection<PublishRefusal>>;

/// Where a new publication goes.
pub(super) enum Destination {
    /// No filter matches the topic.
    Nowhere,
    Log(TopicId),
    /// A log that is yet to be opened, with its subscribers.
    NewLog(Vec<CursorId>),
    /// One subscription, named by its link and its id.
    Anycast(LinkId, u64),
    /// The feed of the peer that gets an anycast.
    Peer(StationRef),
}

/// A parsed publication and its source.
pub(super) struct Submission<'a> {
    pub(super) publication: Publication<'a>,
    pub(super) sender: NodeId,
    pub(super) via: Via,
    /// Empty for a publication from a peer, because a publication makes only one hop.
    pub(super) claimants: Vec<Claimant>,
}

impl Submission<'_> {
    /// The claimants that have a subscriber.
    pub(super) fn active_peers(&self) -> impl Iterator<Item = StationRef> {
        let all = self.claimants.iter();
        all.filter_map(|claimant| (claimant.demand == Demand::Active).then_some(claimant.peer))
    }

    /// The peers that all get the publication. An anycast has none.
    fn feeds(&self) -> impl Iterator<Item = StationRef> {
        let all = self.claimants.iter().map(|claimant| claimant.peer);
        all.filter(|_| !self.publication.one)
    }

    fn queues(&self, topic: Option<TopicId>) -> impl Iterator<Item = Queue> {
        topic
            .map(Queue::Topic)
            .into_iter()
            .chain(self.feeds().map(Queue::Feed))
    }
}

/// The result of admitting a publication.
pub(super) struct Admitted {
    subscribers: u64,
    /// The log to which the publication was appended.
    topic: Option<TopicId>,
}

impl Station {
    /// Admits or refuses a publication. Returns `Later` if back-pressure defers it.
    pub(super) fn handle_publish(
        &mut self,
        now: Now,
        link: LinkId,
        sender: NodeId,
        frame: &wire::Publish<'_>,
    ) -> Intake {
        let id = frame.id;
        let checked = self.check_publish(link, sender, frame);
        if checked
            .as_ref()
            .is_ok_and(|input| self.defer(now, link, input))
        {
            return Intake::Later;
        }
        self.backpressure.end_deferral(link);
        self.links.begin_publish(link);
        match checked.and_then(|input| Ok((self.admit(now, &input)?, input))) {
            Ok((Admitted { subscribers, topic }, input)) => {
                let answer = Answer {
                    link,
                    id,
                    subscribers,
                };
                let lag = &mut (&mut self.logs, &mut self.mesh);
                let delayed = input
                    .queues(topic)
                    .any(|queue| self.backpressure.delay(now.mono, queue, answer, lag));
                if !delayed {
                    self.links.answer_publish(link, id, Ok(subscribers));
                }
            }
            Err(rejection) => {
                self.counts.publications_refused += 1;
                if rejection.limit.is_some() || rejection.reason == PublishRefusal::QueueFull {
                    let reason = rejection.reason.text();
                    self.reports
                        .record(now, DiagnosticCode::FactsDropped, reason);
                }
                self.links.answer_publish(link, id, Err(rejection));
            }
        }
        Intake::Open
    }

    /// Whether a publication must wait because it would overrun a subscriber or a peer.
    pub(super) fn defer(&mut self, now: Now, link: LinkId, input: &Submission<'_>) -> bool {
        let publication = &input.publication;
        let topic = self.realms.topic(&publication.realm, publication.topic);
        let queues = input.queues(topic.filter(|_| !publication.one));
        let lag = &mut (&mut self.logs, &mut self.mesh);
        let flow_control = self.links.connections.has_flow_control(link);
        let length = publication.bytes.len();
        self.backpressure
            .defer(now.mono, queues, link, flow_control, length, lag)
    }

    /// Runs the checks that need no signature verification.
    fn check_publish<'a>(
        &mut self,
        link: LinkId,
        sender: NodeId,
        frame: &wire::Publish<'a>,
    ) -> Checked<Submission<'a>> {
        self.links.check_window(link)?;
        if self.draining {
            return Err(PublishRefusal::Draining.into());
        }
        self.check_size(frame.publication)?;
        let publication = self.parse(frame.publication)?;
        if sender != publication.publisher && !self.config.gateways.contains(&sender) {
            return Err(PublishRefusal::NotThePublisher.into());
        }
        if (frame.route == Route::One) != publication.one {
            return Err(PublishRefusal::RouteMismatch.into());
        }
        Ok(self.direct(sender, publication))
    }

    fn direct<'a>(&self, sender: NodeId, publication: Publication<'a>) -> Submission<'a> {
        Submission {
            claimants: self.mesh.claimants(&publication),
            publication,
            sender,
            via: Via::Direct,
        }
    }

    pub(super) fn check_size(&self, object: &[u8]) -> Checked<()> {
        let limit = self.config.limits.publication_bytes;
        if object.len() > limit {
            return Err(Rejection::at_limit(PublishRefusal::TooLarge, limit));
        }
        Ok(())
    }

    pub(super) fn parse<'a>(&mut self, object: &'a [u8]) -> Checked<Publication<'a>> {
        Publication::parse(object, self.config.signer.0.profile())
            .map_err(|fault| self.count_fault(fault).into())
    }

    fn count_fault(&mut self, fault: ObjectFault) -> PublishRefusal {
        self.faults.add(fault);
        PublishRefusal::from_text(fault.text()).unwrap_or(PublishRefusal::Malformed)
    }

    /// Verifies a publication, remembers it and routes it to its subscribers.
    ///
    /// A refused publication is not remembered, so its publisher can retry it.
    pub(super) fn admit(&mut self, now: Now, input: &Submission<'_>) -> Checked<Admitted> {
        let publication = &input.publication;
        let remote = input.active_peers().count() as u64;
        let lookup = self.duplicates.check(now, publication, || {
            self.verifier.verify(publication)?;
            publication.freshness(now.wall).map_err(|(fault, _)| fault)
        });
        self.schedule_sweep(now);
        let fingerprint = match lookup.map_err(|fault| self.count_fault(fault))? {
            Lookup::New(fingerprint) => fingerprint,
            Lookup::Evicted => {
                self.faults.add(ObjectFault::Duplicate);
                return Err(self.dedup_full());
            }
            // The peer that sent the original may not reach all the others.
            Lookup::Unforwarded(entry, local) if input.via == Via::Direct => {
                // A lookup compares only the hash or the signature, so these bytes may be forged.
                self.verifier
                    .verify(publication)
                    .map_err(|fault| self.count_fault(fault))?;
                self.faults.add(ObjectFault::Duplicate);
                let (subscribers, topic) = (local + remote, None);
                self.duplicates
                    .set_forwarded(entry, publication, subscribers);
                self.mesh
                    .forward(input.feeds(), publication.bytes, &mut self.links);
                return Ok(Admitted { subscribers, topic });
            }
            Lookup::Copy(subscribers) | Lookup::Unforwarded(_, subscribers) => {
                self.faults.add(ObjectFault::Duplicate);
                return Ok(Admitted {
                    subscribers,
                    topic: None,
                });
            }
        };
        let destination = match publication.one {
            true => self.route_anycast(now, input)?,
            false => self.route(now, publication)?,
        };
        let subscribers = match &destination {
            Destination::Nowhere => remote,
            Destination::Log(topic) => self.logs.subscribers(*topic) + remote,
            Destination::NewLog(cursors) => cursors.len() as u64 + remote,
            Destination::Anycast(..) | Destination::Peer(_) => 1,
        };
        self.duplicates
            .insert(now, publication, &fingerprint, input.via, subscribers)
            .map_err(|_| self.dedup_full())?;
        self.counts.admitted += 1;
        let topic = self.deliver(now, input, destination);
        self.mesh
            .forward(input.feeds(), publication.bytes, &mut self.links);
        if subscribers == 0 && (input.via == Via::Direct || publication.one) {
            self.add_dead_letter(now, input);
        }
        Ok(Admitted { subscribers, topic })
    }

    pub(super) fn add_dead_letter(&mut self, now: Now, input: &Submission<'_>) {
        let reason = match input.via {
            Via::Direct => DeadLetterReason::NoSubscriber,
            Via::Mesh => DeadLetterReason::MisroutedAnycast,
        };
        self.counts.anycasts_unrouted += u64::from(input.via == Via::Mesh);
        self.dead_letters
            .add_publication(now, reason, input.sender, &input.publication);
        self.schedule_sweep(now);
    }

    fn dedup_full(&mut self) -> Rejection<PublishRefusal> {
        self.counts.dedup_full += 1;
        Rejection::at_limit(PublishRefusal::DedupFull, self.config.limits.dedup_entries)
    }

    fn route(&mut self, now: Now, publication: &Publication<'_>) -> Checked<Destination> {
        let (realm, name) = (&publication.realm, publication.topic);
        if let Some(topic) = self.realms.topic(realm, name) {
            return Ok(Destination::Log(topic));
        }
        let Some(cursors) = self.realms.subscribers(realm, name) else {
            return Ok(Destination::Nowhere);
        };
        self.make_room_for_log(now, &publication.publisher, !cursors.is_empty())?;
        Ok(Destination::NewLog(cursors))
    }

    /// Queues or appends a publication, and returns its log if it has one.
    fn deliver(
        &mut self,
        now: Now,
        input: &Submission<'_>,
        destination: Destination,
    ) -> Option<TopicId> {
        let publication = &input.publication;
        let realm = &publication.realm;
        let topic = match destination {
            Destination::Nowhere => return None,
            Destination::Anycast(link, id) => {
                self.links
                    .queue_anycast(link, id, input.via, publication.bytes);
                return None;
            }
            Destination::Peer(peer) => {
                self.mesh
                    .forward([peer], publication.bytes, &mut self.links);
                return None;
            }
            Destination::Log(topic) => topic,
            Destination::NewLog(cursors) => {
                let topic = self.logs.open(now, publication, &cursors);
                self.realms.add_topic(realm, publication.topic, topic);
                topic
            }
        };
        let offset = self.realms.next_offset(realm);
        let wake = |link, cursor| self.links.wake(link, cursor);
        self.logs
            .append(now, topic, offset, publication, input.via, wake);
        Some(topic)
    }

    /// At the topic limit, closes empty logs first and then those of the largest users.
    ///
    /// `subscribed` is `false` if only lingering interests want the new topic.
    fn make_room_for_log(&mut self, now: Now, publisher: &NodeId, subscribed: bool) -> Checked<()> {
        let limit = self.config.limits.topics;
        if self.logs.len() >= limit {
            self.close_logs(self.logs.empty_logs(MAX_CLOSED_LOGS));
        }
        for _ in 0..MAX_LINGER_CUTS {
            if subscribed
                && self.logs.len() >= limit
                && let Some(linger) = self.realms.linger_above_share()
            {
                let unwanted = self.realms.cut_linger(now.mono, linger);
                self.close_logs(unwanted);
                self.update_mesh(now);
            }
        }
        if self.logs.len() >= limit {
            let evicted = self.logs.evictable_log(publisher, subscribed);
            self.counts.topics_evicted += u64::from(evicted.is_some());
            self.close_logs(evicted);
        }
        Rejection::check(self.logs.len(), limit, PublishRefusal::TopicsFull)
            .inspect_err(|_| self.counts.topics_refused += 1)
    }

    pub(super) fn close_logs(&mut self, topics: impl IntoIterator<Item = TopicId>) {
        for topic in topics {
            if let Some(log) = self.logs.close(topic) {
                self.realms
                    .remove_topic(&log.realm, &log.name, log.last_offset);
            }
            self.remove_queue(Queue::Topic(topic));
        }
    }

    /// Lets the publishers continue that wait for a queue without readers.
    pub(super) fn remove_queue(&mut self, queue: Queue) {
        let released = self.backpressure.remove_queue(queue);
        self.resume_publishers(released);
    }

    /// Lets the publishers of a queue continue if its readers are close enough again.
    pub(super) fn release_publishers(&mut self, queue: Queue) {
        let lag = &mut (&mut self.logs, &mut self.mesh);
        let released = self.backpressure.release(queue, lag);
        self.resume_publishers(released);
    }

    pub(super) fn resume_publishers(&mut self, released: Released) {
        for link in released.links {
            self.links.retry_input(link);
        }
        for answer in released.answers {
            self.links
                .answer_publish(answer.link, answer.id, Ok(answer.subscribers));
        }
    }

    /// Publishes under the station's own identity, and returns the number of subscriptions reached.
    ///
    /// The options `one` and `by` apply only to clients and are ignored. Over its lifetime, a
    /// station publishes on at most `limits.topics` different topics.
    ///
    /// # Errors
    /// As for [`crate::Client::publish`]. [`Refusal::WouldBlock`] means that the station has
    /// reached its limit on `topics` or `dedup_entries`. A refused call uses no sequence number.
    pub fn publish(&mut self, now: Now, request: Publish) -> Result<u64, Refused<Publish>> {
        let now = self.advance_clock(now);
        self.publish_own(now, &request)
            .map_err(|reason| Refused { reason, request })
    }

    fn publish_own(&mut self, now: Now, request: &Publish) -> Result<u64, Refusal> {
        if self.draining {
            return Err(Refusal::Closed);
        }
        let (realm, topic) = (request.realm, &*request.topic);
        // Unlike a client, a station may publish on system topics.
        topic::check_topic(topic).map_err(Refusal::BadTopic)?;
        wire::check_payload(&request.payload)
            .map_err(|fault| Refusal::BadPayload(PayloadError::Cbor(fault)))?;
        let ttl_ms = request.ttl_ms()?;
        if now.wall.as_millis() == 0 {
            return Err(Refusal::UnsetClock);
        }
        let number = self.sequences.next(now.wall, realm, topic, false);
        number.check()?;
        let draft = Draft {
            realm,
            topic,
            publisher: self.id,
            epoch: Some(number.epoch),
            seq: number.seq,
            published_at: now.wall,
            ttl_ms,
            one: false,
            body: Body::Payload(&request.payload),
        };
        let signer = &*self.config.signer.0;
        let limit = self.config.limits.publication_bytes as u32;
        if draft.object_len(signer.profile()) > limit as usize {
            return Err(Refusal::TooLarge { limit });
        }
        if number.seq == 1 && self.sequences.len() >= self.config.limits.topics {
            return Err(Refusal::WouldBlock);
        }
        let mut object = Vec::new();
        draft
            .sign(signer, &mut object)
            .map_err(|_| Refusal::Signer)?;
        let parsed = Publication::parse(&object, signer.profile()).ok();
        let input = parsed.map(|publication| self.direct(self.id, publication));
        let admitted = input.and_then(|input| self.admit(now, &input).ok());
        let admitted = admitted.ok_or(Refusal::WouldBlock)?;
        self.sequences.commit(realm, topic, false, number);
        Ok(admitted.subscribers)
    }
}
