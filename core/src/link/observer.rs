//! Describes each frame of a client or station to the embedder's `on_frame` callback.
//!
//! The observer reads the same bytes as the driver: a frame when it leaves the driver's input
//! buffer, and the output of each `poll_transmit`. No encoder or handler knows of it, so a new kind
//! of frame cannot be missed. It keeps no state, and nothing that it finds affects a link.

use alloc::boxed::Box;
use core::fmt;

use crate::diagnostic::{Direction, FrameReport};
use crate::link::flow::Transmit;
use crate::wire::{Frame, FrameSplit, Phase, next_frame};
use crate::{LinkId, NodeId};

/// Takes a link, its peer, a direction, and the two pieces that hold the frames.
type Describe = dyn FnMut(LinkId, Option<NodeId>, Direction, [&[u8]; 2]) + Send;

/// The owner's callback, if it has one.
#[derive(Default)]
pub(crate) struct FrameObserver(Option<Box<Describe>>);

impl FrameObserver {
    /// Only this closure refers to the code that describes frames, so the linker drops that code
    /// from a program without a callback.
    pub(crate) fn new(mut callback: impl FnMut(FrameReport) + Send + 'static) -> Self {
        Self(Some(Box::new(move |link, peer, direction, pieces| {
            // A frame, and even its type, can begin in one piece and end in the other.
            let bytes = pieces.concat();
            let mut rest = &bytes[..];
            while let Ok(FrameSplit::Frame { body, taken }) = next_frame(rest, u32::MAX) {
                callback(FrameReport {
                    link,
                    peer,
                    direction,
                    frame_type: frame_type(body),
                    size: taken,
                });
                rest = &rest[taken..];
            }
        })))
    }

    /// Reports the complete frames in `input`.
    #[inline]
    pub(crate) fn received(
        &mut self,
        link: LinkId,
        peer: impl FnOnce() -> Option<NodeId>,
        input: &[u8],
    ) {
        if let Some(describe) = &mut self.0 {
            describe(link, peer(), Direction::Received, [input, &[]]);
        }
    }

    /// Reports the frames of `transmit`, whose head is at the end of `out`.
    #[inline]
    pub(crate) fn sent(
        &mut self,
        link: LinkId,
        peer: impl FnOnce() -> Option<NodeId>,
        out: &[u8],
        transmit: Option<&Transmit>,
    ) {
        if let Some(describe) = &mut self.0
            && let Some(transmit) = transmit
        {
            let head = &out[out.len() - transmit.head..];
            describe(link, peer(), Direction::Sent, [head, transmit.body()]);
        }
    }
}

impl fmt::Debug for FrameObserver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FrameObserver")
    }
}

/// Names a frame of any phase. The name is never the peer's own text, which could be anything.
fn frame_type(body: &[u8]) -> &'static str {
    use Phase::{Challenge, Connect, Hello, Opener};
    let in_handshake = |phase| Frame::decode(body, phase).ok();
    let established = Frame::decode_with(body, u64::MAX).ok();
    let phases = [Opener, Challenge, Connect, Hello];
    established
        .or_else(|| phases.into_iter().find_map(in_handshake))
        .map_or("invalid", |frame| frame.known_type())
}
