use alloc::vec::Vec;

use super::*;
use crate::Seed;

fn check(messages: &[&[u8]]) {
    let expected = messages.iter().map(|tbs| PublicationHash::of_tbs(tbs));
    let lengths: Vec<_> = messages.iter().map(|tbs| tbs.len()).collect();
    assert!(
        hash_all(messages.iter().copied()).eq(expected),
        "{lengths:?}"
    );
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
#[cfg(simd_hash)]
fn avx2_matches_sha2_where_avx512_is_preferred() {
    let (noise, avx2) = (noise(800), fearless_simd::Level::new().as_avx2());
    for (avx2, len) in avx2
        .iter()
        .flat_map(|avx2| (0..700).map(move |len| (*avx2, len)))
    {
        let inputs = [0, 1, 2, 3].map(|start| &noise[start..][..len + 20 * start]);
        let digests = simd::sha384(avx2, inputs).map(PublicationHash::new);
        assert_eq!(digests, inputs.map(PublicationHash::of_tbs), "{len}");
        let inputs = core::array::from_fn(|start| &noise[start..][..len + 9 * start]);
        assert_eq!(simd::sha256(avx2, inputs), inputs.map(sha256), "{len}");
    }
}

#[test]
#[cfg(simd_hash)]
fn only_similar_lengths_form_groups() {
    let noise = noise(4000);
    let group = |lengths: &[usize]| {
        let following = lengths[1..].iter().map(|len| &noise[..*len]);
        hash_group(&noise[..lengths[0]], following).map_or(1, |group| group.len())
    };
    let groups = [
        &[500; 8][..],
        &[500, 600, 400, 2000],
        &[100, 2000, 2001, 101],
    ]
    .map(group);
    let has_avx2 = fearless_simd::Level::new().as_avx2().is_some();
    assert_eq!(groups, if has_avx2 { [4, 3, 1] } else { [1; 3] });
}

#[test]
#[cfg(simd_hash)]
fn full_and_partial_groups_of_nodes_match_single_hashes() {
    let noise = noise(30 * 65);
    for count in 0..=30 {
        let nodes = (0..).step_by(3).zip(noise.as_chunks::<65>().0).take(count);
        let inputs = nodes.clone().map(|(index, node)| (index, *node));
        let mut stored = Vec::new();
        sha256_in_groups(inputs, |index, digest| stored.push((index, digest)));
        let expected = nodes.map(|(index, node)| (index, sha256(node)));
        assert_eq!(stored, Vec::from_iter(expected));
    }
}
