//! The arguments and results of a [`Dedup`](super::Dedup), the table that recognises copies of
//! publications.
//!
//! A caller uses them to look a publication up by its signature, to record it, and to learn why the
//! table had no room.

use core::fmt;

use crate::base::id::PublicationHash;
use crate::base::time::WallMs;

/// The result of [`Dedup::signature_key`](super::Dedup::signature_key): 112 bits of a keyed hash of
/// publisher and signature, and 16 bits that depend only on the publisher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignatureKey(pub(super) [u64; 2]);

#[cfg(feature = "alloc")]
impl SignatureKey {
    /// The key of the same signature in another part of the table, with the same quota.
    #[inline]
    pub(crate) fn salted(self, salt: u64) -> Self {
        Self([self.0[0] ^ salt, self.0[1]])
    }
}

/// A reference to an entry. It never refers to another entry after this one is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryRef {
    pub(super) index: u32,
    pub(super) generation: u32,
}

/// The data to record for a verified publication.
#[derive(Clone, Copy, Debug)]
pub struct NewEntry<'a> {
    /// The publication's hash.
    pub id: &'a PublicationHash,
    /// The key from [`Dedup::signature_key`](super::Dedup::signature_key).
    pub signature: SignatureKey,
    /// The last wall millisecond at which a copy could still be accepted.
    pub until: WallMs,
    /// An opaque value for early eviction, such as the id of a sequence. Quotas ignore it.
    pub tag: u32,
    /// A second opaque value for early eviction, such as the sequence number.
    pub seq: u64,
}

/// The reason why a commit failed. [`Dedup::make_room`](super::Dedup::make_room) may help.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DedupFull {
    /// The table is more than half full, and this publisher's quota of a quarter is used up.
    Share,
    /// Every slot holds an unexpired entry.
    Table,
}

impl fmt::Display for DedupFull {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Share => "the publisher holds its quarter of the dedup table",
            Self::Table => "the dedup table is full",
        })
    }
}

impl core::error::Error for DedupFull {}
