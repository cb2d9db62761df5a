//! Drafts a publication and holds it once it is encoded. It is signed again if its epoch changes,
//! or if a link cannot take its batch signature.
//!
//! A station asks for single signatures when a subscriber does not accept batches. `SinglySigned`
//! remembers that for `SINGLY_FOR`, after which the sequence tries batches again.

use alloc::boxed::Box;

use bytes::Bytes;

use super::SendContext;
use crate::NodeId;
use crate::api::request::Publish;
use crate::base::time::{Instant, Now, WallMs};
use crate::client::batch::{SINGLY_FOR, SealingKey, sign_draft, sign_encoded};
use crate::client::config::ClientConfig;
use crate::client::types::Signed;
use crate::collections::btree::BTreeMap;
use crate::crypto::{SignError, Signer, Subkey};
use crate::journal::record;
use crate::rules::sequences::SequenceNumber;
use crate::wire::{Body, Draft, Object, Route};

/// An encoded publication.
#[derive(Debug)]
pub(super) struct Outgoing {
    /// `None` until its batch is signed.
    pub(super) object: Option<Bytes>,
    /// The length of the singly signed object.
    pub(super) single_len: usize,
    /// Identifies the sequence, because a client never starts two in one epoch.
    pub(super) epoch: u64,
    pub(super) route: Route,
    /// Present while the epoch can still change.
    pub(super) provisional: Option<Box<Provisional>>,
}

impl Outgoing {
    pub(super) fn signed(&self) -> Option<Signed<'_>> {
        let (object, route) = (self.object.as_ref()?, self.route);
        Some(Signed { object, route })
    }

    /// Replaces a batch signature with a single signature over the same content.
    pub(super) fn sign_singly(&mut self, signer: &dyn Signer) -> Result<(), SignError> {
        let object = Object::parse(self.object.as_ref().ok_or(SignError)?).or(Err(SignError))?;
        if object.is_batch_signed() {
            self.object = Some(sign_encoded(object.tbs, signer)?);
        }
        Ok(())
    }

    /// Signs a provisional publication again in another epoch. It has no object if that fails.
    pub(super) fn renumber(&mut self, cx: &mut SendContext<'_>, node: NodeId, epoch: u64) {
        let Some(provisional) = self.provisional.take() else {
            return;
        };
        let (request, made_at, seq) = (&provisional.request, provisional.made_at, provisional.seq);
        let number = |epoch| SequenceNumber { epoch, seq };
        record!(cx, {
            let fact = Fact::requested(made_at, request, node, number(self.epoch));
            Entry::Renumbered(fact, epoch)
        });
        let ttl_ms = request.ttl_left_ms(made_at).ok().flatten();
        let draft = draft(node, made_at.wall, request, number(epoch), ttl_ms);
        let seal = (provisional.key.as_ref()).map(|(id, subkey)| cx.seal((*id, subkey)));
        let len = object_len(&draft, seal.is_some(), cx.config);
        self.object = sign_draft(&draft, seal.as_ref(), &*cx.config.signer.0, len).ok();
        (self.single_len, self.epoch) = (len, epoch);
    }
}

/// What it takes to encode a publication again.
#[derive(Debug)]
pub(super) struct Provisional {
    request: Publish,
    made_at: Now,
    seq: u64,
    key: Option<([u8; 8], Box<Subkey>)>,
}

impl Provisional {
    #[cold]
    pub(super) fn new(
        made_at: Now,
        request: &Publish,
        seq: u64,
        key: Option<SealingKey<'_>>,
    ) -> Box<Self> {
        Box::new(Self {
            request: request.clone(),
            made_at,
            seq,
            key: key.map(|(key_id, subkey)| (key_id, subkey.to_boxed())),
        })
    }
}

#[inline]
pub(super) fn draft(
    publisher: NodeId,
    published_at: WallMs,
    request: &Publish,
    number: SequenceNumber,
    ttl_ms: Option<u32>,
) -> Draft<'_> {
    Draft {
        realm: request.realm,
        topic: &request.topic,
        publisher,
        epoch: Some(number.epoch),
        seq: number.seq,
        published_at,
        ttl_ms,
        one: request.one,
        body: Body::Payload(&request.payload),
    }
}

/// The length of the singly signed object.
#[inline]
pub(super) fn object_len(draft: &Draft<'_>, is_sealed: bool, config: &ClientConfig) -> usize {
    match is_sealed {
        true => draft.sealed_object_len(config.signer.0.profile()),
        false => draft.object_len(config.signer.0.profile()),
    }
}

/// The sequences for which a station has asked for single signatures, by epoch.
#[derive(Debug, Default)]
pub(super) struct SinglySigned(BTreeMap<u64, Instant>);

impl SinglySigned {
    /// Adds a sequence. Beyond `limit`, the oldest sequence returns to batches early.
    pub(super) fn insert(&mut self, now: Instant, epoch: u64, limit: usize) {
        self.0.insert(epoch, now.saturating_add(SINGLY_FOR));
        if self.0.len() > limit {
            self.0.pop_first();
        }
    }

    pub(super) fn contains(&self, now: Instant, epoch: u64) -> bool {
        self.0.get(&epoch).is_some_and(|until| now < *until)
    }

    pub(super) fn memory(&self) -> usize {
        2 * self.0.len() * size_of::<(u64, Instant)>()
    }
}
