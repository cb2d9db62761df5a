//! An embedded node's fixed buffers for one incoming and one outgoing frame.
//!
//! The transport may read and write in pieces of any size. The reader checks each length prefix
//! before it takes the body, and a frame that would not fit ends the link. The writer takes no
//! further frame until the last one is written, so its callers keep theirs and try again.

use core::ops::Range;

use crate::wire::cbor::SliceSink;
use crate::wire::{FrameFault, FrameSplit, PREFIX, next_frame};

/// Collects the bytes of one frame.
#[derive(Default)]
pub(super) struct FrameReader<'a> {
    prefix: [u8; PREFIX],
    body: &'a mut [u8],
    /// The bytes received so far, including the prefix.
    filled: usize,
}

impl<'a> FrameReader<'a> {
    pub(super) fn new(body: &'a mut [u8]) -> Self {
        Self {
            body,
            ..Self::default()
        }
    }

    pub(super) fn clear(&mut self) {
        self.filled = 0;
    }

    /// Takes bytes from the front of `input`. Returns the body once the frame is complete.
    pub(super) fn read(&mut self, input: &mut &[u8]) -> Result<Option<&[u8]>, FrameFault> {
        self.filled += take(
            input,
            self.prefix.get_mut(self.filled..).unwrap_or_default(),
        );
        let Some(received) = self.filled.checked_sub(PREFIX) else {
            return Ok(None);
        };
        let len = match next_frame(&self.prefix, self.body.len() as u32)? {
            FrameSplit::More(len) => len,
            FrameSplit::Frame { .. } => 0,
        };
        self.filled += take(input, &mut self.body[received..len]);
        if self.filled < PREFIX + len {
            return Ok(None);
        }
        self.clear();
        Ok(Some(&self.body[..len]))
    }
}

/// Moves as many bytes as fit, and returns their number.
fn take(input: &mut &[u8], room: &mut [u8]) -> usize {
    let (taken, rest) = input.split_at(room.len().min(input.len()));
    room[..taken.len()].copy_from_slice(taken);
    *input = rest;
    taken.len()
}

/// Holds one frame until the transport has accepted all of it.
pub(super) struct FrameWriter<'a> {
    buffer: &'a mut [u8],
    unwritten: Range<usize>,
}

impl<'a> FrameWriter<'a> {
    pub(super) fn new(buffer: &'a mut [u8]) -> Self {
        Self {
            buffer,
            unwritten: 0..0,
        }
    }

    pub(super) fn unwritten(&self) -> &[u8] {
        &self.buffer[self.unwritten.clone()]
    }

    /// Discards up to `bytes` of the output, and returns their number.
    pub(super) fn advance(&mut self, bytes: usize) -> usize {
        let bytes = bytes.min(self.unwritten.len());
        self.unwritten.start += bytes;
        bytes
    }

    /// The whole buffer, unless it holds unwritten output.
    pub(super) fn spare(&mut self) -> Option<&mut [u8]> {
        self.unwritten.is_empty().then_some(self.buffer)
    }

    /// Calls `encode` if the buffer is free. Returns the number of new bytes.
    pub(super) fn fill(&mut self, encode: impl FnOnce(&mut SliceSink<'_>)) -> usize {
        let Some(mut sink) = self.spare().map(SliceSink::new) else {
            return 0;
        };
        encode(&mut sink);
        let len = sink.finish();
        debug_assert!(len.is_ok(), "commands refuse what does not fit");
        self.unwritten = 0..len.unwrap_or(0);
        self.unwritten.len()
    }
}
