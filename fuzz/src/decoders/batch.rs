//! A reference verifier for both forms of a publication's signature (WIRE.md section 6.4).

use sha2::{Digest, Sha256, Sha384};
use tidings::wire::cbor::Writer;

/// Returns the label and the message that the signature must cover, or `None` if it is malformed.
pub fn signed(tbs: &[u8], signature: &[u8]) -> Option<(&'static str, Vec<u8>)> {
    match *signature.get(64..)? {
        [] => Some(("TIDINGS-PUBLICATION-V1", tbs.to_vec())),
        [index, count @ 2..=128, ref path @ ..] if index < count => {
            let root = root(tbs, index, count, path)?;
            Some(("TIDINGS-BATCH-V1", [&[count], &root[..]].concat()))
        }
        _ => None,
    }
}

/// Descends from the root. The left subtree has the largest power of two below `count` leaves.
fn root(tbs: &[u8], index: u8, count: u8, path: &[u8]) -> Option<[u8; 32]> {
    let hash = |parts: &[&[u8]]| Sha256::digest(parts.concat()).into();
    if count == 1 {
        return path.is_empty().then(|| hash(&[&[0], &Sha384::digest(tbs)]));
    }
    let (below, top) = path.split_last_chunk::<32>()?;
    let half = count.next_power_of_two() / 2;
    Some(match index.checked_sub(half) {
        None => hash(&[&[1], &root(tbs, index, half, below)?, top]),
        Some(index) => hash(&[&[1], top, &root(tbs, index, count - half, below)?]),
    })
}

/// Encodes a run (WIRE.md section 9.13) with one item for each leaf. A `tbs` that is not carried
/// appears as its hash.
pub fn run(key: &[u8], signature: &[u8], count: usize, leaves: &[(&[u8], bool)]) -> Vec<u8> {
    let mut run = Vec::new();
    let w = &mut Writer::new(&mut run);
    w.bytes(key).bytes(signature).unsigned(count as u64);
    let first = leaves.iter().position(|(_, is_carried)| *is_carried);
    for (index, (tbs, is_carried)) in leaves.iter().enumerate() {
        match is_carried {
            true if Some(index) == first => w.unsigned(0).unsigned(1).bytes(tbs),
            true => w.unsigned(0).unsigned(1).unsigned(1).bytes(tbs),
            false => w.unsigned(1).bytes(&root(tbs, 0, 1, &[]).unwrap()),
        };
    }
    run
}
