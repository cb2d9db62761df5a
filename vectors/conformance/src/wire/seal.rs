//! Runs the test vectors in `seal.json` and `seal_limits.json`, which check the end-to-end
//! encryption of payloads, alone and inside publications. To *seal* is to encrypt, and to *open* is
//! to decrypt.

use serde_json::{Value, json};
use tidings::crypto::{PeriodKey, Profile, Seal, SealContext, Subkey};
use tidings::wire::cbor::Writer;
use tidings::wire::{Body, Publication};
use tidings::{NodeId, RealmId, WallMs};

use super::objects::draft;
use crate::entry::{Fields, Result, ensure, hex, key_of, refused, unknown};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let opened = match entry.text("kind")? {
        "seal" => return seal(entry),
        "event" => return event(entry),
        "open" if entry.has("flip") => open_flipped(entry)?,
        "open" => open(entry)?,
        other => return unknown("kind", other),
    };
    Ok(json!({ "plain": opened.ok_or_else(|| refused("tag_invalid"))? }))
}

fn context(entry: &Value) -> Result<SealContext<'_>> {
    Ok(SealContext {
        realm: RealmId::new(entry.array("realm")?),
        topic: entry.text("topic")?,
        publisher: NodeId::new(entry.array("publisher")?),
        epoch: entry.optional_int("epoch")?,
        seq: entry.int("seq")?,
        published_at: WallMs::new(entry.int("published_at")?),
        key_id: entry.array("key_id")?,
    })
}

fn subkey(entry: &Value, context: &SealContext<'_>) -> Result<Subkey> {
    let period = PeriodKey::new(context.key_id, entry.array("period_key")?);
    Ok(Subkey::derive(&period, &context.publisher))
}

fn seal(entry: &Value) -> Result<Value> {
    let context = context(entry)?;
    let subkey = subkey(entry, &context)?;
    let (mut aad, mut ct) = (Vec::new(), entry.bytes("plain")?);
    context.encode_aad(&mut aad);
    let (nonce, tag) = subkey.seal(&context, &entry.array("entropy")?, &mut ct)?;
    ct.extend(tag);
    let out = json!({ "aad": hex(&aad), "nonce": hex(&nonce), "ct": hex(&ct) });
    entry.check("plain", hex(subkey.open(&context, &nonce, &mut ct)?))?;
    Ok(out)
}

/// The plaintext as hex, or `None` if the tag is invalid.
fn open(entry: &Value) -> Result<Option<String>> {
    let (context, mut ct) = (context(entry)?, entry.bytes("ct")?);
    let opened = subkey(entry, &context)?.open(&context, &entry.array("nonce")?, &mut ct);
    Ok(opened.ok().map(|plain| hex(plain)))
}

/// Flips each bit of one input in turn, and returns the first plaintext that still opens.
fn open_flipped(entry: &Value) -> Result<Option<String>> {
    ensure!(open(entry)?.is_some(), "does not open before the flip");
    let field = entry.text("flip")?;
    let number = entry[field].as_u64();
    let (bytes, width) = match field {
        _ if number.is_some() => (Vec::new(), 0),
        "topic" => (entry.text(field)?.into(), 7),
        _ => (entry.bytes(field)?, 8),
    };
    let flipped = |bit: usize| {
        let mut bytes = bytes.clone();
        bytes[bit / width] ^= 1 << (bit % width);
        bytes
    };
    let mut changed = entry.clone();
    for bit in 0..number.map_or(bytes.len() * width, |_| 53) {
        changed[field] = match number {
            Some(number) => (number ^ (1 << bit)).into(),
            None if field == "topic" => String::from_utf8(flipped(bit))?.into(),
            None => hex(&flipped(bit)).into(),
        };
        if let Some(plain) = open(&changed)? {
            return Ok(Some(plain));
        }
    }
    Ok(None)
}

fn event(entry: &Value) -> Result<Value> {
    let bytes = entry.bytes("hex")?;
    let (publication, _) = Publication::open(&bytes, Profile::ED25519)?;
    let (sealed, context) = publication.sealed().ok_or("is not sealed")?;
    let subkey = subkey(entry, &context)?;
    let mut buffer = vec![0; sealed.ct.len()];
    let payload = publication
        .unseal(&subkey, &mut buffer)
        .map_err(|_| refused("tag_invalid"))?;
    if entry.has("entropy") {
        let seal = Seal {
            key_id: context.key_id,
            subkey: &subkey,
            entropy: entry.array("entropy")?,
        };
        let (key, mut encoded) = (key_of(publication.publisher)?, Vec::new());
        draft(&publication, Body::Payload(payload)).sign_sealed(&key, &seal, &mut encoded)?;
        ensure!(encoded == bytes, "sealing again gives different bytes");
    }
    Ok(json!({ "key_id": hex(sealed.key_id), "payload": hex(payload) }))
}

/// Builds a publication at the item limit and opens it. The payload is sealed directly, so that no
/// check on the publisher's side interferes.
pub(crate) fn item_limit(entry: &Value) -> Result<Value> {
    let (template, zeros) = (entry.bytes("hex")?, entry.size("zeros")?);
    let template = Publication::parse(&template, Profile::ED25519)?;
    let (mut sealed, context) = template.sealed().ok_or("is not sealed")?;
    let subkey = subkey(entry, &context)?;
    let (mut ct, mut bytes) = (Vec::new(), Vec::new());
    Writer::new(&mut ct).array(zeros);
    ct.resize(ct.len() + zeros, 0);
    let (nonce, tag) = subkey.seal(&context, &entry.array("entropy")?, &mut ct)?;
    ct.extend(tag);
    (sealed.ct, sealed.nonce) = (&ct, &nonce);
    draft(&template, Body::Sealed(sealed)).sign(&key_of(template.publisher)?, &mut bytes)?;
    let (publication, _) = Publication::open(&bytes, Profile::ED25519)?;
    let payload = publication.unseal(&subkey, &mut ct);
    Ok(json!({
        "publication_hash": publication.hash().to_string(),
        "payload_bytes": payload.map_err(|_| refused("tag_invalid"))?.len(),
    }))
}
