//! Runs the test vectors that check signatures.
//!
//! `rfc/rfc8032.json` has the published Ed25519 tests. `objects.json` covers the *signed object*,
//! an envelope with a key, the signed bytes and their signature. `publications.json` covers the
//! publications that travel in that envelope.

use serde_json::{Value, json};
use sha2::{Digest, Sha384};
use tidings::WallMs;
use tidings::crypto::{Profile, PublicKey, SecretKey, Signer};
use tidings::wire::object::{self, Object};
use tidings::wire::{Body, Draft, Publication};

use crate::entry::{Fields, Result, ensure, hex, key_of, refused, unknown, without_nulls};

const PROFILE: Profile = Profile::ED25519;

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let (bytes, label) = (entry.bytes("hex")?, label(entry)?);
    let object = Object::parse(&bytes).map_err(|fault| refused(fault.text()))?;
    let key = object
        .open(PROFILE, label)
        .map_err(|fault| refused(fault.text()))?;
    let mut out = parts(object);
    out["label"] = label.into();
    out["signed"] = signed_bytes(label, &key, object.tbs)?.into();
    Ok(out)
}

pub(crate) fn publication(entry: &Value) -> Result<Value> {
    let (bytes, now) = (entry.bytes("hex")?, WallMs::new(entry.int("now")?));
    let (publication, key) =
        Publication::open(&bytes, PROFILE).map_err(|fault| refused(fault.text()))?;
    if let Err((fault, excess_ms)) = publication.freshness(now) {
        ensure!(excess_ms > 0, "{fault} by 0 ms");
        return Err(refused(fault.text()));
    }
    ensure!(publication.publisher_matches_key(), "wrong publisher id");
    let (draft, mut encoded) = (draft(&publication, publication.body), Vec::new());
    draft.sign(&key_of(publication.publisher)?, &mut encoded)?;
    ensure!(encoded == bytes, "signing again gives different bytes");
    ensure!(draft.object_len(PROFILE) == bytes.len(), "wrong length");
    Ok(without_nulls(json!({
        "publication_hash": publication.hash().to_string(),
        "expires_at": publication.expires_at().as_millis(),
        "signed": signed_bytes(object::PUBLICATION_LABEL, &key, publication.tbs)?,
        "publisher": publication.publisher.to_string(),
        "realm": publication.realm.to_string(),
        "topic": publication.topic,
        "epoch": publication.epoch,
        "seq": publication.seq,
        "published_at": publication.published_at.as_millis(),
        "ttl_ms": publication.ttl_ms,
        "one": publication.one.then_some(1),
        "sealed": publication.sealed().map(|(sealed, _)| json!({
            "ct": hex(sealed.ct), "nonce": hex(sealed.nonce),
            "key_id": hex(sealed.key_id), "scheme": sealed.scheme,
        })),
    })))
}

pub(crate) fn signature(entry: &Value) -> Result<Value> {
    let key = public_key(entry)?;
    let (message, signature) = (entry.bytes("message")?, entry.array("signature")?);
    let parts: [&[u8]; 2] = message.split_at(message.len() / 3).into();
    if !key.verify_parts(&parts, &signature) {
        return Err(refused("signature_invalid"));
    }
    if entry.has("seed") {
        let secret = SecretKey::from_seed(entry.array("seed")?);
        let same = secret.public_key() == *key.as_bytes() && secret.sign(&parts)? == signature;
        ensure!(same, "the seed gives a different key or signature");
    }
    Ok(true.into())
}

pub(crate) fn label(entry: &Value) -> Result<&'static str> {
    Ok(match entry.text("purpose")? {
        "publication" => object::PUBLICATION_LABEL,
        "connect" => object::CONNECT_PROOF_LABEL,
        "hello" => object::HELLO_PROOF_LABEL,
        "record" => object::RECORD_LABEL,
        "request" => object::REQUEST_LABEL,
        "reply" => object::REPLY_LABEL,
        "grant" => object::GRANT_LABEL,
        other => return unknown("purpose", other),
    })
}

pub(super) fn public_key(entry: &Value) -> Result<PublicKey> {
    let bytes: Option<[u8; 32]> = entry.bytes("key")?.try_into().ok();
    let key = bytes.and_then(|bytes| PublicKey::decode(PROFILE, &bytes).ok());
    key.ok_or_else(|| refused("bad_key_form"))
}

pub(super) fn parts(object: Object<'_>) -> Value {
    json!({ "key": hex(object.key), "tbs": hex(object.tbs), "signature": hex(object.signature) })
}

/// A draft with the fields of `publication` and the given body.
pub(super) fn draft<'a>(publication: &Publication<'a>, body: Body<'a>) -> Draft<'a> {
    Draft {
        realm: publication.realm,
        topic: publication.topic,
        publisher: publication.publisher,
        epoch: publication.epoch,
        seq: publication.seq,
        published_at: publication.published_at,
        ttl_ms: publication.ttl_ms,
        one: publication.one,
        body,
    }
}

fn signed_bytes(label: &str, key: &PublicKey, tbs: &[u8]) -> Result<String> {
    let hash = Sha384::digest(key.as_bytes());
    ensure!(hash[..] == key.hash()[..], "`PublicKey::hash` is wrong");
    Ok(hex(&[label.as_bytes(), &[0], &hash, tbs].concat()))
}
