//! Encodes a *run*, which packs several publications into one frame, for the conformance cases that
//! send one (WIRE.md section 9.13).
//!
//! The publications are the *members* of a batch of four that share one signature. A run carries
//! all of them or one half, and `forge` changes a payload so that the signature no longer fits.

use tidings::wire::Object;
use tidings::wire::cbor::Writer;

use crate::wait::Checked;

/// The number of members in each batch.
pub(crate) const SIZE: u64 = 4;
/// The bytes at the start of a `tbs` that all facts share: the map's head and `alg`.
const SHARED: usize = 13;

/// The members that a run carries. One hash stands for the other half.
#[derive(Clone, Copy)]
pub(crate) enum Members {
    All,
    FirstHalf,
    SecondHalf,
}

/// `step` is the distance between the ids or offsets of two members.
pub(crate) fn encode(batch: &[Vec<u8>], members: Members, step: u64) -> Checked<Vec<u8>> {
    let objects = batch.iter().map(|bytes| Object::parse(bytes));
    let objects = objects.collect::<Result<Vec<_>, _>>();
    let objects = objects.map_err(|fault| fault.to_string())?;
    let carried = match members {
        Members::All => &objects[..],
        Members::FirstHalf => &objects[..2],
        Members::SecondHalf => &objects[2..],
    };
    let (key, proof) = (carried[0].key, carried[0].signature);
    // A member's path ends with the root of the other half.
    let (signature, other_half) = (&proof[..64], &proof[proof.len() - 32..]);

    let mut bytes = Vec::new();
    let mut writer = Writer::new(&mut bytes);
    writer.bytes(key).bytes(signature).unsigned(SIZE);
    if let Members::SecondHalf = members {
        writer.unsigned(2).bytes(other_half);
    }
    for (index, object) in carried.iter().enumerate() {
        let (shared, own) = object.tbs.split_at(SHARED);
        writer.unsigned(0);
        match index {
            0 => writer.unsigned(0b11).bytes(shared).bytes(own),
            _ => writer.unsigned(step).unsigned(0b10).bytes(own),
        };
    }
    if let Members::FirstHalf = members {
        writer.unsigned(2).bytes(other_half);
    }
    Ok(bytes)
}

/// Changes the payload of the first member from `fact N` to `fake N`.
pub(crate) fn forge(mut run: Vec<u8>) -> Checked<Vec<u8>> {
    // The topic has the word too, but not the space.
    let at = run.windows(5).position(|bytes| bytes == b"fact ");
    let at = at.ok_or("the run has no fact")?;
    run[at..at + 4].copy_from_slice(b"fake");
    Ok(run)
}
