//! The step `sources`, which asks whether each reader accepts a publication's publisher.
//!
//! A reader's list of publishers, and the verdicts that the client already has, can reject a
//! publication before its signature is checked. Only a verified fact starts a lookup. It then waits
//! in `admission`, until `resume_deferred` takes it through the last step.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::cases::view_part;
use super::{Client, Dates, Readers};
use crate::client::admission::{Admission, Fate, NewLookup, Rejection, Released, Waiting};
use crate::client::types::{Fact, Fingerprint, LaneKey, LaneRef, Origin};
use crate::code::{DropReason, ObjectFault, SourceRefusal};
use crate::latest::Refused;
use crate::rules::patience::Review;
use crate::wire::Publication;
use crate::{Action, NodeId, Question, SubscriptionId, topic};

impl Client {
    /// Narrows `readers` by their lists of publishers, and fails if none is left.
    #[inline]
    pub(super) fn apply_lists(
        &mut self,
        publication: &Publication<'_>,
        fingerprint: &Fingerprint,
        origin: Origin,
        readers: &mut Readers,
    ) -> Result<(), ObjectFault> {
        let (publisher, topic) = (publication.publisher, publication.topic);
        match topic::is_tally(topic) {
            // Nobody has asked for the tallies of other publishers, so they count as no refusal.
            true => readers.retain(|id| self.admission.policies.passes_list(*id, &publisher)),
            false => self.admission.apply_lists(&publisher, readers),
        }
        if !readers.is_empty() {
            return Ok(());
        }
        let Some(id) = origin.scope.filter(|_| !publication.one) else {
            return Err(ObjectFault::SourceRefused);
        };
        if origin.is_last
            && self.drop_unverified(&publisher, fingerprint, &[id], DropReason::LastRefused)
        {
            self.name_refused_topic(id, topic);
        }
        let refused = Refused {
            publisher,
            date: publication.published_at,
            offset: origin.offset,
            part: view_part(origin),
            may_pass: false,
        };
        self.views.handle_refused(self.now, id, topic, refused);
        Err(ObjectFault::SourceRefused)
    }

    fn name_refused_topic(&mut self, id: SubscriptionId, topic: &str) {
        if let Some(notice) = self.admission.policies.name_topic(id, topic) {
            self.with_subscriptions(|all, host| all.notify(host, id, notice));
        }
    }

    /// Rejects an unverified publication if every reader's source would. Returns whether it did.
    pub(super) fn screen(
        &mut self,
        publication: &Publication<'_>,
        dates: Dates,
        fingerprint: &Fingerprint,
        lane: Option<LaneKey>,
        origin: Origin,
        readers: &mut Readers,
    ) -> Result<bool, ObjectFault> {
        // A view looks a refused publisher up again, so it needs the verified fact.
        if origin.is_last || self.upstream.is_for_view(origin.upstream) {
            return Ok(false);
        }
        self.expire_lookups();
        let (now, publisher, stale) = (self.now, publication.publisher, dates.is_err());
        let judge = |by: &mut Admission, id| by.screen(now, id, publisher, origin.link, stale);
        // An existing lane may be waiting for this number, and only a verified fact can release it.
        if readers.iter().any(|&id| {
            lane.is_some_and(|lane| self.subscriptions.has_lane(id, &lane))
                || judge(&mut self.admission, id).is_none()
        }) {
            return Ok(false);
        }
        if publication.one {
            self.pick_anycast_reader(publisher, origin, readers);
        }
        let mut result = Err(ObjectFault::SourceRefused);
        for &id in readers.iter() {
            let rejection = judge(&mut self.admission, id);
            let mut counts = !stale;
            if let Some(Rejection::Dropped(reason)) = rejection {
                counts &= self.drop_unverified(&publisher, fingerprint, &[id], reason);
                result = Ok(true);
            }
            if let Some(rejection) = rejection.filter(|_| counts) {
                self.admission.count(id, rejection);
            }
        }
        dates.and(result)
    }

    /// Returns the readers that wait for a lookup to `readers`.
    #[inline]
    pub(super) fn cancel_waiting(&mut self, waiting: Option<Waiting>, readers: &mut Readers) {
        if let Some(waiting) = waiting {
            readers.extend(self.admission.cancel(waiting));
        }
    }

    /// Leaves the admitting readers in `readers`. Returns those that wait for a lookup, if there
    /// are any, and the fate of the fact with all others.
    pub(super) fn apply_sources(
        &mut self,
        fact: &mut Fact,
        origin: Origin,
        readers: &mut Readers,
    ) -> (Option<Waiting>, Fate) {
        let (from, mut fate) = ((fact.key.publisher, origin.link), Fate::Refused);
        if !self.admission.policies.uses_lookups() {
            return (None, fate);
        }
        fact.offer.copy_possible |= self.duplicates.may_be_copy(fact);
        self.expire_lookups();
        let knows = |id| self.subscriptions.knows(id, &fact.key.publisher);
        let date = fact.delivery.published_at();
        let decided = self.admission.decide(self.now, from, date, readers, knows);
        fact.delivery.term = decided.term;
        for lookup in decided.lookups {
            self.start_lookup(lookup);
        }
        for (id, rejection) in decided.rejected {
            fate = fate.max(self.reject(fact, &[id], rejection));
        }
        let waiting = decided.waiting;
        if waiting.is_empty() {
            return (None, fate);
        }
        if self.admission.deferred.has_room(fact, &waiting)
            && self.with_subscriptions(|all, host| all.make_room_for(host, &fact.delivery))
        {
            return (Some(waiting), fate);
        }
        let without_room = self.admission.cancel(waiting);
        self.discard(fact, &without_room, Some(DropReason::BytesFull));
        (None, Fate::Dropped)
    }

    /// Asks the stations about a publisher, or the driver if the realm has no trusted key.
    pub(in crate::client) fn start_lookup(&mut self, lookup: NewLookup) {
        if !self.resolve_source(self.now, &lookup) {
            self.actions.push_back(Action::Ask {
                ask: lookup.ask,
                question: Question::Source(Box::new(lookup.question)),
                deadline: lookup.deadline,
            });
        }
    }

    /// Looks up the publisher of a lane that has waited for a distributor, unless its verdict is
    /// still fresh. Returns whether the lane waits for a verdict.
    pub(in crate::client) fn start_review(&mut self, lane: LaneRef) -> bool {
        let (link, mut lookups) = (self.links.ids().into_iter().next(), Vec::new());
        let Some((link, fact)) = link.zip(self.subscriptions.next_fact(lane)) else {
            return false;
        };
        let review = (self.admission).review(self.now, (lane, link), fact, &mut lookups);
        self.subscriptions.start_review(lane, review);
        lookups.into_iter().for_each(|it| self.start_lookup(it));
        review == Review::Pending
    }

    /// Ends overdue lookups, so that no fact joins one when the driver's timer is late.
    fn expire_lookups(&mut self) {
        while let Some(released) = self.admission.expire_lookup(self.now) {
            self.resume_deferred(released);
        }
    }

    /// Continues with facts that have waited for a lookup.
    pub(in crate::client) fn resume_deferred(&mut self, released: Released) {
        if let Some(warning) = self.admission.poll_warning() {
            self.with_subscriptions(|all, host| all.notify_all(host, &warning));
        }
        for lookup in released.lookups {
            self.start_lookup(lookup);
        }
        for lane in released.reviewed {
            let loss = released.rejection.and_then(Rejection::loss);
            let result = loss.map_or(Review::Done, Review::Failed);
            self.with_subscriptions(|all, host| all.end_review(host, lane, result));
        }
        // A view may be waiting for a publisher's admission.
        if released.rejection.is_none() {
            self.views.wake(self.now);
        }
        for (id, delay) in released.delays {
            self.with_subscriptions(|all, host| all.handle_delay(host, id, delay));
        }
        for waiter in released.waiters {
            let Some((mut fact, is_last_waiter)) = self.admission.deferred.get(&waiter) else {
                continue;
            };
            let (bytes, publisher) = (fact.delivery.weight(), Some(fact.key.publisher));
            // The lanes need the room that the fact has occupied.
            if is_last_waiter {
                self.subscriptions.refund(bytes, publisher);
            }
            let expired = self.freshness().is_expired(fact.deadline);
            let expired = expired.then_some(Rejection::Dropped(DropReason::HoldExpired));
            let (tenure, date) = (released.tenure.as_deref(), fact.delivery.published_at());
            let outside =
                tenure.and_then(|tenure| tenure.check(date).err().map(Rejection::Refused));
            fact.delivery.term = tenure.map(|tenure| tenure.signed.clone());
            let fate = match released.rejection.or(outside).or(expired) {
                Some(rejection) => self.reject(&fact, &waiter.readers, rejection),
                None => self.deliver(&fact, &waiter.readers),
            };
            // After a refusal, the lane must not start to wait for the refused numbers.
            if let Some(last) = waiter.closes_up_to.filter(|_| fate != Fate::Refused) {
                for id in &waiter.readers {
                    self.with_subscriptions(|all, host| {
                        all.close_discarded(host, *id, &fact, last)
                    });
                }
            }
            if let Some(fate) = self.admission.deferred.finish(&waiter, fate) {
                self.conclude(&fact, fate);
                self.subscriptions.release_topic(fact.key.topic);
            }
        }
    }

    /// Accounts for a verified fact that the readers' sources have refused or could not judge.
    fn reject(&mut self, fact: &Fact, readers: &[SubscriptionId], rejection: Rejection) -> Fate {
        let loss = rejection
            .loss()
            .or_else(|| fact.is_last.then_some(DropReason::LastRefused));
        if let Rejection::Refused(reason) = rejection {
            self.show_refusal_to_view(fact, reason != SourceRefusal::Stolen);
        }
        for id in readers {
            if let Rejection::Refused(reason) = rejection
                && let Some(notice) =
                    (self.admission.policies).name_refused(*id, fact.key.publisher, reason)
            {
                self.with_subscriptions(|all, host| all.notify(host, *id, notice));
            }
            let is_new = self.with_subscriptions(|all, host| match loss {
                None => all.refuse(host, *id, fact),
                loss => all.discard(host, *id, fact, loss),
            });
            if is_new {
                self.admission.count(*id, rejection);
                if loss == Some(DropReason::LastRefused) {
                    self.name_refused_topic(*id, fact.delivery.topic());
                }
            }
        }
        rejection.loss().map_or(Fate::Refused, |_| Fate::Dropped)
    }

    /// Reports a drop to the readers. Returns false if every reader had already counted a copy of
    /// the publication.
    pub(super) fn drop_unverified(
        &mut self,
        publisher: &NodeId,
        fingerprint: &Fingerprint,
        readers: &[SubscriptionId],
        reason: DropReason,
    ) -> bool {
        self.with_subscriptions(|all, host| {
            readers.iter().fold(false, |counted, id| {
                counted | all.report_drop(host, *id, reason, publisher, fingerprint.keyed)
            })
        })
    }
}
