//! Hashes consecutive publications together, which halves the cost with the `simd` feature.

#[cfg(avx2_hash)]
mod avx2;

use crate::PublicationHash;

/// The number of messages in one group.
const WIDTH: usize = 4;

/// Hashes one `tbs` per call, and keeps the hashes of the following ones for later calls.
///
/// A kept hash is found by the address and length of its input. The input stays borrowed, so it
/// cannot have changed.
#[derive(Debug, Default)]
pub(crate) struct MultiHasher<'a> {
    kept: heapless::Vec<(&'a [u8], PublicationHash), { WIDTH - 1 }>,
}

impl<'a> MultiHasher<'a> {
    /// Returns [`PublicationHash::of_tbs`]. `following` predicts the inputs of the next calls.
    pub(crate) fn hash(
        &mut self,
        tbs: &[u8],
        following: impl Iterator<Item = &'a [u8]>,
    ) -> PublicationHash {
        let kept = self
            .kept
            .iter()
            .find(|(input, _)| core::ptr::eq(*input, tbs));
        kept.map(|(_, hash)| *hash)
            .or_else(|| self.hash_group(tbs, following))
            .unwrap_or_else(|| PublicationHash::of_tbs(tbs))
    }

    /// The hashes that the last group computed in advance.
    pub(crate) fn kept(&self) -> impl Iterator<Item = &PublicationHash> {
        self.kept.iter().map(|(_, hash)| hash)
    }

    /// Returns `None` if hashing `first` alone is cheaper.
    #[cfg(avx2_hash)]
    fn hash_group(
        &mut self,
        first: &[u8],
        following: impl Iterator<Item = &'a [u8]>,
    ) -> Option<PublicationHash> {
        let simd = fearless_simd::Level::new().as_avx2()?;
        // A group costs as much as hashing its longest member twice, so it needs three members of
        // similar length. This also limits the cost of a wrong prediction.
        let is_similar = |next: &&[u8]| next.len().abs_diff(first.len()) <= first.len() / 2;
        let mut similar = following.take_while(is_similar);
        let others = [
            similar.next()?,
            similar.next()?,
            similar.next().unwrap_or_default(),
        ];
        let digests = avx2::digests(simd, [first, others[0], others[1], others[2]]);
        let [hash, hashes @ ..] = digests.map(PublicationHash::new);
        self.kept = others.into_iter().zip(hashes).collect();
        Some(hash)
    }

    #[cfg(not(avx2_hash))]
    fn hash_group(&self, _: &[u8], _: impl Iterator<Item = &'a [u8]>) -> Option<PublicationHash> {
        None
    }
}

#[cfg(test)]
mod tests;
