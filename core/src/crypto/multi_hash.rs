//! Hashes several publications, or several nodes of a batch signature's hash tree, together. That
//! halves the cost with the `simd` feature.

#[cfg(simd_hash)]
mod simd;

use super::sha256;
use crate::PublicationHash;

/// The number of publications in one group.
const WIDTH: usize = 4;

type Group = heapless::Vec<PublicationHash, WIDTH>;

/// Returns [`PublicationHash::of_tbs`] of each input.
pub(crate) fn hash_all<'a>(
    mut inputs: impl Iterator<Item = &'a [u8]> + Clone,
) -> impl Iterator<Item = PublicationHash> {
    let groups = core::iter::from_fn(move || {
        let first = inputs.next()?;
        let alone = || Group::from_array([PublicationHash::of_tbs(first)]);
        let group = hash_group(first, inputs.clone()).unwrap_or_else(alone);
        inputs.by_ref().take(group.len() - 1).for_each(drop);
        Some(group)
    });
    groups.flatten()
}

/// Hashes `first` with some of the inputs after it. Returns `None` if it is cheaper alone.
#[cfg(simd_hash)]
fn hash_group<'a>(first: &[u8], following: impl Iterator<Item = &'a [u8]>) -> Option<Group> {
    let level = fearless_simd::Level::new();
    let avx2 = level.as_avx2()?;
    // A group costs as much as hashing its longest member twice, so it needs three members of
    // similar length.
    let is_similar = |next: &&[u8]| next.len().abs_diff(first.len()) <= first.len() / 2;
    let mut similar = following.take_while(is_similar);
    let (second, third, fourth) = (similar.next()?, similar.next()?, similar.next());
    let inputs = [first, second, third, fourth.unwrap_or_default()];
    let digests = match avx512(level) {
        Some(avx512) => simd::sha384(avx512, inputs),
        None => simd::sha384(avx2, inputs),
    };
    let mut group = Group::from_array(digests.map(PublicationHash::new));
    group.truncate(WIDTH - usize::from(fourth.is_none()));
    Some(group)
}

#[cfg(not(simd_hash))]
fn hash_group<'a>(_: &[u8], _: impl Iterator<Item = &'a [u8]>) -> Option<Group> {
    None
}

/// Calls `store` with the index and the [`sha256`] of each input.
#[inline]
pub(crate) fn sha256_all<const N: usize>(
    inputs: impl Iterator<Item = (usize, [u8; N])>,
    mut store: impl FnMut(usize, [u8; 32]),
) {
    // The SHA extensions make single hashes cheap.
    #[cfg(simd_hash)]
    if !std::is_x86_feature_detected!("sha") {
        return sha256_in_groups(inputs, store);
    }
    inputs.for_each(|(index, input)| store(index, sha256(&input)));
}

#[cfg(simd_hash)]
fn sha256_in_groups<const N: usize>(
    mut inputs: impl Iterator<Item = (usize, [u8; N])>,
    mut store: impl FnMut(usize, [u8; 32]),
) {
    let level = fearless_simd::Level::new();
    let mut group = [(0, [0; N]); 8];
    loop {
        let mut len = 0;
        for (place, input) in group.iter_mut().zip(&mut inputs) {
            (*place, len) = (input, len + 1);
        }
        let (lanes, members) = (group.each_ref().map(|(_, it)| &it[..]), &group[..len]);
        // A group costs more than two single hashes.
        let digests = match (level.as_avx2().filter(|_| len > 2), avx512(level)) {
            (Some(_), Some(avx512)) => Some(simd::sha256(avx512, lanes)),
            (Some(avx2), None) => Some(simd::sha256(avx2, lanes)),
            (None, _) => None,
        };
        for (lane, (index, input)) in members.iter().enumerate() {
            let digest = digests.as_ref().map(|digests| digests[lane]);
            store(*index, digest.unwrap_or_else(|| sha256(input)));
        }
        if len < group.len() {
            return;
        }
    }
}

/// With AVX-512, the same code needs one instruction per rotation instead of three. The benchmark
/// turns that off, because many processors lack it.
#[cfg(simd_hash)]
fn avx512(level: fearless_simd::Level) -> Option<impl fearless_simd::Simd> {
    let is_allowed = option_env!("TIDINGS_HASH_AVX2_ONLY").is_none();
    level.as_avx512().filter(|_| is_allowed)
}

#[cfg(test)]
mod tests;
