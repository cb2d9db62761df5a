//! How a station on a backbone publishes, subscribes and talks to its driver.

use alloc::vec::Vec;

use super::Station;
use super::submission::{Checked, Submission};
use crate::backbone::{Event, Request};
use crate::code::{CloseReason, ObjectFault, PublishRefusal, SubscribeRefusal};
use crate::error::Refusal;
use crate::link::connection::Ending;
use crate::station::backbone::{Decoder, Effect, Subscriber};
use crate::station::types::{CursorId, PeerLinks};
use crate::time::Now;
use crate::wire::{
    Frame, Lookahead, Publication, Publish, ResumeOutcome, Route, Subscribe, Via, capability,
};
use crate::{LinkId, RealmId};

impl Station {
    /// Returns the next request to the [backbone](crate::backbone). No action announces one, so
    /// poll after every other call, including `poll_transmit`.
    pub fn poll_backbone(&mut self) -> Option<Request> {
        self.backbone.poll_request()
    }

    /// Handles input from the [backbone](crate::backbone). An unknown realm or id is ignored.
    pub fn handle_backbone(&mut self, now: Now, event: Event) {
        let now = self.advance_clock(now);
        let effects = self.pass_to_backbone(now, event);
        self.apply(now, effects.unwrap_or_default());
        self.schedule_sweep(now);
    }

    fn pass_to_backbone(&mut self, now: Now, event: Event) -> Option<Vec<Effect>> {
        let decoder = Decoder {
            profile: self.config.signer.0.profile(),
            batch_signatures: self.config.batch_signatures,
            wall: now.wall,
            verifier: &mut self.verifier,
            faults: &mut self.faults,
        };
        match event {
            Event::Following { realm } => self.backbone.log(&realm)?.handle_following(now.mono),
            Event::Appended { realm, stored } => self.backbone.log(&realm)?.handle_appended(stored),
            Event::Next { realm, entry } => {
                let matching =
                    |topic: &str| self.realms.subscribers(&realm, topic).unwrap_or_default();
                let log = self.backbone.log(&realm)?;
                return Some(log.handle_next(
                    now.mono,
                    &entry,
                    decoder,
                    &mut self.entropy,
                    matching,
                ));
            }
            Event::Read { realm, entries } => {
                let log = self.backbone.log(&realm)?;
                return Some(log.handle_read(now.mono, &entries, decoder));
            }
            Event::Forwarded { id, result } => {
                let (origin, object) = self.backbone.settle(id)?;
                self.answer_anycast(now, origin, &object, result);
            }
        }
        None
    }

    pub(super) fn backbone_timeout(&mut self, now: Now) {
        let effects = self.backbone.handle_timeout(now.mono);
        self.apply(now, effects);
    }

    fn apply(&mut self, now: Now, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Stored {
                    link,
                    id,
                    subscribers,
                } => {
                    self.counts.admitted += 1;
                    self.answer_if_live(link, id, subscribers);
                }
                Effect::Undecided(link) => self.close_undecided(now, link),
                Effect::Accept(link, answer) => {
                    if let ResumeOutcome::Resumed { count } = answer.resume {
                        self.counts.resumed += 1;
                        self.counts.replayed += count;
                    } else if answer.resume != ResumeOutcome::None {
                        self.counts.resumes_expired += 1;
                    }
                    self.links.answer(link, &Frame::Subscribed(answer));
                }
                Effect::Withdraw(realm) => {
                    self.withdraw(now, SubscribeRefusal::Draining, |_, other| other == realm);
                }
                // An earlier effect may have ended the subscription.
                Effect::Wake(cursor) => {
                    if let Some((link, _)) = self.logs.address(cursor) {
                        self.links.wake(link, cursor);
                    }
                }
                Effect::Report(code, reason) => self.reports.record(now, code, reason),
            }
        }
    }

    fn is_live(&self, link: LinkId) -> bool {
        self.links
            .connections
            .get(link)
            .is_some_and(|found| found.is_live())
    }

    fn answer_if_live(&mut self, link: LinkId, id: u64, subscribers: u64) {
        if self.is_live(link) {
            self.links.answer_publish(link, id, Ok(subscribers));
        }
    }

    /// No answer would be true, so the end of the link gives the publisher the outcome `unknown`.
    fn close_undecided(&mut self, now: Now, link: LinkId) {
        self.end_link(now, link, Ending::Local(CloseReason::Draining));
    }

    /// Whether to ignore a `publish` during a shutdown. A refusal would be final, but a publisher
    /// resends what is unanswered when the link closes.
    pub(super) fn leaves_unanswered(&self, publish: &Publish<'_>) -> bool {
        self.draining && self.backbone.is_enabled() && publish.route == Route::All
    }

    /// Verifies a publication and passes it to the backbone, which answers it later.
    pub(super) fn publish_on_backbone(
        &mut self,
        now: Now,
        origin: (LinkId, u64),
        input: &Submission<'_>,
    ) -> Checked<()> {
        let publication = &input.publication;
        let log = self.backbone.log(&publication.realm);
        if !log.ok_or(PublishRefusal::NotAllowed)?.is_available() {
            return Err(PublishRefusal::Draining.into());
        }
        if !input.verified {
            let verdict = self.verifier.verify(publication);
            verdict.map_err(|fault| self.count_fault(fault))?;
        }
        let freshness = publication.freshness(now.wall);
        freshness.map_err(|(fault, _)| self.count_fault(fault))?;
        // The station that takes an anycast counts it.
        self.counts.batch_signed += u64::from(publication.batch.is_some() && !publication.one);
        self.backbone.submit(now.mono, Some(origin), publication);
        Ok(())
    }

    /// Queues a publication of the station itself. Returns the number of local subscriptions.
    pub(super) fn append_own(
        &mut self,
        now: Now,
        publication: &Publication<'_>,
    ) -> Result<u64, Refusal> {
        let log = self.backbone.log(&publication.realm);
        if !log.ok_or(Refusal::NoStation)?.is_available() || self.backbone.is_full(publication) {
            return Err(Refusal::WouldBlock);
        }
        self.counts.admitted += 1;
        self.backbone.submit(now.mono, None, publication);
        let cursors = self
            .realms
            .subscribers(&publication.realm, publication.topic);
        Ok(cursors.map_or(0, |cursors| cursors.len() as u64))
    }

    fn answer_anycast(
        &mut self,
        now: Now,
        (link, id): (LinkId, u64),
        object: &[u8],
        result: Option<Result<bool, PublishRefusal>>,
    ) {
        if result.is_some_and(|result| result != Ok(true)) {
            self.counts.anycasts_unrouted += 1;
        }
        if result == Some(Ok(false))
            && let Ok(publication) = Publication::parse(object, self.config.signer.0.profile())
        {
            let sender = self.links.peer(link).unwrap_or(publication.publisher);
            self.add_dead_letter(now, &self.direct(sender, publication));
        }
        match result {
            Some(Ok(routed)) => self.answer_if_live(link, id, routed.into()),
            Some(Err(reason)) if self.is_live(link) => {
                self.refuse_publish(now, link, id, reason.into())
            }
            _ => self.close_undecided(now, link),
        }
    }

    /// Verifies an anycast publication from the [backbone](crate::backbone), and queues it for one
    /// subscription. Returns `false` if none matches.
    ///
    /// # Errors
    /// The publication is invalid, or no subscription has room. After an error or `false`, the
    /// driver may offer the publication to another station.
    pub fn accept_anycast(&mut self, now: Now, object: &[u8]) -> Result<bool, PublishRefusal> {
        let now = self.advance_clock(now);
        let parsed = Publication::parse(object, self.config.signer.0.profile());
        let publication = parsed.map_err(|fault| self.count_fault(fault))?;
        if !publication.one || publication.batch.is_some() && !self.config.batch_signatures {
            return Err(self.count_fault(ObjectFault::Malformed));
        }
        let cursors = self
            .realms
            .subscribers(&publication.realm, publication.topic);
        if cursors
            .iter()
            .flatten()
            .all(|cursor| self.backbone.is_pending(*cursor))
        {
            return Ok(false);
        }
        let input = Submission {
            via: Via::Mesh,
            ..self.direct(publication.publisher, publication)
        };
        let admitted = self
            .admit(now, &input, &mut Lookahead::default())
            .map_err(|refused| refused.reason)?;
        Ok(admitted.subscribers > 0)
    }

    pub(super) fn check_backbone_subscribe(
        &mut self,
        link: LinkId,
        realm: &RealmId,
    ) -> Result<(), SubscribeRefusal> {
        // A log holds each publication in one form, so nobody can ask for single signatures.
        let can_verify = !self.config.batch_signatures || self.links.has_batches(link);
        match self.backbone.log(realm).filter(|_| can_verify) {
            Some(log) if log.is_available() => Ok(()),
            Some(_) => Err(SubscribeRefusal::Draining),
            None => Err(SubscribeRefusal::NotAllowed),
        }
    }

    /// Passes a registered subscription to the backbone, which answers it later.
    pub(super) fn subscribe_on_backbone(
        &mut self,
        now: Now,
        link: LinkId,
        cursor: CursorId,
        request: &Subscribe<'_>,
    ) {
        let to = Subscriber {
            link,
            id: request.id,
            filter: request.filter.into(),
            checked: self
                .links
                .connections
                .supports(link, capability::CHECKED_POSITIONS),
        };
        self.backbone
            .subscribe(now.mono, request.realm, cursor, to, request.resume);
    }
}
