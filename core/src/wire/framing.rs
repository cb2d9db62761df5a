//! Splits a link's byte stream into frames, and writes their length prefixes (WIRE.md section 1).
//! The body of a frame is a CBOR map.

#[cfg(feature = "alloc")]
use alloc::vec::Vec;
use core::fmt;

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
