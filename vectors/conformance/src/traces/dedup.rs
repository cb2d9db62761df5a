//! Runs the test vectors in `dedup.json`, which check the table with which a receiver recognises
//! copies of a publication, so that it delivers each only once.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use sha2::{Digest, Sha256, Sha512};
use tidings::inbound::dedup::{DedupFull, HeapDedup, NewEntry, SHARES};
use tidings::{Now, PublicationHash, Seed, WallMs};

use crate::entry::{Fields, Result, ensure, unknown};

/// Plays the trace twice, because no answer may depend on whether the owner sweeps.
pub(crate) fn run(entry: &Value) -> Result<Value> {
    play(entry, false)?;
    play(entry, true)
}

fn play(entry: &Value, sweep: bool) -> Result<Value> {
    let mut rng = Seed::new([5; 32]).fork("dedup");
    let mut dedup = HeapDedup::with_capacity(entry["config"].size("capacity")?, SHARES, &mut rng);
    let results = ["new", "duplicate", "expired", "unverified", "full"];
    let mut counts = BTreeMap::from(results.map(|result| (result, 0)));
    let mut names = BTreeSet::new();
    entry.each_step(|step| {
        if sweep {
            dedup.sweep(step.now()?, usize::MAX);
        }
        if step.has("forget") {
            let found = dedup.forget(&hash(step.text("forget")?));
            return step.check("out", if found { "forgotten" } else { "absent" });
        }
        names.insert(step["offer"].text("hash")?);
        let result = offer(&mut dedup, step.now()?, &step["offer"])?;
        *counts.entry(result).or_default() += 1;
        step.check("out", result)
    })?;
    names.retain(|name| dedup.check(&hash(name)).is_some());
    let (found, wanted): (_, usize) = (names.len(), entry["expect"].int("remembered")?);
    ensure!(found >= wanted, "remembers {found}, wanted {wanted}");
    counts.insert("remembered", dedup.len());
    Ok(json!(counts))
}

fn hash(name: &str) -> PublicationHash {
    PublicationHash::of_tbs(name.as_bytes())
}

/// Checks expiry, presence and the signature before it commits, as every owner of a `Dedup` does.
fn offer(dedup: &mut HeapDedup, now: Now, offer: &Value) -> Result<&'static str> {
    let (name, until) = (offer.text("hash")?, WallMs::new(offer.int("expires_at")?));
    if now.wall > until {
        return Ok("expired");
    }
    let publisher = Sha256::digest(offer.text("publisher")?).into();
    let signature = dedup.signature_key(&publisher, &Sha512::digest(name).into());
    let known = dedup.check(&hash(name)).is_some();
    let agree = known == dedup.check_signature(signature).is_some();
    ensure!(agree, "the lookups by hash and by signature disagree");
    if known {
        return Ok("duplicate");
    }
    if offer["verifies"] == false {
        return Ok("unverified");
    }
    let entry = NewEntry {
        id: &hash(name),
        signature,
        until,
        tag: offer.optional_int("tag")?.unwrap_or(0),
        seq: 1,
    };
    match dedup.commit(now, entry) {
        Ok(_) => Ok("new"),
        Err(DedupFull::Share | DedupFull::Table) => Ok("full"),
        Err(other) => unknown("refusal", other),
    }
}
