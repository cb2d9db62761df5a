//! The path of a publication through a station: check, verify, route and answer.

use alloc::vec::Vec;

use super::Station;
use super::backpressure::Answer;
use super::types::{Rejection, TopicId};
use crate::code::{ObjectFault, PublishRefusal};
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

/// The result of admitting a publication.
struct Admitted {
    subscribers: u64,
    /// The log to which the publication was appended.
    topic: Option<TopicId>,
}

impl Station {
    pub(super) fn handle_publish(
        &mut self,
        now: Now,
        link: LinkId,
        sender: NodeId,
        frame: &wire::Publish<'_>,
    ) {
        let id = frame.id;
        let checked = self.check_publish(link, sender, frame);
        self.links.begin_publish(link);
        match checked.and_then(|publication| self.admit(now, &publication)) {
            Ok(Admitted { subscribers, topic }) => {
                let answer = Answer {
                    link,
                    id,
                    subscribers,
                };
                let delayed = topic.is_some_and(|topic| {
                    let congested = self.logs.is_congested(topic);
                    self.backpressure.delay(now.mono, topic, answer, congested)
                });
                if !delayed {
                    self.send_answers([answer]);
                }
            }
            Err(rejection) => {
                self.counts.publications_refused += 1;
                self.links.answer_publish(link, id, Err(rejection));
            }
        }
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
    fn admit(&mut self, now: Now, publication: &Publication<'_>) -> Checked<Admitted> {
        let lookup = self.duplicates.check(now, publication, || {
            self.verifier.verify(publication)?;
            publication.freshness(now.wall).map_err(|(fault, _)| fault)
        });
        let existing = self.realms.topic(&publication.realm, publication.topic);
        let Some(fingerprint) = lookup.map_err(|fault| self.count_fault(fault))? else {
            self.faults.add(ObjectFault::Duplicate);
            let subscribers = existing.map_or(0, |topic| self.logs.subscribers(topic));
            return Ok(Admitted {
                subscribers,
                topic: None,
            });
        };
        if self
            .duplicates
            .insert(now, publication, &fingerprint)
            .is_err()
        {
            self.counts.dedup_full += 1;
            let limit = self.config.limits.dedup_entries;
            return Err(Rejection::at_limit(PublishRefusal::DedupFull, limit));
        }
        self.schedule_sweep(now);
        self.counts.admitted += 1;
        if publication.one {
            let sent = self.send_anycast(publication);
            self.counts.anycasts_unrouted += u64::from(!sent);
            return Ok(Admitted {
                subscribers: sent.into(),
                topic: None,
            });
        }
        let topic = existing.or_else(|| self.open_log(now, publication));
        if let Some(topic) = topic {
            let offset = self.realms.next_offset(&publication.realm);
            let wake = |link, cursor| self.links.wake(link, cursor);
            self.logs.append(now, topic, offset, publication, wake);
        }
        let subscribers = topic.map_or(0, |topic| self.logs.subscribers(topic));
        Ok(Admitted { subscribers, topic })
    }

    /// Queues an anycast publication for the next subscriber that has room.
    fn send_anycast(&mut self, publication: &Publication<'_>) -> bool {
        let length = publication.bytes.len();
        if !self.links.has_anycast_budget(length) {
            return false;
        }
        let candidates = self
            .realms
            .anycast_candidates(&publication.realm, publication.topic);
        let mut addresses = candidates.iter().filter_map(|id| self.logs.address(*id));
        let chosen = addresses.find(|(link, _)| self.links.accepts_anycast(*link, length));
        if let Some((link, id)) = chosen {
            self.links.queue_anycast(link, id, publication.bytes);
        }
        chosen.is_some()
    }

    /// Opens a log for a wanted topic, if there is room.
    fn open_log(&mut self, now: Now, publication: &Publication<'_>) -> Option<TopicId> {
        let (realm, name) = (&publication.realm, publication.topic);
        let subscribers = self.realms.subscribers(realm, name)?;
        if !self.make_room_for_log(!subscribers.is_empty()) {
            self.counts.topics_refused += 1;
            return None;
        }
        let topic = self.logs.open(now, publication, &subscribers);
        self.realms.add_topic(realm, name, topic);
        Some(topic)
    }

    /// Closes empty logs. For a topic with subscribers, lingering interests give way too.
    fn make_room_for_log(&mut self, subscribed: bool) -> bool {
        let limit = self.config.limits.topics;
        if self.logs.len() >= limit {
            self.close_logs(self.logs.empty_logs(MAX_CLOSED_LOGS));
        }
        for _ in 0..MAX_LINGER_CUTS {
            if subscribed
                && self.logs.len() >= limit
                && let Some(unwanted) = self.realms.cut_linger()
            {
                self.close_logs(unwanted);
            }
        }
        self.logs.len() < limit
    }

    pub(super) fn close_logs(&mut self, topics: impl IntoIterator<Item = TopicId>) {
        for topic in topics {
            if let Some(log) = self.logs.close(topic) {
                self.realms
                    .remove_topic(&log.realm, &log.name, log.last_offset);
            }
            let answers = self.backpressure.remove_topic(topic);
            self.send_answers(answers);
        }
    }

    /// Sends the delayed answers of a topic that need not wait any longer.
    pub(super) fn release_answers(&mut self, now: Now, topic: TopicId) {
        if self.backpressure.is_active(topic) {
            let congested = self.logs.is_congested(topic);
            let answers = self.backpressure.release(now.mono, topic, congested);
            self.send_answers(answers);
        }
    }

    fn send_answers(&mut self, answers: impl IntoIterator<Item = Answer>) {
        for answer in answers {
            self.links
                .answer_publish(answer.link, answer.id, Ok(answer.subscribers));
        }
    }

    /// Publishes under the station's own identity, and returns the number of subscriptions reached.
    ///
    /// The options `one` and `by` apply only to clients and are ignored.
    ///
    /// # Errors
    /// As for [`crate::Client::publish`]. A refused call uses no sequence number.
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
        topic::check_topic(topic).map_err(Refusal::BadTopic)?;
        wire::check_payload(&request.payload)
            .map_err(|fault| Refusal::BadPayload(PayloadError::Cbor(fault)))?;
        let ttl_ms = request.ttl_ms()?;
        if now.wall.as_millis() == 0 {
            return Err(Refusal::UnsetClock);
        }
        let number = self.sequences.next(now.wall, realm, topic, false);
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
