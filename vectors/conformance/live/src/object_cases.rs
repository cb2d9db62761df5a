//! Conformance cases that check which publications a subscriber accepts (WIRE.md sections 2 and 4
//! to 6). On the wire, a publication is a signed *object*.
//!
//! The cases play the server. The program under test must drop what is malformed, wrongly signed,
//! out of date or on another topic, and must accept every valid payload up to its size limit.

use curve25519_dalek::scalar::{Scalar, clamp_integer};
use serde_json::{Value, json};
use sha2::{Digest, Sha256, Sha384, Sha512};
use tidings::crypto::SecretKey;
use tidings::wire::capability::BATCH;
use tidings::wire::object::{PUBLICATION_LABEL, RECORD_LABEL};
use tidings::wire::{MAX_TTL_MS, Object};
use tidings::{NodeId, WallMs};

use crate::facts::{Facts, MINUTE_MS};
use crate::raw::{self, Map};
use crate::rig::Rig;
use crate::rules::Blame;
use crate::subscription::Subscription;
use crate::system;
use crate::vectors::{self, name, text};
use crate::wait::{Case, Checked, NotApplicable};

pub(crate) const ALL: &[Case<Rig>] = &[
    ("malformed", malformed),
    ("signatures", signatures),
    ("unwanted", unwanted),
    ("payloads", payloads),
    ("large_fact", large_fact),
];

/// The secret of the publisher in the vectors.
const SEED: [u8; 32] = [1; 32];
/// The encoding of the curve's neutral point, which has small order.
const NEUTRAL: [u8; 32] = Scalar::ONE.to_bytes();
/// How far a date stays from a limit, so that a slow run does not cross it.
const MARGIN_MS: i64 = 45_000;
/// The longest payload. Its line stays below the longest that the rig reads.
const LARGE: usize = 20_000;

/// Signs each invalid `tbs` of `publications.json` again, and each invalid value of `cbor.json` as
/// a payload.
fn malformed(rig: &mut Rig) -> Checked {
    rig.facts = Facts::new(SecretKey::from_seed(SEED), rig.facts.topic.clone());
    let entries = vectors::entries("publications")?;
    let tbs_of = |entry: &Value| {
        let object = vectors::bytes(&entry["hex"]).ok()?;
        Some(Object::parse(&object).ok()?.tbs.to_vec())
    };
    let plain = entries.first().and_then(tbs_of).ok_or("no plain vector")?;
    let mut objects = Vec::new();
    for entry in &entries {
        if ["malformed", "alg_mismatch"].contains(&text(&entry["refuse"]))
            && let Some(tbs) = tbs_of(entry).filter(|tbs| *tbs != plain)
        {
            let ours = tbs_named(&rig.facts, name(entry))?;
            let tbs = transpose(tbs, &Map::parse(&plain)?, &ours);
            objects.push(rig.facts.sign_tbs(&tbs, PUBLICATION_LABEL)?);
        }
    }
    for entry in vectors::entries("cbor")? {
        // The last two faults would change their meaning inside a `tbs`.
        let is_invalid = match text(&entry["refuse"]) {
            "simple" => entry["payload"] == true,
            "" | "truncated" | "trailing" => false,
            _ => entry["hex"].is_string(),
        };
        if is_invalid {
            let pair = [
                vec![0x82],
                raw::text(name(&entry)),
                vectors::bytes(&entry["hex"])?,
            ];
            let tbs = tbs_named(&rig.facts, "")?.with("payload", pair.concat());
            objects.push(rig.facts.sign_tbs(&tbs.encode(), PUBLICATION_LABEL)?);
        }
    }
    let valid = |payload| Map::parse(&named(&rig.facts, payload)?);
    objects.push(
        valid("an object with a fourth key")?
            .with("x", [0])
            .encode(),
    );
    objects.push(
        valid("a number as signature")?
            .with("signature", [0])
            .encode(),
    );
    objects.push(Map::default().encode());
    let mut link = expect_dropped(rig, &objects)?;
    // Some of these objects have another number than 1, so a subscriber that has accepted one may
    // still hold it. When the following hold ends, so has that one.
    rig.send(&mut link, [4])?;
    rig.expect_skipped(&mut link, 3..=3)?;
    rig.expect_facts(&mut link, [4])?;
    rig.deliver(&mut link, 5)
}

/// Replaces each field that `tbs` shares with `plain` by that of `ours`. It works on the bytes, so
/// the fault of `tbs` stays even if that is no valid CBOR.
fn transpose(mut tbs: Vec<u8>, plain: &Map, ours: &Map) -> Vec<u8> {
    for (key, value) in &plain.0 {
        let field = [&key[..], value].concat();
        if let Some(at) = tbs.windows(field.len()).position(|bytes| bytes == field)
            && let Some(new) = ours.0.get(key)
        {
            tbs.splice(at + key.len()..at + field.len(), new.iter().copied());
        }
    }
    tbs
}

/// Each of these signatures passes some check that is laxer than that of the specification.
fn signatures(rig: &mut Rig) -> Checked {
    rig.facts = Facts::new(SecretKey::from_seed(SEED), rig.facts.topic.clone());
    let facts = &rig.facts;
    let changed = |payload, change: fn(Object<'_>) -> Vec<u8>| -> Checked<Vec<u8>> {
        let bytes = named(facts, payload)?;
        let signature = change(Object::parse(&bytes).map_err(|fault| fault.to_string())?);
        Ok(Map::parse(&bytes)?
            .with("signature", raw::bytes(&signature))
            .encode())
    };
    let mut objects = vec![
        changed("a signature of 65 bytes", |object| {
            [object.signature, &[0]].concat()
        })?,
        changed("an empty signature", |_| Vec::new())?,
        changed("a signature with s above L", with_unreduced_s)?,
        changed("an R of small order", with_neutral_r)?,
        facts.sign_tbs(
            &tbs_named(facts, "the label of a record")?.encode(),
            RECORD_LABEL,
        )?,
        by_neutral_key(facts)?,
    ];
    if rig.capabilities() & BATCH == 0 {
        let tbs = tbs_named(facts, "a batch on a link without batch")?.encode();
        objects.extend(facts.sign_batch(&[tbs.clone(), tbs])?);
    }
    expect_dropped(rig, &objects).map(drop)
}

fn with_unreduced_s(object: Object<'_>) -> Vec<u8> {
    // The scalar −1 is L − 1, and the first carry adds the rest.
    let (mut signature, mut carry) = (object.signature.to_vec(), 1);
    for (byte, addend) in signature[32..].iter_mut().zip((-Scalar::ONE).to_bytes()) {
        [*byte, carry] = (u16::from(*byte) + u16::from(addend) + u16::from(carry)).to_le_bytes();
    }
    signature
}

/// Signs as RFC 8032 does, but with the nonce 0.
fn with_neutral_r(object: Object<'_>) -> Vec<u8> {
    let expanded = Sha512::digest(SEED);
    let secret = Scalar::from_bytes_mod_order(clamp_integer(std::array::from_fn(|i| expanded[i])));
    let label = PUBLICATION_LABEL.as_bytes();
    let hashed = [
        &NEUTRAL,
        object.key,
        label,
        &[0],
        &Sha384::digest(object.key),
        object.tbs,
    ];
    let challenge = Scalar::from_bytes_mod_order_wide(&Sha512::digest(hashed.concat()).into());
    [NEUTRAL, (challenge * secret).to_bytes()].concat()
}

/// Under the neutral point as a key, the base point and 1 are a signature of every message.
fn by_neutral_key(facts: &Facts) -> Checked<Vec<u8>> {
    let id = Sha256::digest([&b"TIDINGS-NODE-ID-V1\0\x07ed25519"[..], &NEUTRAL].concat());
    let object = facts.with_payload(1, &raw::text("a key of small order"), |draft| {
        draft.publisher = NodeId::new(id.into());
    })?;
    let base = curve25519_dalek::constants::ED25519_BASEPOINT_COMPRESSED.to_bytes();
    Ok(Map::parse(&object)?
        .with("key", raw::bytes(&NEUTRAL))
        .with(
            "signature",
            raw::bytes(&[base, Scalar::ONE.to_bytes()].concat()),
        )
        .encode())
}

/// The topics resemble the filter, but do not match it.
fn unwanted(rig: &mut Rig) -> Checked {
    let mut objects = Vec::new();
    for topic in [
        "conformance",
        "conformance/fact",
        "conformance/facts2",
        "conformance/facts/more",
        "conformance/Facts",
        "other/facts",
    ] {
        objects.push(
            rig.facts
                .with_payload(1, &raw::text(topic), |draft| draft.topic = topic)?,
        );
    }
    expect_dropped(rig, &objects).map(drop)
}

/// Number 1, with a payload that shows in a report which publication was delivered.
fn named(facts: &Facts, name: &str) -> Checked<Vec<u8>> {
    facts.with_payload(1, &raw::text(name), |_| {})
}

fn tbs_named(facts: &Facts, name: &str) -> Checked<Map> {
    Map::parse(&facts.tbs(1, Some(name)))
}

/// The objects neither end the link, nor are delivered, nor leave a trace in a lane.
fn expect_dropped(rig: &mut Rig, objects: &[Vec<u8>]) -> Checked<Subscription> {
    // On a busy host, the program may have given up while the objects were made.
    rig.restart_program()?;
    let mut link = rig.subscribe(0)?;
    rig.alarms.extend(["restarted", "unopened"]);
    for object in objects {
        if object.len() <= link.max_object() {
            link.queue_event(object);
        }
    }
    rig.deliver(&mut link, 1)?;
    rig.deliver(&mut link, 2)?;
    Ok(link)
}

fn payloads(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    let room = link
        .max_object()
        .saturating_sub(rig.facts.genuine(1)?.len());
    let mut values = vec![("63 levels".to_owned(), [&[0x81; 62][..], &[0x80]].concat())];
    for entry in vectors::entries("cbor")? {
        let depth = entry["expect"]["depth"].as_u64();
        if entry["hex"].is_string() && depth.is_some_and(|depth| depth < 64) {
            values.push((name(&entry).to_owned(), vectors::bytes(&entry["hex"])?));
        }
    }
    values.retain(|(_, value)| value.len() <= room);

    // A conflict shows that the program has accepted a payload which it may be unable to print.
    // This one is [null, true, -1, 1.5, h'', {1: false}].
    let mixed = b"\x86\xf6\xf5\x20\xfb\x3f\xf8\0\0\0\0\0\0\x40\xa1\x01\xf4";
    link.queue_event(&rig.facts.with_payload(1, mixed, |draft| {
        draft.published_at = draft.published_at.saturating_add(1);
    })?);
    rig.expect(&mut link, &json!({ "notice": "conflict" }))
        .context("after a second number 1, with every kind of value in its payload:")?;

    for (seq, (name, value)) in (2..).zip(values) {
        link.queue_event(&rig.facts.with_payload(seq, &value, |_| {})?);
        let delivered = rig.expect(&mut link, &json!({ "seq": seq, "late": false }));
        if delivered.is_err() && (link.connection.has_ended() || rig.program.has_failed()) {
            return Err(NotApplicable("the program prints only plain text").into());
        }
        delivered.context(format!("with the payload {name} of cbor.json:"))?;
    }
    Ok(())
}

/// The program need not print the whole payload.
fn large_fact(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    let room = link
        .max_object()
        .saturating_sub(rig.facts.genuine(1)?.len());
    let payload = raw::text(&"x".repeat(room.min(LARGE)));
    link.queue_event(&rig.facts.with_payload(2, &payload, |_| {})?);
    rig.expect(&mut link, &json!({ "seq": 2, "late": false }))?;
    // A sealed fact has no line of its own size, so it can fill the frame.
    link.queue_event(
        &rig.facts
            .sealed_with(3, 2, room.saturating_sub(64).max(16))?,
    );
    rig.expect(&mut link, &json!({ "notice": "unopened" }))?;
    rig.deliver(&mut link, 4)
}

/// Tries a date on each side of each limit of a lifetime.
pub(crate) fn lifetimes(rig: &mut Rig) -> Checked {
    for (scene, ttl_ms, limit_minutes) in [
        ("a date about 5 minutes ahead", None, 5_i64),
        ("an age of about 15 minutes", None, -15),
        ("a `ttl_ms` of 0 and an age of about 5 minutes", Some(0), -5),
        (
            "the longest `ttl_ms` and an age of about 65 minutes",
            Some(MAX_TTL_MS),
            -65,
        ),
    ] {
        rig.scene(scene, |rig| {
            let mut link = rig.begin()?;
            let dated = |facts: &Facts, seq, beyond_ms: i64| {
                let shift =
                    limit_minutes * MINUTE_MS.cast_signed() + limit_minutes.signum() * beyond_ms;
                facts.changed(seq, |draft| {
                    draft.published_at = WallMs::new(system::now().saturating_add_signed(shift));
                    draft.ttl_ms = ttl_ms;
                })
            };
            rig.alarms.push("dropped");
            link.queue_event(&dated(&rig.facts, 2, -MARGIN_MS)?);
            rig.expect_facts(&mut link, [2])?;
            link.queue_event(&dated(&rig.facts.of_another_publisher()?, 1, MARGIN_MS)?);
            rig.expect(&mut link, &json!({ "notice": "dropped" }))?;
            rig.deliver(&mut link, 3)
        })?;
    }
    Ok(())
}
