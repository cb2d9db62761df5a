//! A fixed-size summary of a verified fact. If a later line has the same sequence number, the
//! verifier uses it to tell a copy from a conflict.

use std::io::{self, Read};

use tidings::wire::Publication;
use tidings::{PublicationHash, WallMs};

/// The kept part of a hash, in bytes.
const HASH_BYTES: usize = 32;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Digest {
    publication: [u8; HASH_BYTES],
    payload: [u8; HASH_BYTES],
    published_at: WallMs,
}

impl Digest {
    /// The length of the stored form.
    pub(super) const BYTES: usize = 2 * HASH_BYTES + size_of::<u64>();

    /// `payload` is the decrypted one.
    pub(super) fn of(
        publication: &Publication<'_>,
        hash: &PublicationHash,
        payload: &[u8],
    ) -> Self {
        let shorten = |hash: &PublicationHash| std::array::from_fn(|at| hash.as_bytes()[at]);
        Self {
            publication: shorten(hash),
            payload: shorten(&PublicationHash::of_tbs(payload)),
            published_at: publication.published_at,
        }
    }

    /// Whether both stand for one publication, or for twins.
    pub(super) fn is_copy_of(&self, first: &Self) -> bool {
        self.publication == first.publication || self.payload == first.payload
    }

    pub(super) fn published_at(&self) -> WallMs {
        self.published_at
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let date = self.published_at.as_millis().to_be_bytes();
        [&self.publication[..], &self.payload, &date].concat()
    }

    pub(super) fn read(from: &mut impl Read) -> io::Result<Self> {
        let (mut hashes, mut date) = ([[0; HASH_BYTES]; 2], [0; size_of::<u64>()]);
        from.read_exact(hashes.as_flattened_mut())?;
        from.read_exact(&mut date)?;
        let [publication, payload] = hashes;
        Ok(Self {
            publication,
            payload,
            published_at: WallMs::new(u64::from_be_bytes(date)),
        })
    }
}
