//! Encodes publications and signs them, singly or in batches.
//!
//! A signature costs far more than a hash, so `PendingBatch` collects the bytes to be signed
//! (`tbs`) of several publications and signs one hash tree over them. Each *member* still becomes
//! an object that can be verified alone. A batch has one realm and a limited size: the caller
//! checks `has_room`, and signs the batch first if there is none. If the signer fails, no member
//! gets an object.
//!
//! A station asks for single signatures when a subscriber does not accept batches. `SinglySigned`
//! remembers that for `SINGLY_FOR`, after which the sequence tries batches again.

use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;

use super::buffers::Buffers;
use crate::RealmId;
use crate::base::time::{Duration, Instant};
use crate::client::types::Signed;
use crate::collections::btree::BTreeMap;
use crate::crypto::{Seal, SealError, SignError, Signer, hash_all};
use crate::wire::object::{PUBLICATION_LABEL, sign_object};
use crate::wire::{BatchTree, Draft, MAX_BATCH, Object, Route};

/// A batch is full at this size. Hashing it then costs far more than signing it.
const MAX_BATCH_BYTES: usize = 1024 * 1024;

/// A longer publication is signed singly, because it would leave little room for others.
pub(super) const MAX_MEMBER_BYTES: usize = MAX_BATCH_BYTES / 4;

/// How long a sequence keeps single signatures after a station has asked for them.
const SINGLY_FOR: Duration = Duration::from_secs(60);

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

/// Returns the singly signed object, which has `len` bytes.
pub(super) fn sign_draft(
    draft: &Draft<'_>,
    seal: Option<&Seal<'_>>,
    signer: &dyn Signer,
    len: usize,
) -> Result<Bytes, SealError> {
    let mut object = Vec::with_capacity(len);
    match seal {
        Some(seal) => draft.sign_sealed(signer, seal, &mut object)?,
        None => draft.sign(signer, &mut object)?,
    }
    Ok(object.into())
}

fn sign_encoded(tbs: &[u8], signer: &dyn Signer) -> Result<Bytes, SignError> {
    // The key, the signature and their framing take less than 128 bytes.
    let mut object = Vec::with_capacity(tbs.len() + 128);
    sign_object(&mut object, signer, PUBLICATION_LABEL, tbs.len(), |out| {
        out.extend_from_slice(tbs);
        Ok::<(), SignError>(())
    })?;
    Ok(object.into())
}

/// Publications of one realm that wait for a common signature.
#[derive(Debug)]
pub(super) struct PendingBatch<Id> {
    realm: Option<RealmId>,
    /// The `tbs` of all members.
    encoded: Vec<u8>,
    members: Vec<(Id, Range<usize>)>,
    buffers: Buffers,
}

impl<Id> Default for PendingBatch<Id> {
    fn default() -> Self {
        Self {
            realm: None,
            encoded: Vec::new(),
            members: Vec::new(),
            buffers: Buffers::default(),
        }
    }
}

impl<Id> PendingBatch<Id> {
    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(super) fn has_room(&self, realm: RealmId, len: usize) -> bool {
        self.realm == Some(realm)
            && self.members.len() < MAX_BATCH
            && self.end() + len <= MAX_BATCH_BYTES
    }

    /// Frees the memory that large batches have used.
    pub(super) fn sweep(&mut self) {
        self.buffers = Buffers::default();
        self.encoded.truncate(self.end());
        self.encoded.shrink_to_fit();
    }

    pub(super) fn needs_sweep(&self) -> bool {
        !self.buffers.is_empty()
    }

    /// The end of the last member in `encoded`.
    fn end(&self) -> usize {
        self.members.last().map_or(0, |(_, range)| range.end)
    }

    /// Encodes a publication. It becomes a member with the next call of `add`.
    pub(super) fn encode(
        &mut self,
        draft: &Draft<'_>,
        seal: Option<&Seal<'_>>,
        signer: &dyn Signer,
    ) -> Result<(), SealError> {
        self.realm = Some(draft.realm);
        self.encoded.truncate(self.end());
        match seal {
            Some(seal) => draft.encode_sealed_tbs(signer.profile(), seal, &mut self.encoded)?,
            None => draft.encode_tbs(signer.profile(), &mut self.encoded),
        }
        Ok(())
    }

    pub(super) fn add(&mut self, id: Id) {
        self.members.push((id, self.end()..self.encoded.len()));
    }

    /// Empties the batch. Returns each member with its object, or with `None` if the signer failed.
    pub(super) fn sign(
        &mut self,
        signer: &dyn Signer,
    ) -> impl Iterator<Item = (Id, Option<Bytes>)> {
        let mut objects = self.objects(signer).unwrap_or_default().into_iter();
        self.members
            .drain(..)
            .map(move |(id, _)| (id, objects.next()))
    }

    fn objects(&mut self, signer: &dyn Signer) -> Result<Vec<Bytes>, SignError> {
        let members = || {
            self.members
                .iter()
                .map(|(_, range)| &self.encoded[range.clone()])
        };
        if self.members.len() < 2 {
            return members().map(|tbs| sign_encoded(tbs, signer)).collect();
        }
        let tree = BatchTree::new(hash_all(members()));
        let batch = tree.ok_or(SignError)?.sign(signer)?;
        let lengths = members()
            .enumerate()
            .map(|(index, tbs)| batch.object_len(index, tbs.len()));
        let lengths: Vec<usize> = lengths.collect();
        // The objects share one allocation.
        let mut objects = self.buffers.fill(lengths.iter().sum(), |out| {
            for (index, tbs) in members().enumerate() {
                batch.write_object(index, tbs, out);
            }
        });
        Ok(lengths.iter().map(|len| objects.split_to(*len)).collect())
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
