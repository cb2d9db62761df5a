//! Decoding of a publication's `tbs` (WIRE.md section 6).

use super::{Body, MAX_TTL_MS, Publication, Sealed};
use crate::code::ObjectFault;
use crate::crypto::Profile;
use crate::topic::check_topic;
use crate::wire::cbor::{Bounds, Reader, Simples, Value, walk};
use crate::wire::{Object, fields as read};
use crate::{NodeId, RealmId, WallMs};

impl<'a> Publication<'a> {
    /// Like [`Publication::parse`], for an object that is already split.
    pub(crate) fn of_object(object: &Object<'a>, profile: Profile) -> Result<Self, ObjectFault> {
        use ObjectFault::{AlgMismatch, Malformed};

        let (key, signature) = object.key_and_signature()?;
        walk(object.tbs, Simples::InPayload, Bounds::WHOLE).map_err(|_| Malformed)?;
        let fields = Fields::read(object.tbs).ok_or(Malformed)?;
        let realm = fields.realm.ok_or(Malformed)?;
        let publisher = fields.publisher.ok_or(Malformed)?;
        let publication = Self {
            bytes: object.bytes,
            key,
            tbs: object.tbs,
            signature,
            realm: RealmId::new(*realm),
            topic: fields.topic.ok_or(Malformed)?,
            publisher: NodeId::new(*publisher),
            epoch: fields.epoch,
            seq: fields.seq.ok_or(Malformed)?,
            published_at: fields.published_at.ok_or(Malformed)?,
            ttl_ms: fields.ttl_ms,
            one: fields.one,
            body: fields.payload.xor(fields.sealed).ok_or(Malformed)?,
            ids: [realm, publisher],
            profile,
        };
        if fields.alg.ok_or(Malformed)? != profile.alg() {
            return Err(AlgMismatch);
        }
        Ok(publication)
    }
}

/// The fields present in `tbs`, each checked for type and range.
#[derive(Default)]
struct Fields<'a> {
    alg: Option<&'a str>,
    one: bool,
    seq: Option<u64>,
    epoch: Option<u64>,
    realm: Option<&'a [u8; 32]>,
    topic: Option<&'a str>,
    sealed: Option<Body<'a>>,
    ttl_ms: Option<u32>,
    payload: Option<Body<'a>>,
    publisher: Option<&'a [u8; 32]>,
    published_at: Option<WallMs>,
}

impl<'a> Fields<'a> {
    fn read(tbs: &'a [u8]) -> Option<Self> {
        let mut fields = Self::default();
        let mut reader = Reader::new(tbs);
        for _ in 0..reader.map()? {
            let key = reader.key()?;
            if key == b"payload" {
                fields.payload = Some(Body::Payload(reader.skip()?));
                continue;
            }
            let value = reader.value()?;
            match key {
                b"alg" => fields.alg = Some(value.text()?),
                b"one" if value == Value::Unsigned(1) => fields.one = true,
                b"seq" => fields.seq = Some(read::id(value)?),
                b"epoch" => fields.epoch = Some(read::id(value)?),
                b"realm" => fields.realm = Some(value.array_of()?),
                b"topic" => {
                    let topic = value.text()?;
                    check_topic(topic).ok()?;
                    fields.topic = Some(topic);
                }
                b"sealed" => fields.sealed = Some(Body::Sealed(sealed(value)?)),
                b"ttl_ms" => {
                    let ttl = u32::try_from(value.unsigned()?).ok()?;
                    fields.ttl_ms = Some((ttl <= MAX_TTL_MS).then_some(ttl)?);
                }
                b"publisher" => fields.publisher = Some(value.array_of()?),
                b"published_at" => fields.published_at = Some(read::wall(value)?),
                _ => return None,
            }
        }
        Some(fields)
    }
}

fn sealed(value: Value<'_>) -> Option<Sealed<'_>> {
    let mut entries = value.entries()?;
    let (mut ct, mut nonce, mut key_id, mut scheme) = (None, None, None, None);
    while let Some(entry) = entries.next_entry() {
        match entry? {
            (b"ct", value) => ct = value.bytes().filter(|ct| ct.len() >= 16),
            (b"nonce", value) => nonce = value.array_of(),
            (b"key_id", value) => key_id = value.array_of(),
            (b"scheme", value) => scheme = value.unsigned().filter(|n| matches!(n, 1 | 2)),
            _ => return None,
        }
    }
    Some(Sealed {
        ct: ct?,
        nonce: nonce?,
        key_id: key_id?,
        scheme: u8::try_from(scheme?).ok()?,
    })
}
