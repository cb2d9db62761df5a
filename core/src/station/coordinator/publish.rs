//! The path of a publication through a station: check, verify, route and answer.

use super::Station;
use super::routing::Destination;
use super::submission::{Checked, Submission};
use crate::action::Intake;
use crate::code::{DiagnosticCode, ObjectFault, PublishRefusal};
use crate::inbound::dedup::EntryRef;
use crate::station::backpressure::{Answer, Released};
use crate::station::dead_letters::DeadLetterReason;
use crate::station::duplicates::Lookup;
use crate::station::types::{PeerLinks, Queue, Rejection, TopicId};
use crate::time::Now;
use crate::wire::{self, Frame, Lookahead, Publication, Route, Via};
use crate::{LinkId, NodeId, call};

/// The result of admitting a publication.
pub(super) struct Admitted {
    pub(super) subscribers: u64,
    /// The log to which the publication was appended.
    topic: Option<TopicId>,
}

impl Station {
    /// Admits or refuses a publication. Unless the result is `Open`, the publication waits.
    pub(super) fn handle_publish(
        &mut self,
        now: Now,
        link: LinkId,
        sender: NodeId,
        frame: &wire::Publish<'_>,
        verified: bool,
        ahead: &mut Lookahead<'_>,
    ) -> Intake {
        // A client widens its window for batches without knowing the station's limit.
        if self.links.check_window(link).is_err() && self.links.has_batches(link) {
            return Intake::Paused;
        }
        let id = frame.id;
        let mut checked = self.check_publish(now, link, sender, frame);
        if let Ok(input) = &mut checked {
            input.verified = verified;
            if self.turn_back(link, id, input) {
                return Intake::Open;
            }
            if self.defer(now, link, input)
                || self.defer_anycast(now, link, input)
                || self.backbone.is_full(&input.publication)
            {
                return Intake::Later;
            }
        }
        self.backpressure.end_deferral(link);
        self.links.begin_publish(link);
        if let Ok(input) = &checked
            && self.backbone.is_enabled()
        {
            if let Err(rejection) = self.publish_on_backbone(now, (link, id), input) {
                self.refuse_publish(now, link, id, rejection);
            }
            return Intake::Open;
        }
        match checked.and_then(|input| Ok((self.admit(now, &input, ahead)?, input))) {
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
            Err(rejection) => self.refuse_publish(now, link, id, rejection),
        }
        Intake::Open
    }

    pub(super) fn refuse_publish(
        &mut self,
        now: Now,
        link: LinkId,
        id: u64,
        rejection: Rejection<PublishRefusal>,
    ) {
        self.counts.publications_refused += 1;
        self.reports
            .record(now, DiagnosticCode::FactsDropped, rejection.reason.text());
        self.links.answer_publish(link, id, Err(rejection));
    }

    /// Asks the publisher for a single signature if necessary, and returns whether it did.
    fn turn_back(&mut self, link: LinkId, id: u64, input: &Submission<'_>) -> bool {
        let publication = &input.publication;
        let unreadable = publication.batch.is_some()
            && (self.fallback.matches(publication)
                || self.check_size(publication.bytes.len()).is_err()
                || input.claimants.iter().any(|claimant| claimant.terms.single));
        if !self.fallback.turn_back(link, publication, unreadable) {
            return false;
        }
        self.counts.turned_back += 1;
        self.backpressure.end_deferral(link);
        self.links.answer(link, &Frame::SignSingly(id));
        true
    }

    /// Whether a publication must wait because it would overrun a subscriber or a peer.
    pub(super) fn defer(&mut self, now: Now, link: LinkId, input: &Submission<'_>) -> bool {
        let publication = &input.publication;
        let queues = input.queues(input.topic);
        let lag = &mut (&mut self.logs, &mut self.mesh);
        let flow_control = self.links.connections.has_flow_control(link);
        let length = publication.bytes.len();
        self.backpressure
            .defer(now.mono, queues, link, flow_control, length, lag)
    }

    /// Runs the checks that need no signature verification.
    fn check_publish<'a>(
        &mut self,
        now: Now,
        link: LinkId,
        sender: NodeId,
        frame: &wire::Publish<'a>,
    ) -> Checked<Submission<'a>> {
        self.links.check_window(link)?;
        if self.draining {
            return Err(PublishRefusal::Draining.into());
        }
        // A publication that is too long only by its path is turned back.
        let path = if self.links.has_batches(link) {
            wire::MAX_BATCH_OVERHEAD
        } else {
            0
        };
        self.check_size(frame.publication.len().saturating_sub(path))?;
        let publication = self.parse(link, frame.publication)?;
        if publication.batch.is_none() {
            self.check_size(frame.publication.len())?;
        }
        if sender != publication.publisher && !self.config.gateways.contains(&sender) {
            return Err(PublishRefusal::NotThePublisher.into());
        }
        if (frame.route == Route::One) != publication.one
            || !publication.one && call::is_call_topic(publication.topic)
        {
            return Err(PublishRefusal::RouteMismatch.into());
        }
        // A gateway cannot lend its admission to another publisher.
        let mut admits = |node| self.records.admits(now, publication.realm, node);
        if !admits(sender) || sender != publication.publisher && !admits(publication.publisher) {
            return Err(PublishRefusal::NotAllowed.into());
        }
        Ok(self.direct(sender, publication))
    }

    pub(super) fn direct<'a>(
        &self,
        sender: NodeId,
        publication: Publication<'a>,
    ) -> Submission<'a> {
        Submission {
            claimants: self.mesh.claimants(&publication),
            publication,
            sender,
            via: Via::Direct,
            topic: self.log_of(&publication),
            verified: false,
        }
    }

    pub(super) fn check_size(&self, length: usize) -> Checked<()> {
        let limit = self.config.limits.publication_bytes;
        if length > limit {
            return Err(Rejection::at_limit(PublishRefusal::TooLarge, limit));
        }
        Ok(())
    }

    pub(super) fn parse<'a>(&mut self, link: LinkId, object: &'a [u8]) -> Checked<Publication<'a>> {
        Publication::parse(object, self.config.signer.0.profile())
            .and_then(|publication| match publication.batch {
                Some(_) if !self.links.has_batches(link) => Err(ObjectFault::Malformed),
                _ => Ok(publication),
            })
            .map_err(|fault| self.count_fault(fault).into())
    }

    pub(super) fn count_fault(&mut self, fault: ObjectFault) -> PublishRefusal {
        self.faults.add(fault);
        PublishRefusal::from_text(fault.text()).unwrap_or(PublishRefusal::Malformed)
    }

    /// Verifies a publication, remembers it and routes it to its subscribers.
    ///
    /// A refused publication is not remembered, so its publisher can retry it.
    pub(super) fn admit(
        &mut self,
        now: Now,
        input: &Submission<'_>,
        ahead: &mut Lookahead<'_>,
    ) -> Checked<Admitted> {
        let publication = &input.publication;
        let remote = input.active_peers().count() as u64;
        let lookup = self.duplicates.check(now, publication, ahead, |hash| {
            if !input.verified {
                self.verifier.verify_hashed(publication, hash)?;
            }
            publication.freshness(now.wall).map_err(|(fault, _)| fault)
        });
        self.schedule_sweep(now);
        let fingerprint = match lookup.map_err(|fault| self.count_fault(fault))? {
            Lookup::New(fingerprint) => fingerprint,
            Lookup::Evicted => {
                self.faults.add(ObjectFault::Duplicate);
                return Err(self.dedup_full());
            }
            Lookup::Unforwarded(entry, local) if input.via == Via::Direct => {
                return self.admit_copy(now, input, local + remote, Some(entry));
            }
            Lookup::Copy(subscribers) | Lookup::Unforwarded(_, subscribers) => {
                return self.admit_copy(now, input, subscribers, None);
            }
        };
        let destination = match publication.one {
            true => self.route_anycast(now, input)?,
            false => self.route(now, input)?,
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
        self.counts.batch_signed += u64::from(publication.batch.is_some());
        let topic = self.deliver(now, input, destination);
        self.mesh
            .forward(input.feeds(), publication.bytes, &mut self.links);
        if subscribers == 0 && (input.via == Via::Direct || publication.one) {
            self.add_dead_letter(now, input);
        }
        Ok(Admitted { subscribers, topic })
    }

    /// Passes a copy on to those whom the original could not reach.
    ///
    /// `unforwarded` is the entry of an original from a peer, which may not reach all other peers.
    fn admit_copy(
        &mut self,
        now: Now,
        input: &Submission<'_>,
        subscribers: u64,
        unforwarded: Option<EntryRef>,
    ) -> Checked<Admitted> {
        let copy = &input.publication;
        let topic = input.topic.filter(|_| self.fallback.is_missed(copy));
        // A lookup compares only the hash or the signature, so these bytes may be forged.
        if (topic.is_some() || unforwarded.is_some()) && !input.verified {
            self.verifier
                .verify(copy)
                .map_err(|fault| self.count_fault(fault))?;
        }
        self.faults.add(ObjectFault::Duplicate);
        if let Some(topic) = topic {
            self.fallback.remove_missed(copy);
            self.deliver(now, input, Destination::Log(topic));
        }
        if let Some(entry) = unforwarded {
            self.duplicates.set_forwarded(entry, copy, subscribers);
            self.mesh
                .forward(input.feeds(), copy.bytes, &mut self.links);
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
}
