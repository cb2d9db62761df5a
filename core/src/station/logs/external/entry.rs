//! Encodes and parses the entries in which stations store publications on a *backbone*, a shared
//! external log such as NATS JetStream. An entry has this layout:
//!
//! ```text
//! "TIDINGS" ‖ 01 ‖ writer (8) ‖ number (8) ‖ { length (4) ‖ publication }
//! ```
//!
//! A *marker* takes the place of a publication. It says that the log has lost entries which were
//! stored up to a time: `"ROLLBACK" ‖ Unix ms (8)`.
//!
//! An entry is one message on a backbone, and one without publications is a heartbeat. Others can
//! write to the backbone, so `Decoder` does not trust it. It leaves out anything that is not a
//! well-formed publication of the realm, and marks the entry as damaged, which gives readers a gap.
//! Signatures are checked only when a subscriber wants the publication. `Recent` recognises the
//! copies that retries, and publishers with several stations, put into the log.
//!
//! The type `RunId` serves for two values of 8 bytes here: the random id of a writer, and the hash
//! of an entry, which a subscriber's *checked position* carries so that any station can check where
//! it resumes.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};

use bytes::Bytes;
use sha2::{Digest, Sha256};

use crate::backbone::Entry;
use crate::code::ObjectFault;
use crate::collections::btree::BTreeSet;
use crate::crypto::Profile;
use crate::diagnostic::FaultCounts;
use crate::rules::verifier::Verifier;
use crate::station::logs::usage::{Charge, day_of};
use crate::store::DatedRank;
use crate::wire::Publication;
use crate::{RealmId, RunId, WallMs};

const MAGIC: &[u8; 8] = b"TIDINGS\x01";
const MARKER: &[u8; 8] = b"ROLLBACK";
const HEADER_BYTES: usize = 24;
pub(super) const LENGTH_BYTES: usize = 4;
/// The bytes that an entry adds to a single publication.
pub(in crate::station) const ENTRY_OVERHEAD: usize = HEADER_BYTES + LENGTH_BYTES;
/// The offsets per entry. The first one stands for the place before its publications.
pub(super) const OFFSETS: u64 = 1024;
pub(super) const MAX_PUBLICATIONS: usize = OFFSETS as usize - 1;
/// The fewest publications that [`Recent`] remembers.
pub(super) const RECENT: usize = 4096;

/// Starts an entry. `writer` and `number` make it unique.
pub(super) fn begin(writer: RunId, number: u64) -> Vec<u8> {
    [*MAGIC, *writer.as_bytes(), number.to_be_bytes()].concat()
}

pub(super) fn push(entry: &mut Vec<u8>, object: &[u8]) {
    entry.extend_from_slice(&(object.len() as u32).to_be_bytes());
    entry.extend_from_slice(object);
}

pub(super) fn marker(until: WallMs) -> Vec<u8> {
    [*MARKER, until.as_millis().to_be_bytes()].concat()
}

pub(super) fn parse_marker(object: &[u8]) -> Option<WallMs> {
    let millis = object.strip_prefix(MARKER)?.try_into().ok()?;
    Some(WallMs::new(u64::from_be_bytes(millis)))
}

pub(super) fn split(entry: &[u8]) -> Option<Vec<&[u8]>> {
    let mut rest = entry.get(HEADER_BYTES..)?;
    let mut objects = Vec::new();
    while !rest.is_empty() && objects.len() < MAX_PUBLICATIONS {
        let (length, tail) = rest.split_first_chunk()?;
        let (object, tail) = tail.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        objects.push(object);
        rest = tail;
    }
    (entry.starts_with(MAGIC) && rest.is_empty()).then_some(objects)
}

/// The hash in a checked position. The header is unique, so it stands for the whole entry.
pub(super) fn check(entry: &Entry) -> RunId {
    let digest = Sha256::new_with_prefix(entry.stored_at.as_millis().to_be_bytes())
        .chain_update(entry.bytes.get(..HEADER_BYTES).unwrap_or(&entry.bytes))
        .finalize();
    RunId::new(core::array::from_fn(|index| digest[index]))
}

/// A well-formed publication. It is verified when a subscriber first wants it.
#[derive(Debug)]
pub(super) struct Item {
    pub(super) object: Bytes,
    pub(super) topic: Arc<str>,
    pub(super) expires_at: WallMs,
    /// A hash of the whole object, including its signature.
    pub(super) digest: u128,
    /// Whether the same object is known to stand earlier in the log.
    pub(super) is_copy: bool,
    pub(super) rank: Option<DatedRank>,
    is_verified: AtomicBool,
}

impl Item {
    pub(super) fn verify(&self, verifier: &mut Verifier) -> Result<(), ObjectFault> {
        if !self.is_verified.load(Relaxed) {
            verifier.verify_object(&self.object)?;
            self.is_verified.store(true, Relaxed);
        }
        Ok(())
    }

    /// A copy that does not keep the whole entry in memory.
    pub(super) fn detached(&self) -> Self {
        Self {
            object: Bytes::copy_from_slice(&self.object),
            topic: Arc::clone(&self.topic),
            is_verified: self.is_verified.load(Relaxed).into(),
            ..*self
        }
    }
}

#[derive(Debug)]
pub(super) struct ParsedEntry {
    pub(super) sequence: u64,
    pub(super) check: RunId,
    pub(super) stored_at: WallMs,
    pub(super) items: Vec<Item>,
    /// Whether the entry held anything but well-formed publications and a marker.
    pub(super) damaged: bool,
    /// The time in its marker.
    pub(super) lost_until: Option<WallMs>,
    pub(super) memory: usize,
}

/// Parses entries.
pub(in crate::station) struct Decoder<'a> {
    pub(in crate::station) profile: Profile,
    pub(in crate::station) batch_signatures: bool,
    pub(in crate::station) wall: WallMs,
    pub(in crate::station) faults: &'a mut FaultCounts,
}

impl Decoder<'_> {
    /// `is_own` means that this station has verified exactly these bytes before it appended them.
    pub(super) fn decode(
        &mut self,
        realm: RealmId,
        entry: &Entry,
        is_own: bool,
        recent: &mut Recent,
    ) -> ParsedEntry {
        // An entry with another layout counts as one malformed publication.
        let objects = split(&entry.bytes).unwrap_or_else(|| alloc::vec![&[][..]]);
        let mut items: Vec<Item> = Vec::with_capacity(objects.len());
        let mut memory =
            size_of::<ParsedEntry>() + entry.bytes.len() + objects.len() * size_of::<Item>();
        let lost_until = objects.first().and_then(|first| parse_marker(first));
        let objects = &objects[usize::from(lost_until.is_some())..];
        for object in objects {
            let parsed = self.parse(realm, object);
            let Ok(publication) = parsed.inspect_err(|fault| self.faults.add(*fault)) else {
                continue;
            };
            let digest = Sha256::digest(object);
            let digest = u128::from_be_bytes(core::array::from_fn(|index| digest[index]));
            let topic = match items.last() {
                Some(last) if *last.topic == *publication.topic => Arc::clone(&last.topic),
                _ => {
                    memory += publication.topic.len();
                    publication.topic.into()
                }
            };
            items.push(Item {
                object: entry.bytes.slice_ref(object),
                topic,
                expires_at: publication.expires_at(),
                digest,
                is_copy: !recent.insert(digest),
                rank: DatedRank::of(&publication),
                is_verified: is_own.into(),
            });
        }
        ParsedEntry {
            sequence: entry.sequence,
            check: check(entry),
            stored_at: entry.stored_at.min(self.wall),
            damaged: items.len() < objects.len(),
            lost_until,
            items,
            memory,
        }
    }

    /// What a publication of today uses of its publisher's quota.
    pub(super) fn charge(&self, item: &Item) -> Option<Charge> {
        let publisher = match item.rank {
            Some(dated) => dated.rank.publisher,
            None => {
                Publication::parse(&item.object, self.profile)
                    .ok()?
                    .publisher
            }
        };
        Some(Charge {
            publisher,
            day: day_of(self.wall),
            bytes: item.object.len() as u64,
        })
    }

    fn parse<'a>(&self, realm: RealmId, object: &'a [u8]) -> Result<Publication<'a>, ObjectFault> {
        let publication = Publication::parse(object, self.profile)?;
        let wrong_form = publication.batch.is_some() && !self.batch_signatures;
        if publication.realm != realm || publication.one || wrong_form {
            return Err(ObjectFault::Malformed);
        }
        Ok(publication)
    }
}

/// The digests of the latest publications. Subscribers drop the copies that are further apart.
#[derive(Debug, Default)]
pub(super) struct Recent {
    newer: BTreeSet<u128>,
    older: BTreeSet<u128>,
}

impl Recent {
    /// Returns whether the digest is new.
    pub(super) fn insert(&mut self, digest: u128) -> bool {
        if self.newer.len() == RECENT {
            self.older = core::mem::take(&mut self.newer);
        }
        !self.older.contains(&digest) && self.newer.insert(digest)
    }

    pub(super) fn memory(&self) -> usize {
        (self.newer.len() + self.older.len()) * 2 * size_of::<u128>()
    }
}
