//! Hashes consecutive publications together, which halves the cost with the `simd` feature.

#[cfg(simd_hash)]
mod simd;

use crate::PublicationHash;

/// The number of messages in one group.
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
    // With AVX-512, the same code needs one instruction per rotation instead of three. The
    // benchmark turns that off, because many processors lack it.
    let is_allowed = option_env!("TIDINGS_HASH_AVX2_ONLY").is_none();
    let digests = match level.as_avx512().filter(|_| is_allowed) {
        Some(avx512) => simd::digests(avx512, inputs),
        None => simd::digests(avx2, inputs),
    };
    let mut group = Group::from_array(digests.map(PublicationHash::new));
    group.truncate(WIDTH - usize::from(fourth.is_none()));
    Some(group)
}

#[cfg(not(simd_hash))]
fn hash_group<'a>(_: &[u8], _: impl Iterator<Item = &'a [u8]>) -> Option<Group> {
    None
}

#[cfg(test)]
mod tests;
