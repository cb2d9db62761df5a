//! Numbers and signs the publications of an embedded node.
//!
//! Subscribers detect losses and copies by these numbers. Each topic counts from 1 within an
//! *epoch*, which tells the node's runs apart. The epoch comes from the wall clock and exceeds all
//! earlier ones that the node knows of. `next_number` only proposes a number, and `commit` uses it
//! up, so a refused publication leaves no hole. If the device stores its epoch, a new one is
//! refused with `EpochNotKept` until it is stored, so that a reboot cannot reuse a number. It then
//! also has a random offset, because a restored image turns the stored epoch back. Topics are never
//! evicted, so one beyond `TOPICS` is refused with `TooManyTopics`.

use heapless::LinearMap;
use sha2::{Digest, Sha256};

use super::Refusal;
use crate::crypto::{Seal, Signer};
use crate::rules::epoch_spread::spread;
use crate::wire::cbor::SliceSink;
use crate::wire::object::{PUBLICATION_LABEL, sign_tbs, write_object};
use crate::wire::{Draft, NUMBER_LIMIT};
use crate::{RealmId, WallMs};

/// The hash of a realm and a topic. It is smaller than a copy of the topic, and borrows nothing.
type Topic = [u8; 32];

pub(super) fn sequence_of(realm: RealmId, topic: &str) -> Topic {
    let hash = Sha256::new().chain_update(realm.as_bytes());
    hash.chain_update(topic).finalize().into()
}

pub(super) struct Numbering<const TOPICS: usize> {
    /// The last `(epoch, seq)` of each topic.
    sequences: LinearMap<Topic, (u64, u64), TOPICS>,
    last_epoch: u64,
    /// The greatest epoch that the device has stored.
    kept: u64,
    /// Chooses the offset. Without a stored epoch it is 0, because an offset could then put a run
    /// behind the one before it.
    random: u32,
}

impl<const TOPICS: usize> Numbering<TOPICS> {
    pub(super) fn new(stored_epoch: Option<u64>, random: u32) -> Self {
        Self {
            sequences: LinearMap::new(),
            last_epoch: stored_epoch.unwrap_or(0),
            kept: stored_epoch.unwrap_or(u64::MAX),
            random: stored_epoch.map_or(0, |_| random),
        }
    }

    pub(super) fn keep(&mut self, epoch: u64) {
        self.kept = self.kept.max(epoch);
    }

    /// The `(epoch, seq)` of the next publication on `topic`.
    pub(super) fn next_number(&self, wall: WallMs, topic: Topic) -> Result<(u64, u64), Refusal> {
        if let Some((epoch, seq)) = self.sequences.get(&topic) {
            return Ok((*epoch, seq + 1));
        }
        let clock = wall.as_millis().saturating_mul(1000);
        let least = clock.max(self.last_epoch.saturating_add(1));
        let offset = self.random % spread(least, wall) as u32;
        match least.saturating_add(offset.into()) {
            _ if self.sequences.is_full() => Err(Refusal::TooManyTopics),
            NUMBER_LIMIT.. => Err(Refusal::EpochsExhausted),
            epoch if self.kept <= self.last_epoch => Err(Refusal::EpochNotKept(epoch)),
            // The clock has advanced while the device stored the epoch.
            epoch => Ok((epoch.min(self.kept), 1)),
        }
    }

    /// Marks the `number` from `next_number` as used.
    pub(super) fn commit(&mut self, topic: Topic, number: (u64, u64)) {
        let stored = self.sequences.insert(topic, number).is_ok();
        debug_assert!(stored, "next_number checks for room");
        self.last_epoch = self.last_epoch.max(number.0);
    }
}

/// Writes the signed publication into `object`. `scratch` must be at least as long.
///
/// A publication that exceeds `room` is refused unsigned, because the caller will retry it.
pub(super) fn sign<'o>(
    draft: &Draft<'_>,
    seal: Option<&Seal<'_>>,
    signer: &dyn Signer,
    scratch: &mut [u8],
    object: &'o mut [u8],
    room: usize,
) -> Result<&'o [u8], Refusal> {
    let (profile, key) = (signer.profile(), signer.public_key());
    let len = match seal {
        Some(_) => draft.sealed_object_len(profile),
        None => draft.object_len(profile),
    };
    let excess = len.saturating_sub(object.len());
    let too_large = Refusal::TooLarge { excess };
    let object = object.get_mut(..len).ok_or(too_large)?;
    if len > room {
        return Err(Refusal::WouldBlock);
    }
    let mut sink = SliceSink::new(scratch);
    match seal {
        Some(seal) => draft
            .encode_sealed_tbs(profile, seal, &mut sink)
            .or(Err(too_large))?,
        None => draft.encode_tbs(profile, &mut sink),
    }
    let tbs_len = sink.finish().or(Err(too_large))?;
    let tbs = &scratch[..tbs_len];
    let signature = sign_tbs(signer, &key, PUBLICATION_LABEL, tbs).or(Err(Refusal::Signer))?;
    write_object(&mut SliceSink::new(object), &key, tbs, &signature);
    Ok(object)
}
