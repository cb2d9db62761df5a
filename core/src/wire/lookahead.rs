//! Hashes a received publication together with those that follow it in the read buffer.

use super::frames::carried_object;
use super::framing::{MAX_MAX_FRAME, whole_frame};
use crate::PublicationHash;
use crate::crypto::MultiHasher;

/// The hashing state for one pass over a read buffer. It affects only the cost of a hash.
#[derive(Debug, Default)]
pub(crate) struct Lookahead<'a> {
    /// The input after the current frame.
    pub(crate) rest: &'a [u8],
    hasher: MultiHasher<'a>,
}

impl Lookahead<'_> {
    /// Returns [`PublicationHash::of_tbs`].
    pub(crate) fn hash(&mut self, tbs: &[u8]) -> PublicationHash {
        let next = |input| whole_frame(input, MAX_MAX_FRAME);
        let frames = core::iter::successors(next(self.rest), |(_, rest)| next(rest));
        let following = frames.map_while(|(body, _)| Some(carried_object(body)?.tbs));
        self.hasher.hash(tbs, following)
    }

    /// The known hashes of publications near the current one.
    pub(crate) fn neighbours(&self) -> impl Iterator<Item = &PublicationHash> {
        self.hasher.kept()
    }
}
