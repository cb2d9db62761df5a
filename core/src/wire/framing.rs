//! Splits a link's byte stream into frames, and writes their length prefixes (WIRE.md section 1).
//! The body of a frame is a CBOR map.

#[cfg(feature = "alloc")]
use alloc::vec::Vec;
use core::fmt;

#[cfg(feature = "alloc")]
use super::frames::{Route, Via};

/// The size of the length prefix, in bytes.
pub const PREFIX: usize = 4;

/// The maximum body length during the handshake.
pub const HANDSHAKE_CAP: u32 = 4096;

/// The smallest `max_frame` a peer may announce.
pub const MIN_MAX_FRAME: u32 = 512;

/// The default `max_frame`.
pub const DEFAULT_MAX_FRAME: u32 = 1_048_576;

/// The largest `max_frame` a peer may announce.
pub const MAX_MAX_FRAME: u32 = 0xff_ffff;

/// The bytes a sender reserves in an `event` or `publish` body for fields other than the
/// publication.
pub const MAX_HEAD: usize = 128;

/// The longest signed object, such as a publication or a record, that fits into a frame for a peer
/// with this `max_frame`.
#[cfg(feature = "alloc")]
pub(crate) fn max_object(max_frame: u32) -> usize {
    (max_frame as usize).saturating_sub(MAX_HEAD)
}

/// The maximum number of bytes between an `event`'s id and its publication: 11 for `via`, 16 for
/// `offset`, 9 for `version`, 17 for `frame_type` and 12 for the key `publication`.
#[cfg(feature = "alloc")]
pub(crate) const EVENT_REST: usize = 65;

/// The result of looking for a frame at the start of a buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(
    clippy::exhaustive_enums,
    reason = "a frame is either complete or incomplete"
)]
pub enum FrameSplit<'a> {
    /// A complete frame.
    Frame {
        /// The body.
        body: &'a [u8],
        /// The number of bytes to consume, including the length prefix.
        taken: usize,
    },
    /// The frame needs at least this many more bytes.
    More(usize),
}

/// A length above the cap: `frame_too_large`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameFault {
    /// The declared body length.
    pub length: u32,
}

impl fmt::Display for FrameFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a frame of {} bytes is longer than allowed", self.length)
    }
}

impl core::error::Error for FrameFault {}

/// Splits the first frame off `buffered`.
///
/// # Errors
/// The declared body length exceeds `cap`. The prefix alone is enough to detect this.
pub fn next_frame(buffered: &[u8], cap: u32) -> Result<FrameSplit<'_>, FrameFault> {
    let Some((prefix, after)) = buffered.split_first_chunk::<PREFIX>() else {
        return Ok(FrameSplit::More(PREFIX - buffered.len()));
    };
    let length = u32::from_be_bytes(*prefix);
    if length > cap {
        return Err(FrameFault { length });
    }
    let length = length as usize;
    Ok(match after.get(..length) {
        Some(body) => FrameSplit::Frame {
            body,
            taken: PREFIX + length,
        },
        None => FrameSplit::More(length - after.len()),
    })
}

/// Reserves a length prefix in `out`. Append the body, then pass the returned mark to
/// [`end_frame`].
#[cfg(feature = "alloc")]
#[must_use]
pub fn begin_frame(out: &mut Vec<u8>) -> usize {
    let mark = out.len();
    out.extend_from_slice(&[0; PREFIX]);
    mark
}

/// Fills in the length prefix reserved at `mark`.
#[cfg(feature = "alloc")]
pub fn end_frame(out: &mut [u8], mark: usize) {
    let length = out.len().saturating_sub(mark.saturating_add(PREFIX)) as u32;
    if let Some(room) = out.get_mut(mark..mark.saturating_add(PREFIX)) {
        room.copy_from_slice(&length.to_be_bytes());
    }
}

/// Appends an `event` frame up to its publication. The caller must send `publication_len` bytes
/// after it.
#[cfg(feature = "alloc")]
pub fn event_head(out: &mut Vec<u8>, id: u64, via: Via, offset: u64, publication_len: usize) {
    split_frame(out, publication_len, |out| {
        super::frames::event_entries(out, id, via, offset);
    });
}

/// The maximum encoded size of the CBOR map's head (1), the `id` key (3) and its value (9).
#[cfg(feature = "alloc")]
const EVENT_ID: usize = 13;

/// The pre-encoded start of a subscription's `event` frames. The rest of each frame is the same for
/// all subscribers.
#[cfg(feature = "alloc")]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct EventStart {
    id: [u8; EVENT_ID],
    len: u8,
}

#[cfg(feature = "alloc")]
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
#[cfg(feature = "alloc")]
pub(crate) fn event_rest(out: &mut Vec<u8>, via: Via, offset: u64) {
    super::frames::event_rest(out, via, offset);
}

/// Appends a `publish` frame up to its publication. The caller must send `publication_len` bytes
/// after it.
#[cfg(feature = "alloc")]
pub fn publish_head(out: &mut Vec<u8>, id: u64, route: Route, publication_len: usize) {
    split_frame(out, publication_len, |out| {
        super::frames::publish_entries(out, id, route);
    });
}

/// Appends the head of a frame. Its prefix also counts the `tail` bytes that the caller sends next.
#[cfg(feature = "alloc")]
fn split_frame(out: &mut Vec<u8>, tail: usize, write: impl FnOnce(&mut Vec<u8>)) {
    let mark = begin_frame(out);
    write(out);
    let head = out.len().saturating_sub(mark.saturating_add(PREFIX));
    let length = head.saturating_add(tail) as u32;
    if let Some(room) = out.get_mut(mark..mark.saturating_add(PREFIX)) {
        room.copy_from_slice(&length.to_be_bytes());
    }
}
