//! Writes the head of an `event` or a `publish` frame, so that its publication need not be copied.

use alloc::vec::Vec;

use super::frames::{Route, Via};
use super::framing::{PREFIX, begin_frame};

/// The maximum number of bytes between an `event`'s id and its publication: 11 for `via`, 16 for
/// `offset`, 9 for `version`, 17 for `frame_type` and 12 for the key `publication`.
pub(crate) const EVENT_REST: usize = 65;

/// Appends an `event` frame up to its publication. The caller must send `publication_len` bytes
/// after it.
pub fn event_head(out: &mut Vec<u8>, id: u64, via: Via, offset: u64, publication_len: usize) {
    split_frame(out, publication_len, |out| {
        super::frames::event_entries(out, id, via, offset);
    });
}

/// The maximum encoded size of the CBOR map's head (1), the `id` key (3) and its value (9).
const EVENT_ID: usize = 13;

/// The pre-encoded start of a subscription's `event` frames. The rest of each frame is the same for
/// all subscribers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct EventStart {
    id: [u8; EVENT_ID],
    len: u8,
}

impl EventStart {
    /// The maximum number of bytes that [`put`](Self::put) appends.
    pub(crate) const MOST: usize = PREFIX + EVENT_ID;

    pub(crate) fn new(id: u64) -> Self {
        let mut text = Vec::with_capacity(EVENT_ID);
        super::frames::event_id(&mut text, id);
        let len = text.len() as u8;
        text.resize(EVENT_ID, 0);
        let mut id = [0; EVENT_ID];
        id.copy_from_slice(&text);
        Self { id, len }
    }

    /// Appends the length prefix and the id. `rest` is the length of [`event_rest`] plus the
    /// publication.
    #[inline]
    pub(crate) fn put(&self, out: &mut Vec<u8>, rest: usize) {
        let len = usize::from(self.len);
        out.extend_from_slice(&((len + rest) as u32).to_be_bytes());
        // A fixed-size copy and a truncation avoid a call to `memcpy`.
        let end = out.len() + len;
        out.extend_from_slice(&self.id);
        out.truncate(end);
    }

    /// Returns the encoded length, excluding the length prefix.
    pub(crate) fn len(&self) -> usize {
        usize::from(self.len)
    }

    /// Corrects `frames` that were encoded for another subscription, by overwriting each id. The
    /// old ids must have the same encoded length.
    #[inline]
    pub(crate) fn put_right(&self, mut frames: &mut [u8]) {
        let id = self.id.get(..self.len()).unwrap_or_default();
        while let Some((prefix, rest)) = frames.split_first_chunk_mut::<PREFIX>() {
            let length = u32::from_be_bytes(*prefix) as usize;
            let Some((body, next)) = rest.split_at_mut_checked(length) else {
                return;
            };
            if let Some(there) = body.get_mut(..id.len()) {
                there.copy_from_slice(id);
            }
            frames = next;
        }
    }
}

/// Appends the fields between the id and the publication, at most [`EVENT_REST`] bytes.
pub(crate) fn event_rest(out: &mut Vec<u8>, via: Via, offset: u64) {
    super::frames::event_rest(out, via, offset);
}

/// Appends a `publish` frame up to its publication. The caller must send `publication_len` bytes
/// after it.
pub fn publish_head(out: &mut Vec<u8>, id: u64, route: Route, publication_len: usize) {
    split_frame(out, publication_len, |out| {
        super::frames::publish_entries(out, id, route);
    });
}

/// Appends the head of a frame. Its prefix also counts the `tail` bytes that the caller sends next.
fn split_frame(out: &mut Vec<u8>, tail: usize, write: impl FnOnce(&mut Vec<u8>)) {
    let mark = begin_frame(out);
    write(out);
    let head = out.len().saturating_sub(mark.saturating_add(PREFIX));
    let length = head.saturating_add(tail) as u32;
    if let Some(room) = out.get_mut(mark..mark.saturating_add(PREFIX)) {
        room.copy_from_slice(&length.to_be_bytes());
    }
}
