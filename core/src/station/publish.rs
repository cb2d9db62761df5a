//! The path of a publication through a station: check, verify, route and answer.

use alloc::vec::Vec;

use super::Station;
use super::backpressure::{Answer, Released};
use super::duplicates::Lookup;
use super::types::{CursorId, Rejection, TopicId};
use crate::action::Intake;
use crate::code::{DiagnosticCode, ObjectFault, PublishRefusal};
use crate::error::{Refusal, Refused};
use crate::request::Publish;
use crate::time::Now;
use crate::wire::{self, Body, Draft, PayloadError, Publication, Route};
use crate::{LinkId, NodeId, topic};

/// The most empty logs that are closed at once.
const MAX_CLOSED_LOGS: usize = 64;
/// The most lingering interests that are ended to make room for one topic.
const MAX_LINGER_CUTS: usize = 16;

type Checked<T> = Result<T, Rejection<PublishRefusal>>;

/// Where a new publication goes.
enum Destination {
    /// No filter matches the topic.
    Nowhere,
    Log(TopicId),
    /// A log that is yet to be opened, with its subscribers.
    NewLog(Vec<CursorId>),
    /// One subscription, named by its link and its id.
    Anycast(LinkId, u64),
}

/// The result of admitting a publication.
struct Admitted {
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
            .is_ok_and(|publication| self.defer(now, link, publication))
        {
            return Intake::Later;
        }
        self.backpressure.end_deferral(link);
        self.links.begin_publish(link);
        match checked.and_then(|publication| self.admit(now, &publication)) {
            Ok(Admitted { subscribers, topic }) => {
                let answer = Answer {
                    link,
                    id,
                    subscribers,
                };
                let delayed = topic.is_some_and(|topic| {
                    self.backpressure
                        .delay(now.mono, topic, answer, &mut self.logs)
                });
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

    /// Whether a publication must wait because it would overrun a subscriber.
    fn defer(&mut self, now: Now, link: LinkId, publication: &Publication<'_>) -> bool {
        let topic = self.realms.topic(&publication.realm, publication.topic);
        let Some(topic) = topic.filter(|_| !publication.one) else {
            return false;
        };
        let flow_control = self.links.connections.has_flow_control(link);
        let length = publication.bytes.len();
        self.backpressure
            .defer(now.mono, topic, link, flow_control, length, &mut self.logs)
    }

    /// Runs the checks that need no signature verification.
    fn check_publish<'a>(
        &mut self,
        link: LinkId,
        sender: NodeId,
        frame: &wire::Publish<'a>,
    ) -> Checked<Publication<'a>> {
        self.links.check_window(link)?;
        if self.draining {
            return Err(PublishRefusal::Draining.into());
        }
        let limit = self.config.limits.publication_bytes;
        if frame.publication.len() > limit {
            return Err(Rejection::at_limit(PublishRefusal::TooLarge, limit));
        }
        let publication = Publication::parse(frame.publication, self.config.signer.0.profile())
            .map_err(|fault| self.count_fault(fault))?;
        if sender != publication.publisher && !self.config.gateways.contains(&sender) {
            return Err(PublishRefusal::NotThePublisher.into());
        }
        if (frame.route == Route::One) != publication.one {
            return Err(PublishRefusal::RouteMismatch.into());
        }
        Ok(publication)
    }

    fn count_fault(&mut self, fault: ObjectFault) -> PublishRefusal {
        self.faults.add(fault);
        PublishRefusal::from_text(fault.text()).unwrap_or(PublishRefusal::Malformed)
    }

    /// Verifies a publication, remembers it and routes it to its subscribers.
    ///
    /// A refused publication is not remembered, so its publisher can retry it.
    fn admit(&mut self, now: Now, publication: &Publication<'_>) -> Checked<Admitted> {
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
            Lookup::Copy(subscribers) => {
                self.faults.add(ObjectFault::Duplicate);
                return Ok(Admitted {
                    subscribers,
                    topic: None,
                });
            }
        };
        let destination = match publication.one {
            true => self.route_anycast(publication)?,
            false => self.route(now, publication)?,
        };
        let subscribers = match &destination {
            Destination::Nowhere => 0,
            Destination::Log(topic) => self.logs.subscribers(*topic),
            Destination::NewLog(cursors) => cursors.len() as u64,
            Destination::Anycast(..) => 1,
        };
        self.duplicates
            .insert(now, publication, &fingerprint, subscribers)
            .map_err(|_| self.dedup_full())?;
        self.counts.admitted += 1;
        let topic = self.deliver(now, publication, destination);
        Ok(Admitted { subscribers, topic })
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

    fn route_anycast(&mut self, publication: &Publication<'_>) -> Checked<Destination> {
        let (realm, name) = (&publication.realm, publication.topic);
        let candidates = self.realms.anycast_candidates(realm, name);
        let addresses = candidates.iter().filter_map(|id| self.logs.address(*id));
        let chosen = self
            .links
            .choose_anycast(addresses, publication.bytes.len());
        self.counts.anycasts_unrouted += u64::from(chosen.is_err());
        if candidates.is_empty() {
            return Ok(Destination::Nowhere);
        }
        chosen.map(|(link, id)| Destination::Anycast(link, id))
    }

    /// Queues or appends a publication, and returns its log if it has one.
    fn deliver(
        &mut self,
        now: Now,
        publication: &Publication<'_>,
        destination: Destination,
    ) -> Option<TopicId> {
        let realm = &publication.realm;
        let topic = match destination {
            Destination::Nowhere => return None,
            Destination::Anycast(link, id) => {
                self.links.queue_anycast(link, id, publication.bytes);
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
        self.logs.append(now, topic, offset, publication, wake);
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
            let released = self.backpressure.remove_topic(topic);
            self.resume_publishers(released);
        }
    }

    /// Lets the publishers of a topic continue if its subscribers are close enough again.
    pub(super) fn release_publishers(&mut self, topic: TopicId) {
        let released = self.backpressure.release(topic, &mut self.logs);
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
        let admitted = parsed.and_then(|publication| self.admit(now, &publication).ok());
        let admitted = admitted.ok_or(Refusal::WouldBlock)?;
        self.sequences.commit(realm, topic, false, number);
        Ok(admitted.subscribers)
    }
}
