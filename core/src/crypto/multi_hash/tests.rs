use alloc::vec::Vec;

use super::*;
use crate::Seed;

/// Hashes `messages` in order with correct predictions, and compares each result with `sha2`.
/// Returns how many calls looked at their prediction.
fn check(messages: &[&[u8]]) -> usize {
    let (mut hasher, mut computed) = (MultiHasher::default(), 0);
    for (index, tbs) in messages.iter().enumerate() {
        let mut looked = false;
        let following = messages[index + 1..].iter().copied();
        let hash = hasher.hash(tbs, following.inspect(|_| looked = true));
        assert_eq!(
            hash,
            PublicationHash::of_tbs(tbs),
            "{index}: {} bytes",
            tbs.len()
        );
        computed += usize::from(looked);
    }
    computed
}

fn noise(len: usize) -> Vec<u8> {
    let mut rng = Seed::new([1; 32]).fork("noise");
    (0..len).map(|_| rng.next_u64() as u8).collect()
}

#[test]
fn every_length_matches_sha2_in_every_lane() {
    let noise = noise(1 << 20);
    for len in (0..700).chain([8191, 8192, 65_536, 1_000_000]) {
        check(&[0, 1, 2, 3].map(|start| &noise[start..][..len]));
    }
}

#[test]
fn mixed_lengths_match_sha2() {
    let (noise, mut rng) = (noise(3000), Seed::new([2; 32]).fork("lengths"));
    let mut below = |limit| rng.next_u64() as usize % limit;
    for shortest in [0, 100, 1000] {
        let messages = (0..2000).map(|_| &noise[below(1000)..][..shortest + below(600)]);
        check(&messages.collect::<Vec<_>>());
    }
}

#[test]
fn a_wrong_prediction_changes_no_hash() {
    let (noise, mut hasher) = (noise(1200), MultiHasher::default());
    // A prefix, an extension and a shifted copy of a predicted input, then two out of order.
    for range in [0..300, 300..599, 300..601, 301..601, 900..1200, 300..600] {
        let tbs = &noise[range];
        let hash = hasher.hash(tbs, noise[300..].chunks(300));
        assert_eq!(hash, PublicationHash::of_tbs(tbs));
    }
}

#[test]
#[cfg(avx2_hash)]
fn only_similar_lengths_form_groups() {
    let noise = noise(4000);
    let similar: Vec<_> = noise.chunks(500).collect();
    let mixed = [100, 2000, 2001, 101].map(|len| &noise[..len]);
    let has_avx2 = fearless_simd::Level::new().as_avx2().is_some();
    let expected = if has_avx2 { (2, 3) } else { (0, 0) };
    assert_eq!((check(&similar), check(&mixed)), expected);
}
