//! Signs and sends the publications that come from an outbox, the publisher's queue on disk.
//!
//! They differ from other publications in two ways. They already have their sequence numbers, and
//! signing is a separate step, because the outbox stores the signed bytes before they are sent.
//!
//! The outbox first has a series of messages signed by `Signing`, which returns the bytes or a
//! refusal for each. It later passes the bytes to `send_stored`, and collects the results from
//! `StoredOutcomes`, which wakes it. A *row* names a publication by its queue in the outbox and its
//! index there. If the time for resending one row runs out, all unsettled rows of its queue go back
//! to the outbox, so that none of them overtakes it.

use alloc::vec::Vec;
use core::task::Waker;

use bytes::Bytes;

use super::send::{Departure, SMALL_PAYLOAD, limit_without_link};
use super::signing::{Outgoing, draft, object_len};
use super::unsettled::{Audience, Resend, Unsettled};
use super::{Publishing, SendContext};
use crate::api::request::Publish;
use crate::base::time::WallMs;
use crate::client::batch::sign_draft;
use crate::client::batch::{PendingBatch, SealingKey};
use crate::client::config::{Batches, ClientConfig};
use crate::client::types::{Numbered, Settled, StoredPublication};
use crate::rules::sequences::SequenceNumber;
use crate::wire::{NUMBER_LIMIT, Object, Route};
use crate::{NodeId, Refusal};

/// The outcomes that the outbox has not taken yet. Its window limits their number.
#[derive(Debug, Default)]
pub(crate) struct StoredOutcomes {
    settled: Vec<Settled>,
    waker: Option<Waker>,
}

impl StoredOutcomes {
    pub(super) fn add(&mut self, settled: Settled) {
        self.settled.push(settled);
        self.wake();
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.settled.is_empty()
    }

    pub(crate) fn take(&mut self, waker: &Waker) -> Vec<Settled> {
        self.waker = Some(waker.clone());
        core::mem::take(&mut self.settled)
    }

    pub(crate) fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

/// Signs a series of stored facts, in batches if the client makes any.
#[derive(Debug)]
pub(crate) struct Signing {
    node: NodeId,
    /// Its members are indices of `results`.
    batch: PendingBatch<usize>,
    results: Vec<Result<Bytes, Refusal>>,
}

impl Signing {
    pub(crate) fn new(node: NodeId) -> Self {
        Self {
            node,
            batch: PendingBatch::default(),
            results: Vec::new(),
        }
    }

    pub(crate) fn add(
        &mut self,
        cx: &mut SendContext<'_>,
        fact: &Numbered<'_>,
        key: Result<Option<SealingKey<'_>>, Refusal>,
    ) {
        let result = key.and_then(|key| self.sign(cx, fact, key));
        self.results.push(result);
    }

    /// Signs a fact singly, or adds it to the batch. In that case the returned error is a
    /// placeholder, which `sign_batch` replaces with the object.
    fn sign(
        &mut self,
        cx: &mut SendContext<'_>,
        fact: &Numbered<'_>,
        key: Option<SealingKey<'_>>,
    ) -> Result<Bytes, Refusal> {
        if cx.now.wall.as_millis() == 0 {
            return Err(Refusal::UnsetClock);
        }
        let signer = &*cx.config.signer.0;
        let ttl_ms = fact.request.ttl_ms()?;
        let draft = draft(self.node, cx.now.wall, &fact.request, fact.number, ttl_ms);
        let len = object_len(&draft, key.is_some(), cx.config);
        if cx.config.batches != Batches::Sign {
            let seal = key.map(|key| cx.seal(key));
            return sign_draft(&draft, seal.as_ref(), signer, len).or(Err(Refusal::Signer));
        }
        if !self.batch.has_room(draft.realm, len) {
            self.sign_batch(cx);
        }
        (self.batch).encode(&draft, key.zip(Some(cx.entropy)), signer);
        self.batch.add(self.results.len());
        Err(Refusal::Signer)
    }

    fn sign_batch(&mut self, cx: &mut SendContext<'_>) {
        self.batch.seal(cx.entropy);
        for (index, object) in self.batch.sign(&*cx.config.signer.0) {
            self.results[index] = object.ok_or(Refusal::Signer);
        }
    }

    /// Returns a result for each fact, in order.
    pub(crate) fn finish(mut self, cx: &mut SendContext<'_>) -> Vec<Result<Bytes, Refusal>> {
        self.sign_batch(cx);
        self.results
    }
}

impl Publishing {
    /// Checks a request against the size limit of a node without a link. It assumes the longest
    /// number and date.
    pub(crate) fn check_storable(
        &self,
        config: &ClientConfig,
        request: &Publish,
        is_sealed: bool,
    ) -> Result<(), Refusal> {
        let (most, limit) = (NUMBER_LIMIT - 1, limit_without_link(config));
        let number = SequenceNumber {
            epoch: most,
            seq: most,
        };
        let ttl_ms = request.ttl_ms()?;
        let draft = draft(self.node, WallMs::new(most), request, number, ttl_ms);
        match object_len(&draft, is_sealed, config) <= limit as usize {
            true => Ok(()),
            false => Err(Refusal::TooLarge { limit }),
        }
    }

    /// Sends and resends a signed publication like any other.
    pub(crate) fn send_stored(
        &mut self,
        cx: &mut SendContext<'_>,
        stored: StoredPublication,
    ) -> Result<(), Refusal> {
        let object = Object::parse(&stored.object).or(Err(Refusal::Signer))?;
        let (len, epoch) = (object.single_len(), stored.epoch);
        self.choose_links(cx, false);
        let is_batched = stored.may_batch
            && object.is_batch_signed()
            && self.loads.iter().all(|load| load.fits_batched(len))
            && !self.singly.contains(cx.now.mono, epoch);
        let departure = self.check_room(cx, epoch, is_batched && len <= SMALL_PAYLOAD)?;
        let mut outgoing = Outgoing {
            object: Some(stored.object),
            single_len: len,
            epoch,
            route: Route::All,
            provisional: None,
        };
        if !is_batched {
            let signer = &*cx.config.signer.0;
            outgoing.sign_singly(signer).or(Err(Refusal::Signer))?;
        }
        self.last_rank += 1;
        let duration = cx.config.resend_for.unwrap_or_default();
        let resend = Resend {
            rank: self.last_rank,
            until: cx.now.mono.saturating_add(duration.min(stored.time_left)),
        };
        let mut unsettled = Unsettled::new(cx.now.mono, outgoing, None, Some(resend));
        unsettled.audience = Audience::Outbox(stored.row.0, stored.row.1);
        unsettled.is_repeat = stored.is_repeat;
        // `reassign` finds a link that can read it, or refuses it.
        let fits = self.loads.iter().all(|load| len <= load.max_len);
        if fits {
            self.send(cx, unsettled, departure);
        } else {
            self.send(cx, unsettled, Departure::Later);
            self.reassign(cx);
        }
        Ok(())
    }

    /// Settles the publications of one queue of the outbox now, or with `None` those of all.
    pub(crate) fn recall_stored(&mut self, cx: &mut SendContext<'_>, queue: Option<u32>) {
        for ticket in self.unsettled.handles() {
            let of = self.unsettled.get(ticket).and_then(Unsettled::queue);
            if of.is_some() && (queue.is_none() || queue == of) {
                self.settle(cx, ticket);
            }
        }
        self.reassign(cx);
    }
}
