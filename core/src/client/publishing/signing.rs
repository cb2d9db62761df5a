//! Holds an encoded publication, and signs it singly if it cannot join a batch.
//!
//! A station asks for single signatures when a subscriber does not accept batches. `SinglySigned`
//! remembers that for `SINGLY_FOR`, after which the sequence tries batches again.

use alloc::boxed::Box;

use bytes::Bytes;

use super::provisional::Provisional;
use crate::base::time::Instant;
use crate::client::batch::{SINGLY_FOR, sign_encoded};
use crate::client::types::Signed;
use crate::collections::btree::BTreeMap;
use crate::crypto::{SignError, Signer};
use crate::wire::{Object, Route};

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
