//! Signs publications, singly or several at once, for both `publishing` and `calls`.
//!
//! A signature costs far more than a hash, so `PendingBatch` collects the bytes to be signed
//! (`tbs`) of several publications and signs one hash tree over them. Each *member* still becomes
//! an object that can be verified alone. A batch has one realm and a limited size: the caller
//! checks `has_room`, and signs the batch first if there is none. If the signer fails, no member
//! gets an object.
//!
//! A lone member gets a single signature, unless it is long. Ed25519 hashes its message twice to
//! sign it and once to verify it, beside the hash that names a publication. In a batch, that last
//! hash is the only pass over the bytes.

mod buffers;
mod seals;

use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;

use self::buffers::Buffers;
use self::seals::PendingSeals;
use crate::base::rng::Entropy;
use crate::crypto::{Seal, SealError, SignError, Signer, Subkey, hash_all};
use crate::wire::object::{PUBLICATION_LABEL, sign_object};
use crate::wire::{BatchTree, Draft, MAX_BATCH};
use crate::{Duration, PublicationHash, RealmId};

/// A batch is full at this size. Hashing it then costs far more than signing it.
const MAX_BATCH_BYTES: usize = 1024 * 1024;

/// From this length of its `tbs` on, a lone member is signed as a batch of two.
const LONG_BYTES: usize = 32 * 1024;
/// The second leaf of such a batch. Nobody can find a publication with this hash.
const FILLER: PublicationHash = PublicationHash::new([0; 48]);

/// How long a client keeps to single signatures after a station has asked for them.
pub(super) const SINGLY_FOR: Duration = Duration::from_secs(60);

/// The id of a group key and this node's subkey for it.
pub(super) type SealingKey<'a> = ([u8; 8], &'a Subkey);

/// Publications of one realm that wait for a common signature.
#[derive(Debug)]
pub(super) struct PendingBatch<Id> {
    realm: Option<RealmId>,
    /// The `tbs` of all members.
    encoded: Vec<u8>,
    members: Vec<(Id, Range<usize>)>,
    seals: PendingSeals,
    buffers: Buffers,
}

impl<Id> Default for PendingBatch<Id> {
    fn default() -> Self {
        Self {
            realm: None,
            encoded: Vec::new(),
            members: Vec::new(),
            seals: PendingSeals::default(),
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
        self.seals.sweep();
    }

    pub(super) fn needs_sweep(&self) -> bool {
        !self.buffers.is_empty() || self.encoded.capacity() > 2 * MAX_BATCH_BYTES
    }

    /// The end of the last member in `encoded`.
    fn end(&self) -> usize {
        self.members.last().map_or(0, |(_, range)| range.end)
    }

    /// Encodes a publication, which must then become a member through `add`. With a key, its
    /// payload stays in the clear until [`seal`](Self::seal), or until another key comes.
    pub(super) fn encode(
        &mut self,
        draft: &Draft<'_>,
        key: Option<(SealingKey<'_>, &mut Entropy)>,
        signer: &dyn Signer,
    ) {
        self.realm = Some(draft.realm);
        self.encoded.truncate(self.end());
        let Some(((key_id, subkey), entropy)) = key else {
            return draft.encode_tbs(signer.profile(), &mut self.encoded);
        };
        if !self.seals.accepts(subkey) {
            self.seal(entropy);
        }
        if let Some(body) = draft.encode_open_tbs(signer.profile(), &key_id, &mut self.encoded) {
            self.seals.add(subkey, &draft.place(key_id), body);
        }
    }

    /// Encrypts the payloads that wait for it, and wipes the copy of their key.
    pub(super) fn seal(&mut self, entropy: &mut Entropy) {
        self.seals.seal(&mut self.encoded, entropy);
    }

    pub(super) fn add(&mut self, id: Id) {
        self.members.push((id, self.end()..self.encoded.len()));
    }

    /// Empties the batch. Returns each member with its object, or with `None` if the signer failed.
    /// If a member has a key, call [`seal`](Self::seal) first.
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
        self.seals.finish().then_some(()).ok_or(SignError)?;
        let members = || {
            self.members
                .iter()
                .map(|(_, range)| &self.encoded[range.clone()])
        };
        let is_lone = self.members.len() < 2;
        if is_lone && self.end() < LONG_BYTES {
            return members().map(|tbs| sign_encoded(tbs, signer)).collect();
        }
        let tree = BatchTree::new(hash_all(members()).chain(is_lone.then_some(FILLER)));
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

/// Signs drafts in as few batches as their realms and sizes allow, and passes each object to
/// `emit` with the index of its draft. If the signer fails, that batch has no objects.
pub(super) fn sign_together(
    mut drafts: Vec<(usize, Draft<'_>)>,
    signer: &dyn Signer,
    mut emit: impl FnMut(usize, &[u8]),
) {
    let mut sign = |batch: &mut PendingBatch<usize>| {
        let signed = (batch.sign(signer)).filter_map(|(index, object)| Some((index, object?)));
        signed.for_each(|(index, object)| emit(index, &object));
    };
    let mut batch = PendingBatch::default();
    while let Some(realm) = drafts.first().map(|(_, draft)| draft.realm) {
        for (index, draft) in drafts.extract_if(.., |(_, draft)| draft.realm == realm) {
            if !batch.has_room(realm, draft.object_len(signer.profile())) {
                sign(&mut batch);
            }
            batch.encode(&draft, None, signer);
            batch.add(index);
        }
    }
    sign(&mut batch);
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

pub(super) fn sign_encoded(tbs: &[u8], signer: &dyn Signer) -> Result<Bytes, SignError> {
    // The key, the signature and their framing take less than 128 bytes.
    let mut object = Vec::with_capacity(tbs.len() + 128);
    sign_object(&mut object, signer, PUBLICATION_LABEL, tbs.len(), |out| {
        out.extend_from_slice(tbs);
        Ok::<(), SignError>(())
    })?;
    Ok(object.into())
}
