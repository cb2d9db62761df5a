//! Any change to a valid signed object makes it invalid.

use serde_json::Value;
use tidings::code::ObjectFault::{KeyIdMismatch, SignatureInvalid};
use tidings::crypto::Profile;
use tidings::wire::Publication;
use tidings::wire::object::{Object, write_object};

use super::read;
use crate::entry::{Fields, Result};
use crate::wire::batches::{Cache, accepts};
use crate::wire::objects::label;

/// The accepted entries of a family, each with its bytes.
fn valid(family: &str) -> Result<Vec<(Value, Vec<u8>)>> {
    let file = read(family);
    file.list("entries")?
        .iter()
        .filter(|entry| entry.has("expect") && entry.has("hex"))
        .map(|entry| Ok((entry.clone(), entry.bytes("hex")?)))
        .collect()
}

#[test]
fn flipping_a_bit_invalidates_an_object() -> Result<()> {
    let mut flips = 0;
    let mut flip = |bytes: &[u8], index: usize, mask: u8| {
        flips += 1;
        [&bytes[..index], &[bytes[index] ^ mask], &bytes[index + 1..]].concat()
    };
    for (entry, bytes) in valid("publications")? {
        // Large publications differ from the others only in their payload, so they are sampled.
        for index in (0..bytes.len()).step_by(bytes.len().div_ceil(800)) {
            for changed in [0x01, 0x80].map(|mask| flip(&bytes, index, mask)) {
                let result = Publication::open(&changed, Profile::ED25519);
                assert!(result.is_err(), "{} at {index}", entry["name"]);
            }
        }
    }
    for (entry, bytes) in valid("objects")? {
        let label = label(&entry)?;
        for index in 0..bytes.len() {
            let result = Object::parse(&flip(&bytes, index, 1))
                .and_then(|object| object.open(Profile::ED25519, label));
            assert!(result.is_err(), "{} at {index}", entry["name"]);
        }
    }
    assert!(flips > 10_000, "{flips}");
    Ok(())
}

#[test]
fn swapping_a_field_invalidates_a_publication() -> Result<()> {
    let (publications, mut swaps) = (valid("publications")?, 0);
    for (_, original) in &publications {
        for (_, donor) in &publications {
            let (own, other) = (Object::parse(original)?, Object::parse(donor)?);
            for (key, tbs, signature) in [
                (other.key, own.tbs, own.signature),
                (own.key, other.tbs, own.signature),
                (own.key, own.tbs, other.signature),
            ] {
                let mut bytes = Vec::new();
                write_object(&mut bytes, key.try_into()?, tbs, signature.try_into()?);
                if bytes != *original {
                    let fault = Publication::open(&bytes, Profile::ED25519).unwrap_err();
                    assert!(matches!(fault, KeyIdMismatch | SignatureInvalid), "{fault}");
                    swaps += 1;
                }
            }
        }
    }
    assert!(swaps > 1000, "{swaps}");
    Ok(())
}

#[test]
fn changing_a_byte_invalidates_a_batch_member_with_a_cold_or_a_warm_cache() -> Result<()> {
    let mut changes = 0;
    for (entry, bytes) in valid("batches")? {
        let proof_start = bytes.len() - Object::parse(&bytes)?.signature.len() + 64;
        let (cold, warm) = (&mut Cache::default(), &mut Cache::default());
        assert!(accepts(warm, &bytes));
        for at in 0..bytes.len() {
            // The index and the count take every other value.
            let exhaustive = (proof_start..proof_start + 2).contains(&at);
            for mask in 1..=if exhaustive { 255 } else { 1 } {
                let mut changed = bytes.clone();
                changed[at] ^= mask;
                let accepted = accepts(cold, &changed) || accepts(warm, &changed);
                assert!(!accepted, "{} at {at}", entry["name"]);
                changes += 1;
            }
        }
        assert!(accepts(cold, &bytes) && accepts(warm, &bytes));
    }
    assert!(changes > 10_000, "{changes}");
    Ok(())
}
