//! The methods with which a driver connects a station to a *backbone*, an external log such as NATS
//! JetStream through which several stations share their publications.
//!
//! The driver polls requests, carries them out, and passes the results back as events. Most events
//! go to the external log of their realm, which returns effects for `apply`. An anycast, which is a
//! publication for only one subscriber, is not stored: the `Relay` hands it to the driver, which
//! offers it to a station through `accept_anycast` and then reports the result to the station that
//! must answer the publisher.

use alloc::vec::Vec;

use super::Station;
use super::anycast::RelayOutcome;
use super::publish::Admitted;
use super::submission::Submission;
use crate::backbone::{Event, Request, Unrouted};
use crate::base::time::Now;
use crate::code::{CloseReason, ObjectFault, PublishRefusal};
use crate::link::connection::Ending;
use crate::station::flow::Wait;
use crate::station::logs::{Decoder, DurableLog, Effect, LogState};
use crate::station::types::{Origin, Rejection};
use crate::wire::{Publication, Via};
use crate::{RealmId, call};

impl Station {
    /// Returns the next request to the [backbone](crate::backbone). No action announces one, so
    /// poll after every other call, including `poll_transmit`.
    pub fn poll_backbone(&mut self) -> Option<Request> {
        // A subscription is accepted once an append has come back from the log. The relay goes
        // first, so that the driver knows the filter for anycast by then.
        self.relay
            .poll_request()
            .or_else(|| self.logs.poll_request())
    }

    /// Handles input from the [backbone](crate::backbone). An unknown realm or id is ignored.
    pub fn handle_backbone(&mut self, now: Now, event: Event) {
        let now = self.advance_clock(now);
        let (full_logs, was_relay_full) = (self.logs.full_external(), self.relay.is_full());
        let effects = self.dispatch_backbone_event(now, event);
        self.apply(now, effects.unwrap_or_default());
        // Only new room wakes the waiting links, because each entry of a log is an event.
        if self.logs.full_external() < full_logs {
            self.release(Wait::Log);
        }
        if was_relay_full && !self.relay.is_full() {
            self.release(Wait::Relay);
        }
        self.retry_parked(now);
        self.schedule_sweep(now);
    }

    pub(crate) fn handle_log_state(&mut self, now: Now, realm: RealmId, state: LogState) {
        let now = self.advance_clock(now);
        if let Some(log) = self.logs.external(&realm) {
            let was_full = log.is_full();
            let report = log.handle_state(now.mono, state);
            let has_new_room = was_full && !log.is_full();
            self.apply(now, Vec::from_iter(report));
            if has_new_room {
                self.release(Wait::Log);
                self.retry_parked(now);
            }
        }
    }

    pub(crate) fn allow_batch_signatures(&mut self, now: Now) {
        let now = self.advance_clock(now);
        if !core::mem::replace(&mut self.config.batch_signatures, true) {
            (self.links.connections).add_capability(self.config.capabilities());
            for link in self.links.ids() {
                self.end_link(now, link, Ending::Local(CloseReason::Draining));
            }
        }
    }

    fn dispatch_backbone_event(&mut self, now: Now, event: Event) -> Option<Vec<Effect>> {
        let decoder = Decoder {
            profile: self.config.signer.0.profile(),
            batch_signatures: self.config.batch_signatures,
            wall: now.wall,
            faults: &mut self.faults,
        };
        match event {
            Event::Following { realm } => self.logs.external(&realm)?.handle_following(now.mono),
            Event::Appended { realm, stored } => {
                self.logs.external(&realm)?.handle_appended(stored)
            }
            Event::Full { realm } => {
                return Some(self.logs.external(&realm)?.handle_full(now.mono));
            }
            Event::Evicted { realm } => {
                let usage = self.logs.external(&realm)?.usage();
                return Some(Vec::from_iter(usage.warn_of_eviction(now.mono)));
            }
            Event::Limit { realm, max_entry } => {
                return Some(self.logs.external(&realm)?.handle_limit(max_entry));
            }
            Event::Transferring { realm } => {
                self.logs.external(&realm)?.handle_transferring(now.mono)
            }
            Event::Next { realm, entry } => {
                let matching = |topic: &str| self.realms.cursors(&realm, topic);
                let log = self.logs.external(&realm)?;
                return Some(log.handle_next(
                    now.mono,
                    &entry,
                    decoder,
                    &mut self.entropy,
                    matching,
                ));
            }
            Event::Read { realm, entries } => {
                let log = self.logs.external(&realm)?;
                return Some(log.handle_read(now.mono, &entries, decoder));
            }
            Event::Forwarded { id, result } => {
                let (origin, object) = self.relay.settle(id)?;
                self.answer_anycast(now, origin, &object, RelayOutcome::from_result(result));
            }
            Event::Unrouted(anycast) => self.handle_unrouted(now, &anycast),
        }
        None
    }

    /// Answers the publisher of a relayed anycast.
    fn answer_anycast(
        &mut self,
        now: Now,
        (link, id): Origin,
        object: &[u8],
        outcome: RelayOutcome,
    ) {
        let profile = self.config.signer.0.profile();
        let parse = || Publication::parse(object, profile).ok();
        let subscribers = match outcome {
            RelayOutcome::Routed => Ok(1),
            RelayOutcome::NoSubscriber => {
                self.counts.anycasts_unrouted += 1;
                if let Some(publication) = parse() {
                    let sender = self.links.remote_id(link).unwrap_or(publication.publisher);
                    let input = self.submission(sender, Via::Direct, publication);
                    let has_warned = self.warn_of_readers(now, link, &input);
                    // Only workers subscribe to calls.
                    if !has_warned && !call::is_call_topic(input.publication.topic) {
                        let anycast = Unrouted {
                            realm: input.publication.realm,
                            publisher: input.publication.publisher,
                            topic: input.publication.topic.into(),
                        };
                        self.relay.announce(now.mono, anycast);
                    }
                    self.add_dead_letter(now, &input);
                }
                Ok(0)
            }
            RelayOutcome::Refused(refusal) => {
                self.counts.anycasts_unrouted += 1;
                Err(Rejection::from(refusal))
            }
            // Closing the link would keep a caller from trying another target. The station reports
            // the call as routed instead, and leaves a loss to the caller's deadline.
            RelayOutcome::Unanswered
                if parse().is_some_and(|sent| call::is_call_topic(sent.topic)) =>
            {
                Ok(1)
            }
            RelayOutcome::Unanswered => return self.close_undecided(now, link),
        };
        self.answer_decided(now, (link, id), subscribers);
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
        if self.accepted_subscribers(&publication).is_empty() {
            return Ok(false);
        }
        let input = Submission {
            via: Via::Mesh,
            ..self.submission(publication.publisher, Via::Direct, publication)
        };
        let admitted = self.admit(now, &input).map_err(|refused| refused.reason)?;
        Ok(!matches!(admitted, Admitted::Stored(0, _)))
    }
}
