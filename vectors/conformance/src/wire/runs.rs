//! Runs the test vectors in `runs.json`, which check the *run frame*: one frame that packs several
//! frames of the same type to save bytes. It must expand to exactly those frames, and only the
//! genuine publications in them may verify.

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tidings::crypto::Profile;
use tidings::wire::{Event, Frame, Publication, Publish, Run, capability};

use super::batches::{Cache, accepts};
use crate::entry::{Fields, Result, ensure, hex, refused};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let (body, max_frame) = (entry.bytes("hex")?, entry.int("max_frame")?);
    let mut run = Run::default();
    let is_run = Frame::decode_with(&body, capability::RUNS)
        .and_then(|frame| run.expand(&frame, max_frame))
        .map_err(|error| refused(error.text()))?;
    ensure!(is_run, "the frame is not a run");

    let (cache, mut bodies, mut faults) = (&mut Cache::default(), Vec::new(), Vec::new());
    for frame in run.frames() {
        frame.encode(bodies.push_mut(Vec::new()));
        if let Frame::Event(Event { publication, .. })
        | Frame::Publish(Publish { publication, .. }) = frame
        {
            let fault = Publication::open(publication, Profile::ED25519).err();
            let is_accepted = accepts(cache, publication);
            ensure!(is_accepted == fault.is_none(), "a cache disagrees");
            faults.push(fault);
        }
    }
    if entry.get("genuine").is_some() {
        let genuine = entry.bytes("genuine")?;
        ensure!(accepts(cache, &genuine), "`genuine` is refused");
    }
    let valid = faults.iter().filter(|fault| fault.is_none()).count();
    if let (Some(Some(fault)), 0) = (faults.first(), valid) {
        return Err(refused(fault.text()));
    }
    Ok(json!({
        "frames": bodies.len(),
        "valid": valid,
        "first": bodies.first().map(|body| hex(body)),
        "sha256": hex(&Sha256::digest(bodies.concat())),
    }))
}
