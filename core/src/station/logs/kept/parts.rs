//! Saves disk space by splitting a stored publication into parts, such as its topic and its
//! signature, so that the store can omit those that repeat the previous publication.
//!
//! The store of a kept (persistent) log packs consecutive entries into one row, and omits each part
//! that equals that of the previous entry. The store does not know the wire format, so it calls
//! `Entry::parts`. The parts always add up to the whole contents, so a poor cut costs only disk
//! space.

use super::format::HEADER_BYTES;
use crate::store::Entry;
use crate::wire::{Cuts, Object};

/// The lengths of a signature, of a member's index and count, and of a hash in its path.
const SIGNATURE: usize = 64;
const PLACE: usize = 2;
const HASH: usize = 32;

impl Entry {
    /// Returns the contents in consecutive parts. Members of one batch have equal parts for their
    /// key, their signature, their shared fields and the upper hashes of their paths. The topic's
    /// text is a part of its own.
    ///
    /// Contents that are no publication are all in the last part. `cuts` spares the parsing of an
    /// entry that has the shape of the previous one.
    #[doc(hidden)]
    pub fn parts(&self, cuts: &mut Cuts) -> [&[u8]; 22] {
        let mut rest = &*self.bytes;
        let lengths = self.part_lengths(cuts).unwrap_or_default();
        core::array::from_fn(|index| {
            let length = lengths
                .get(index)
                .map_or(rest.len(), |at| rest.len().min(*at));
            rest.split_off(..length).unwrap_or_default()
        })
    }

    /// The lengths of all parts but the last. A short path leaves the final parts empty.
    fn part_lengths(&self, cuts: &mut Cuts) -> Option<[usize; 21]> {
        let object = Object::parse(self.signed_object()?).ok()?;
        let before_tbs = object.tbs.as_ptr().addr() - object.bytes.as_ptr().addr();
        let before_signature =
            object.bytes.len() - before_tbs - object.tbs.len() - object.signature.len();
        let [front, seq, epoch, realm, topic, body, publisher, date] = cuts.cut(object.tbs);
        // The epochs of a publisher's topics differ only in their low bytes.
        let low_epoch = epoch.len().min(4);
        // The key `topic` takes 6 bytes, and the head of its text 1 to 3.
        let is_text = |at: &usize| {
            let rest = topic.get(*at..).unwrap_or_default();
            rest.starts_with(self.topic.as_bytes())
        };
        let (before_text, text) = (7..=9)
            .find(is_text)
            .map_or((0, 0), |at| (at, self.topic.len()));
        Some([
            HEADER_BYTES,
            // The last two bytes have the length of `tbs`.
            before_tbs.saturating_sub(2),
            2,
            front.len(),
            seq.len(),
            epoch.len() - low_epoch,
            low_epoch,
            realm.len(),
            before_text,
            text,
            topic.len().saturating_sub(before_text + text),
            body.len(),
            publisher.len(),
            date.len(),
            before_signature + SIGNATURE,
            // The first hash changes with every index.
            PLACE + HASH,
            HASH,
            HASH,
            HASH,
            HASH,
            HASH,
        ])
    }
}
