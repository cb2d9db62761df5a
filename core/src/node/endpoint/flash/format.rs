//! The bytes of records and slots. This is a stored format, so every later release must read it.
//!
//! Numbers are big-endian, and times are Unix milliseconds. Every version has this envelope, by
//! which an intact value of another version or node differs from a damaged one:
//!
//! ```text
//! version: 1 | the start of the node's id: 8 | body | checksum: 8
//! ```
//!
//! The checksum is the start of a SHA-256 over a *context* and the bytes before the checksum. The
//! context of a record is its key, in 16 bytes, so equal facts have different checksums. That of a
//! slot is the text `slot`. These are the bodies of version 1:
//!
//! ```text
//! record: realm: 32 | epoch: 8 | seq: 8 | stored at: 8 | ttl in ms, or all ones: 4
//!         | length of the group's prefix: 2 | length of the topic: 2 | topic | payload
//! slot:   number of slots: 1 | end of the quiet time, or 0: 8 | checksum of its record: 8
//!         | number of signatures: 1 | for each, published at: 8 and expires at: 8 | object
//! ```
//!
//! The object is the signed publication of the last signature, and may be absent. A slot without
//! signatures is free.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use sha2::{Digest, Sha256};

use crate::crypto::Profile;
use crate::outbox::{KEPT_SIGNATURES, Signature};
use crate::wire::{Body, Draft, NUMBER_LIMIT};
use crate::{Client, Duration, NodeId, Publish, RealmId, Refusal, WallMs};

const VERSION: u8 = 1;
const NODE_LEN: usize = 8;
const SLOT_CONTEXT: &[u8] = b"slot";
const NO_TTL: u32 = u32::MAX;
const ENVELOPE_LEN: usize = 1 + NODE_LEN + size_of::<Checksum>();
/// What a record needs beside its topic and its payload.
const RECORD_OVERHEAD: usize = ENVELOPE_LEN + 32 + 3 * 8 + 4 + 2 * 2;
/// The most that a slot needs beside its object.
const SLOT_OVERHEAD: usize =
    ENVELOPE_LEN + 1 + 8 + size_of::<Checksum>() + 1 + KEPT_SIGNATURES * 2 * 8;

pub(super) type Checksum = [u8; 8];

/// The stored form of a fact.
#[derive(Debug)]
pub(super) struct Record {
    pub(super) realm: RealmId,
    pub(super) topic: String,
    pub(super) epoch: u64,
    pub(super) seq: u64,
    pub(super) stored_at: WallMs,
    pub(super) ttl_ms: Option<u32>,
    /// The length of the topic's prefix that names the group which must seal it, or 0.
    pub(super) group_len: u16,
    pub(super) payload: Bytes,
}

impl Record {
    pub(super) fn request(&self) -> Publish {
        let mut request = Publish::raw(self.realm, &*self.topic, self.payload.clone());
        request.ttl = self.ttl_ms.map(|ms| Duration::from_millis(ms.into()));
        request
    }
}

/// The value of a slot.
#[derive(Debug, Default)]
pub(super) struct SlotValue {
    /// How many slots the outbox had when it wrote this one.
    pub(super) count: u8,
    pub(super) quiet_until: Option<WallMs>,
    pub(super) record: Checksum,
    pub(super) signatures: Vec<Signature>,
}

/// Why a value cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unreadable {
    Damaged,
    /// Only for a slot, which is empty until it is first written.
    Empty,
    OtherNode,
    OtherVersion,
}

/// Encodes and decodes the values of one node.
#[derive(Debug)]
pub(super) struct Format {
    node: NodeId,
    profile: Profile,
    max_len: usize,
}

impl Format {
    /// Leaves room for a short topic and a number.
    pub(super) const LEAST_MAX_LEN: usize = 512;

    pub(super) fn new(client: &Client, max_len: usize) -> Self {
        Self {
            node: client.id(),
            profile: client.profile(),
            max_len,
        }
    }

    /// Whether `max_len` has room for a record, and for its slot.
    pub(super) fn fits(&self, record: &Record) -> bool {
        self.check_len(record).is_ok()
    }

    /// The error has the longest payload that this topic could take.
    pub(super) fn check_len(&self, record: &Record) -> Result<(), Refusal> {
        let most = NUMBER_LIMIT - 1;
        let longest = Draft {
            realm: record.realm,
            topic: &record.topic,
            publisher: self.node,
            epoch: Some(most),
            seq: most,
            published_at: WallMs::new(most),
            ttl_ms: record.ttl_ms,
            one: false,
            body: Body::Payload(&record.payload),
        };
        // The group may have been joined since the fact was stored, so allow for a seal. The object
        // has the realm, the topic and the payload, so the slot is longer than the record.
        let slot_len = SLOT_OVERHEAD + longest.sealed_object_len(self.profile);
        if slot_len <= self.max_len {
            return Ok(());
        }
        let limit = record.payload.len().saturating_sub(slot_len - self.max_len) as u32;
        Err(Refusal::TooLarge { limit })
    }

    pub(super) fn encode_record(&self, key: u128, record: &Record) -> Vec<u8> {
        let topic = record.topic.as_bytes();
        let mut bytes = self.begin(RECORD_OVERHEAD + topic.len() + record.payload.len());
        let fields: [&[u8]; _] = [
            record.realm.as_bytes(),
            &record.epoch.to_be_bytes(),
            &record.seq.to_be_bytes(),
            &record.stored_at.as_millis().to_be_bytes(),
            &record.ttl_ms.unwrap_or(NO_TTL).to_be_bytes(),
            &record.group_len.to_be_bytes(),
            &(topic.len() as u16).to_be_bytes(),
            topic,
            &record.payload,
        ];
        for field in fields {
            bytes.extend_from_slice(field);
        }
        end(&key.to_be_bytes(), bytes)
    }

    pub(super) fn decode_record(
        &self,
        key: u128,
        bytes: &[u8],
    ) -> Result<(Checksum, Record), Unreadable> {
        let (body, checksum) = self.open(&key.to_be_bytes(), bytes)?;
        Ok((checksum, parse_record(body).ok_or(Unreadable::Damaged)?))
    }

    /// Only the last signature can be sent again. The dates of the others keep a new one apart from
    /// them. An object from before an update is left out too, if it exceeds the new `max_len`.
    pub(super) fn encode_slot(&self, value: &SlotValue) -> Vec<u8> {
        let object = value.signatures.last().map(|it| &it.object[..]);
        let object = object.filter(|it| SLOT_OVERHEAD + it.len() <= self.max_len);
        let object = object.unwrap_or_default();
        let quiet_until = value.quiet_until.map_or(0, WallMs::as_millis);
        let mut bytes = self.begin(SLOT_OVERHEAD + object.len());
        bytes.push(value.count);
        bytes.extend_from_slice(&quiet_until.to_be_bytes());
        bytes.extend_from_slice(&value.record);
        bytes.push(value.signatures.len() as u8);
        for signature in &value.signatures {
            bytes.extend_from_slice(&signature.published_at.as_millis().to_be_bytes());
            bytes.extend_from_slice(&signature.expires_at.as_millis().to_be_bytes());
        }
        bytes.extend_from_slice(object);
        end(SLOT_CONTEXT, bytes)
    }

    pub(super) fn decode_slot(&self, bytes: &[u8]) -> Result<SlotValue, Unreadable> {
        if bytes.is_empty() {
            return Err(Unreadable::Empty);
        }
        let (body, _) = self.open(SLOT_CONTEXT, bytes)?;
        parse_slot(body).ok_or(Unreadable::Damaged)
    }

    fn begin(&self, capacity: usize) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(capacity);
        bytes.push(VERSION);
        bytes.extend_from_slice(&self.node.as_bytes()[..NODE_LEN]);
        bytes
    }

    /// Checks the envelope, and returns the body and the checksum.
    fn open<'a>(
        &self,
        context: &[u8],
        bytes: &'a [u8],
    ) -> Result<(Reader<'a>, Checksum), Unreadable> {
        let (checked, stored) = bytes.split_last_chunk().ok_or(Unreadable::Damaged)?;
        let mut reader = Reader(checked);
        let is_intact = checksum(context, checked) == *stored;
        match (reader.take(), reader.take::<NODE_LEN>()) {
            _ if !is_intact => Err(Unreadable::Damaged),
            (Some([VERSION]), Some(node)) if self.node.as_bytes().starts_with(&node) => {
                Ok((reader, *stored))
            }
            (Some([VERSION]), Some(_)) => Err(Unreadable::OtherNode),
            (Some(_), Some(_)) => Err(Unreadable::OtherVersion),
            _ => Err(Unreadable::Damaged),
        }
    }
}

fn end(context: &[u8], mut bytes: Vec<u8>) -> Vec<u8> {
    let checksum = checksum(context, &bytes);
    bytes.extend_from_slice(&checksum);
    bytes
}

fn checksum(context: &[u8], bytes: &[u8]) -> Checksum {
    let hash = Sha256::new_with_prefix(context)
        .chain_update(bytes)
        .finalize();
    core::array::from_fn(|at| hash[at])
}

fn parse_record(mut body: Reader<'_>) -> Option<Record> {
    let realm = RealmId::new(body.take()?);
    let (epoch, seq, stored_at) = (body.number()?, body.number()?, body.time()?);
    let ttl_ms = Some(u32::from_be_bytes(body.take()?)).filter(|it| *it != NO_TTL);
    let group_len = u16::from_be_bytes(body.take()?);
    let topic_len = u16::from_be_bytes(body.take()?);
    let (topic, payload) = body.0.split_at_checked(topic_len.into())?;
    let record = Record {
        realm,
        topic: str::from_utf8(topic).ok()?.into(),
        epoch,
        seq,
        stored_at,
        ttl_ms,
        group_len,
        payload: Bytes::copy_from_slice(payload),
    };
    record.request().check().is_ok().then_some(record)
}

fn parse_slot(mut body: Reader<'_>) -> Option<SlotValue> {
    let [count] = body.take()?;
    let quiet_until = Some(body.time()?).filter(|it| it.as_millis() > 0);
    let record = body.take()?;
    let [signed] = body
        .take()
        .filter(|[it]| usize::from(*it) <= KEPT_SIGNATURES)?;
    let mut signatures = Vec::with_capacity(signed.into());
    for _ in 0..signed {
        signatures.push(Signature {
            object: Bytes::new(),
            published_at: body.time()?,
            expires_at: body.time()?,
        });
    }
    if let Some(last) = signatures.last_mut() {
        last.object = Bytes::copy_from_slice(body.0);
    }
    Some(SlotValue {
        count,
        quiet_until,
        record,
        signatures,
    })
}

/// The unread part of a value.
struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (field, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*field)
    }

    /// An epoch or a sequence number.
    fn number(&mut self) -> Option<u64> {
        Some(u64::from_be_bytes(self.take()?)).filter(|it| (1..NUMBER_LIMIT).contains(it))
    }

    fn time(&mut self) -> Option<WallMs> {
        Some(WallMs::new(u64::from_be_bytes(self.take()?)))
    }
}
