//! Runs the test vectors in `batches.json`, which check signing and verifying a *batch*: several
//! publications that share one signature.
//!
//! A receiver caches the signatures that it has verified, so each publication is checked both with
//! an empty cache and after a genuine one of its batch.

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tidings::crypto::{Profile, PublicKey};
use tidings::wire::object::PUBLICATION_LABEL;
use tidings::wire::{BatchTree, Object, Publication, RootCache, RootSlot};
use tidings::{PublicationHash, WallMs};

use crate::entry::{Fields, Result, ensure, hex, key, refused, unknown, without_nulls};

const PROFILE: Profile = Profile::ED25519;

/// With one slot, every lookup meets the cached root.
pub(crate) type Cache = RootCache<[RootSlot; 1]>;

pub(crate) fn run(entry: &Value) -> Result<Value> {
    match entry.text("kind")? {
        "sign" => sign(entry.size("count")?),
        "verify" => verify(entry),
        other => unknown("kind", other),
    }
}

fn sign(count: usize) -> Result<Value> {
    let hashes = (0..count).map(|index| PublicationHash::of_tbs(&[index as u8]));
    let tree = BatchTree::new(hashes).ok_or_else(|| refused("malformed"))?;
    let (batch, mut objects) = (tree.sign(&key(1))?, Vec::new());
    for index in 0..count {
        let end = objects.len() + batch.object_len(index, 1);
        batch.write_object(index, &[index as u8], &mut objects);
        ensure!(objects.len() == end, "`object_len` is wrong");
    }
    Ok(json!({ "bytes": objects.len(), "sha256": hex(&Sha256::digest(&objects)) }))
}

fn verify(entry: &Value) -> Result<Value> {
    let (bytes, genuine) = (entry.bytes("hex")?, entry.bytes("genuine")?);
    let opened = Publication::open(&bytes, PROFILE);
    let cache = &mut Cache::default();
    for state in ["cold", "warm"] {
        // The repetition shows whether the first check has left a wrong entry behind.
        let verdicts = [accepts(cache, &bytes), accepts(cache, &bytes)];
        ensure!(verdicts == [opened.is_ok(); 2], "a {state} cache disagrees");
        ensure!(accepts(cache, &genuine), "`genuine` is refused");
    }
    // This check does not decode `tbs`, so it also covers leaves that are no publications.
    let signer = Object::parse(&bytes).and_then(|object| object.verify(PROFILE, PUBLICATION_LABEL));
    let foreign = Publication::parse(&bytes, PROFILE).is_ok_and(|p| !p.publisher_matches_key());
    ensure!(
        foreign || signer.is_ok() == opened.is_ok(),
        "`Object::verify` disagrees"
    );

    let (publication, _) = opened.map_err(|fault| refused(fault.text()))?;
    let freshness = publication.freshness(WallMs::new(entry.int("now")?));
    freshness.map_err(|(fault, _)| refused(fault.text()))?;
    let (hash, proof) = (publication.hash(), publication.batch);
    Ok(without_nulls(json!({
        "publication_hash": hash.to_string(),
        "index": proof.map(|proof| proof.index()),
        "count": proof.map(|proof| proof.count()),
        "root": proof.map(|proof| hex(&proof.root(&hash))),
    })))
}

/// Verifies a publication the way a receiver with a cache does.
pub(crate) fn accepts(cache: &mut Cache, bytes: &[u8]) -> bool {
    let Ok(publication) = Publication::parse(bytes, PROFILE) else {
        return false;
    };
    PublicKey::decode(PROFILE, publication.key).is_ok_and(|key| {
        publication.verify_cached(&key, &publication.hash(), cache)
            && publication.publisher_matches_key()
    })
}
