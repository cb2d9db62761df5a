//! Turns an application's publish request into a signed publication on the links to the stations:
//! chooses the links, then numbers, encodes, queues and signs it.
//!
//! `publish` makes its checks before it marks the sequence number as used, so a request that it
//! refuses leaves no gap for subscribers to report. A publication that fails later keeps its
//! number. `choose_links` leaves its choice in `loads`, where the later steps read it.
//!
//! A batch is several publications that share one signature. A *member* of a batch is queued on its
//! links without a signature. `sign_batch` encrypts and signs it when the batch is full or a link
//! needs the bytes, so no publication waits for a batch to fill.

use alloc::vec::Vec;

use super::signing::{Outgoing, Provisional, draft, object_len};
use super::unsettled::{Audience, Resend, Unsettled};
use super::{Publishing, SendContext};
use crate::api::action::Outcome;
use crate::api::request::Publish;
use crate::base::time::Now;
use crate::client::batch::{SealingKey, sign_draft};
use crate::client::config::{Batches, ClientConfig};
use crate::client::types::LinkLoad;
use crate::crypto::SealError;
use crate::journal::record;
use crate::rules::resend;
use crate::rules::sequences::SequenceNumber;
use crate::wire::{DEFAULT_MAX_FRAME, MAX_HEAD, Route};
use crate::{Refusal, Ticket};

/// The largest payload to which `ClientLimits::batch_window` applies.
pub(super) const SMALL_PAYLOAD: usize = 16 * 1024;

/// When a new publication goes to its links.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Departure {
    Now,
    /// It waits in `needs_link` until `reassign` sends it.
    Later,
}

impl Publishing {
    /// Checks everything about a request that depends on neither keys nor links.
    pub(crate) fn check(&self, now: Now, request: &Publish) -> Result<(), Refusal> {
        request.check()?;
        if now.wall.as_millis() == 0 {
            return Err(Refusal::UnsetClock);
        }
        request.ttl_left_ms(now)?;
        let has_ended = |id| self.publishers.get(id).is_none_or(|p| p.ended);
        match request.publisher.is_some_and(has_ended) {
            true => Err(Refusal::PublisherEnded),
            false => Ok(()),
        }
    }

    /// Numbers and sends a request that has passed `check`.
    pub(crate) fn publish(
        &mut self,
        cx: &mut SendContext<'_>,
        request: &Publish,
        key: Option<SealingKey<'_>>,
    ) -> Result<Ticket, Refusal> {
        self.choose_links(cx, request.one);
        let wall = self.clock.read(cx.now);
        let number = self
            .sequences
            .next(wall, request.realm, &request.topic, request.one);
        let may_batch = cx.config.batches == Batches::Sign
            && self.loads.iter().all(|load| load.carries_batches)
            && !self.singly.contains(cx.now.mono, number.epoch);
        let is_small_member = may_batch && request.payload.len() <= SMALL_PAYLOAD;
        let departure = self.check_room(cx, number.epoch, is_small_member)?;
        self.sequences.check(number)?;
        let outgoing = self.encode(cx, request, number, key, may_batch)?;
        if let Some(publisher) = request.publisher.and_then(|id| self.publishers.get_mut(id))
            && let Some(started) = publisher.add(request, cx.entropy)
        {
            self.announce(cx, &started);
        }
        let mut unsettled = self.track(cx, request, outgoing);
        if request.is_submitted {
            unsettled.audience = Audience::Flush(self.submissions.add());
        }
        let ticket = self.send(cx, unsettled, departure);
        if departure == Departure::Later {
            // The batch may wait for long, and must not keep a key beyond its period.
            self.batch.seal(cx.entropy);
        }
        record!(cx, Entry::Payload(request.payload.len()));
        record!(cx, self.published(cx.now, Some(ticket), request, number));
        Ok(ticket)
    }

    /// Fails if the chosen links have no room. Otherwise it says when the publication can leave.
    #[inline]
    pub(super) fn check_room(
        &self,
        cx: &SendContext<'_>,
        epoch: u64,
        is_small_member: bool,
    ) -> Result<Departure, Refusal> {
        let limits = &cx.config.limits;
        // Publications that have lost a link use the plain window, and new ones must not starve
        // them.
        let window = match is_small_member && self.needs_link.is_empty() {
            true => limits.extended_window(),
            false => limits.publish_window,
        };
        let busiest = self.loads.iter().map(|load| load.unanswered).max();
        if busiest.is_none() && cx.config.resend_for.is_none() {
            return Err(Refusal::NoStation);
        }
        let departure = self.departure(cx, epoch);
        if busiest.unwrap_or(0) >= window
            || self.len() >= limits.tickets
            || departure == Departure::Later && self.len() >= limits.publish_window
        {
            return Err(Refusal::WouldBlock);
        }
        Ok(departure)
    }

    /// A resending client holds a new publication of this sequence back if none of the chosen
    /// links can take it in order. That includes the case that there is no link. It also does so
    /// while the epoch can still change.
    fn departure(&self, cx: &SendContext<'_>, epoch: u64) -> Departure {
        let is_paused = |load: &LinkLoad| self.pauses.contains(load.link, epoch);
        let must_wait = cx.config.resend_for.is_some()
            && (self.clock.is_undecided()
                || self.loads.iter().all(is_paused)
                || self.would_overtake(epoch));
        match must_wait {
            true => Departure::Later,
            false => Departure::Now,
        }
    }

    fn track(&mut self, cx: &SendContext<'_>, request: &Publish, outgoing: Outgoing) -> Unsettled {
        self.last_rank += 1;
        let resend = cx.config.resend_for.map(|resend_for| {
            let duration = resend::duration(resend_for, request.ttl_left_ms(cx.now).ok().flatten());
            Resend {
                rank: self.last_rank,
                until: cx.now.mono.saturating_add(duration),
            }
        });
        Unsettled::new(cx.now.mono, outgoing, request.publisher, resend)
    }

    /// Chooses one link for an anycast, and otherwise up to `replication_factor`. A resending
    /// client chooses its carriers.
    pub(super) fn choose_links(&mut self, cx: &SendContext<'_>, one: bool) {
        let (links, copies) = (&mut self.loads, cx.config.replication_factor);
        cx.links.by_load(links);
        if cx.config.resend_for.is_some() && !one {
            self.carriers.sort(links);
            links.truncate(copies);
        } else {
            self.pauses.sort(links);
        }
        // The full window of an unresponsive station must not block the other stations.
        let window = cx.config.limits.publish_window;
        let counts = |load: &LinkLoad| !load.is_unresponsive || load.unanswered < window;
        if links.iter().any(counts) {
            links.retain(counts);
        }
        links.truncate(if one { 1 } else { copies });
    }

    /// Sends an announcement on the chosen links, or counts it as dropped. Announcements may exceed
    /// the publish window.
    pub(super) fn announce(&mut self, cx: &mut SendContext<'_>, request: &Publish) {
        let (limits, wall) = (&cx.config.limits, self.clock.read(cx.now));
        if self.len() < limits.tickets + limits.open_publishers
            && let Some(number) = self
                .sequences
                .next_kept(wall, request.realm, &request.topic)
            && let Ok(outgoing) = self.encode(cx, request, number, None, false)
        {
            let mut unsettled = self.track(cx, request, outgoing);
            unsettled.audience = Audience::Nobody;
            let departure = self.departure(cx, number.epoch);
            self.send(cx, unsettled, departure);
            record!(cx, self.published(cx.now, None, request, number));
        } else {
            self.announcements_dropped += 1;
        }
    }

    /// The journal's entry for a publication that has got its number.
    #[cfg(feature = "testbed")]
    fn published(
        &self,
        now: Now,
        ticket: Option<Ticket>,
        request: &Publish,
        number: SequenceNumber,
    ) -> crate::journal::Entry {
        use crate::journal::{Entry, Fact};
        Entry::Published(ticket, Fact::requested(now, request, self.node, number))
    }

    /// Encodes a publication if it fits the chosen links, and marks its number as used. It is
    /// signed now unless it can join a batch.
    fn encode(
        &mut self,
        cx: &mut SendContext<'_>,
        request: &Publish,
        number: SequenceNumber,
        key: Option<SealingKey<'_>>,
        may_batch: bool,
    ) -> Result<Outgoing, Refusal> {
        let ttl_ms = request.ttl_left_ms(cx.now)?;
        let draft = draft(self.node, cx.now.wall, request, number, ttl_ms);
        let signer = &*cx.config.signer.0;
        let len = object_len(&draft, key.is_some(), cx.config);
        let limit = match self.loads.iter().map(|load| load.max_len).min() {
            Some(limit) => limit as u32,
            None if cx.config.resend_for.is_none() => 0,
            None => limit_without_link(cx.config),
        };
        if len > limit as usize {
            return Err(Refusal::TooLarge { limit });
        }
        let fits = self.loads.iter().all(|load| load.fits_batched(len));
        let object = if may_batch && fits {
            if !self.batch.has_room(request.realm, len) {
                self.sign_batch(cx);
            }
            (self.batch).encode(&draft, key.zip(Some(cx.entropy)), signer);
            Ok(None)
        } else {
            let seal = key.map(|key| cx.seal(key));
            sign_draft(&draft, seal.as_ref(), signer, len).map(Some)
        };
        let object = object.map_err(|error| match error {
            SealError::Signer => Refusal::Signer,
            SealError::TooLong => Refusal::TooLarge { limit },
        })?;
        self.sequences
            .commit(request.realm, &request.topic, request.one, number);
        let is_provisional = self.clock.is_undecided() && !self.sequences.has_stored_epoch();
        Ok(Outgoing {
            provisional: is_provisional.then(|| Provisional::new(cx.now, request, number.seq, key)),
            object,
            single_len: len,
            epoch: number.epoch,
            route: if request.one { Route::One } else { Route::All },
        })
    }

    /// Queues a publication on the chosen links. If it must wait, or a carrier cannot take it
    /// now, `reassign` sends it later.
    pub(super) fn send(
        &mut self,
        cx: &mut SendContext<'_>,
        mut unsettled: Unsettled,
        departure: Departure,
    ) -> Ticket {
        let must_wait = departure == Departure::Later;
        let (epoch, is_ordered) = (unsettled.outgoing.epoch, unsettled.is_ordered());
        let mut sent = 0;
        let ticket = self.unsettled.insert_with(|ticket| {
            self.timers.insert(unsettled.deadline, ticket);
            if unsettled.outgoing.object.is_none() {
                self.batch.add(ticket);
            }
            for load in &self.loads {
                if !must_wait && !self.pauses.contains(load.link, epoch) {
                    sent += 1;
                    unsettled.add_link(load.link);
                    cx.send(load.link, ticket, &unsettled);
                }
            }
            unsettled
        });
        if must_wait || is_ordered && sent < self.carriers.len(cx.config.replication_factor) {
            self.request_link(ticket);
        }
        ticket
    }

    /// Signs the pending batch. If the signer fails, the publications leave their links and settle
    /// at their deadlines.
    pub(crate) fn sign_batch(&mut self, cx: &mut SendContext<'_>) {
        if self.batch.is_empty() {
            return;
        }
        self.batch.seal(cx.entropy);
        for (ticket, object) in self.batch.sign(&*cx.config.signer.0) {
            let Some(unsettled) = self.unsettled.get_mut(ticket) else {
                continue;
            };
            if object.is_none() {
                self.signatures_failed += 1;
                for link in unsettled.awaiting().collect::<Vec<_>>() {
                    cx.links.withdraw(link, ticket);
                    unsettled.handle_answer(link, Outcome::Unknown);
                }
                unsettled.decide(Outcome::Unknown);
            }
            unsettled.outgoing.object = object;
        }
    }
}

/// `reassign` refuses a publication if the station's limit turns out to be lower than this.
pub(super) fn limit_without_link(config: &ClientConfig) -> u32 {
    config.max_frame.max(DEFAULT_MAX_FRAME) - MAX_HEAD as u32
}
