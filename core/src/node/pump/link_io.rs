//! The buffers between a socket and a [`Client`] or [`Station`].
//!
//! A socket reads and writes arbitrary pieces, while those two state machines take and produce
//! whole frames. `LinkIo` keeps the input that the machine has not consumed. It gathers many
//! outgoing frames into one write, without copying large bodies, and takes no further output until
//! that write is complete. The backlog of a slow socket therefore stays in the machine, where its
//! limits apply. After a pause or an error, `may_read` tells the driver to stop reading.

use alloc::vec::Vec;

use bytes::{Bytes, BytesMut};

use crate::api::action::{Action, LinkEvent, Turn};
use crate::base::time::{Instant, Now};
use crate::code::CloseReason;
use crate::link::flow::{COPIED_BODY, Intake, Transmit};
use crate::{Client, LinkError, LinkId, Misuse, Station};

/// The methods that a driver calls on both [`Client`] and [`Station`].
pub trait Machine {
    /// Reports that a transport has come up or ended.
    ///
    /// # Errors
    /// See [`Misuse`]. A refused call changes nothing.
    fn handle_link(&mut self, now: Now, event: LinkEvent) -> Result<LinkId, Misuse>;
    /// Consumes complete frames from the front of `input` and leaves the rest.
    ///
    /// # Errors
    /// The error that ended the link. A `Close` action follows, and later calls repeat the error.
    fn handle_input(
        &mut self,
        now: Now,
        link: LinkId,
        input: &mut BytesMut,
    ) -> Result<Intake, LinkError>;
    /// Reports that the transport accepted `bytes` of the output from `poll_transmit`.
    fn handle_written(&mut self, now: Now, link: LinkId, bytes: usize);
    /// Handles due deadlines.
    fn handle_timeout(&mut self, now: Now) -> Turn;
    /// Closes a link.
    ///
    /// # Errors
    /// [`Misuse::DeadHandle`] if the link does not exist.
    fn close_link(&mut self, now: Now, link: LinkId, reason: CloseReason) -> Result<(), Misuse>;
    /// Returns the next action for the driver.
    fn poll_action(&mut self) -> Option<Action>;
    /// Appends the next bytes for a link to `out`.
    fn poll_transmit(&mut self, link: LinkId, out: &mut Vec<u8>) -> Option<Transmit>;
    /// When `handle_timeout` is due.
    fn poll_timeout(&self) -> Option<Instant>;
}

macro_rules! machine {
    ($name:ident) => {
        impl Machine for $name {
            fn handle_link(&mut self, now: Now, event: LinkEvent) -> Result<LinkId, Misuse> {
                $name::handle_link(self, now, event)
            }
            fn handle_input(
                &mut self,
                now: Now,
                link: LinkId,
                input: &mut BytesMut,
            ) -> Result<Intake, LinkError> {
                $name::handle_input(self, now, link, input)
            }
            fn handle_written(&mut self, now: Now, link: LinkId, bytes: usize) {
                $name::handle_written(self, now, link, bytes);
            }
            fn handle_timeout(&mut self, now: Now) -> Turn {
                $name::handle_timeout(self, now)
            }
            fn close_link(
                &mut self,
                now: Now,
                link: LinkId,
                reason: CloseReason,
            ) -> Result<(), Misuse> {
                $name::close_link(self, now, link, reason)
            }
            fn poll_action(&mut self) -> Option<Action> {
                $name::poll_action(self)
            }
            fn poll_transmit(&mut self, link: LinkId, out: &mut Vec<u8>) -> Option<Transmit> {
                $name::poll_transmit(self, link, out)
            }
            fn poll_timeout(&self) -> Option<Instant> {
                $name::poll_timeout(self)
            }
        }
    };
}

machine!(Client);
machine!(Station);

/// Frames gathered into one write.
const FRAMES_PER_WRITE: usize = 256;
/// The size at which gathering stops. The last frame may exceed it.
const BYTES_PER_WRITE: usize = 64 * 1024;
/// The minimum spare capacity for one read.
const READ_ROOM: usize = 16 * 1024;
/// The largest input buffer that is kept while it is mostly empty. Firmware needs that memory for
/// other work in between.
const MAX_IDLE_INPUT: usize = if cfg!(target_os = "none") {
    2048
} else {
    4 * READ_ROOM
};

/// One piece of a write: a range of the gathered bytes, or a shared body.
#[derive(Debug)]
enum Piece {
    Gathered { from: usize, to: usize },
    Shared(Bytes),
}

impl Piece {
    fn len(&self) -> usize {
        match self {
            Self::Gathered { from, to } => to - from,
            Self::Shared(body) => body.len(),
        }
    }
}

/// One link's buffers between a socket and a machine.
///
/// A driver runs these two steps in any order:
///
/// ```text
/// readable:  io.reserve(); read into io.input(); io.handle_read(machine, now)
///            until WouldBlock or not Intake::Open
/// writable:  while io.fill(machine) { write io.chunks(); io.wrote(machine, now, n) }
/// ```
///
/// Ages in outgoing frames are measured from the last `now` that the machine received. After a
/// wait, call `io.wrote(machine, now, 0)` before `fill` to update that time.
///
/// A blocked write never stops reading. [`Intake::Paused`] and [`Intake::Later`] stop reading on
/// one link only. Call `handle_read` again before reading more from that socket: for `Paused` after
/// draining streams or links, and for `Later` after the deadline from `poll_timeout`.
#[derive(Debug)]
pub struct LinkIo {
    link: LinkId,
    input: BytesMut,
    /// The allocated size of `input`. Its `capacity` shrinks as bytes are consumed.
    grown: usize,
    may_read: bool,
    gathered: Vec<u8>,
    pieces: Vec<Piece>,
    /// The first unwritten byte is at `offset` in this piece.
    piece: usize,
    offset: usize,
}

impl LinkIo {
    /// Creates the buffers for a link that `handle_link` has returned.
    pub fn new(link: LinkId) -> Self {
        Self {
            link,
            input: BytesMut::new(),
            grown: 0,
            may_read: true,
            gathered: Vec::new(),
            pieces: Vec::new(),
            piece: 0,
            offset: 0,
        }
    }

    /// The link that these buffers belong to.
    pub fn link(&self) -> LinkId {
        self.link
    }

    /// Whether the driver may read from the socket. After a pause or an error, this is false until
    /// [`handle_read`](Self::handle_read) returns [`Intake::Open`].
    pub fn may_read(&self) -> bool {
        self.may_read
    }

    /// Makes room for one read.
    pub fn reserve(&mut self) {
        self.input.reserve(READ_ROOM);
    }

    /// The read buffer. The driver appends received bytes to it.
    pub fn input(&mut self) -> &mut BytesMut {
        &mut self.input
    }

    /// Passes the read buffer to the machine, which consumes complete frames.
    ///
    /// # Errors
    /// The error that ended the link. The driver stops reading and keeps writing until `Close`.
    pub fn handle_read(
        &mut self,
        machine: &mut (impl Machine + ?Sized),
        now: Now,
    ) -> Result<Intake, LinkError> {
        let intake = self.pass_input(machine, now);
        self.trim_input();
        intake
    }

    /// Like `handle_read`, for a driver that knows when input pauses, and only then calls
    /// `trim_input`.
    #[doc(hidden)]
    pub fn pass_input(
        &mut self,
        machine: &mut (impl Machine + ?Sized),
        now: Now,
    ) -> Result<Intake, LinkError> {
        self.grown = self.grown.max(self.input.capacity());
        let intake = machine.handle_input(now, self.link, &mut self.input);
        self.may_read = intake == Ok(Intake::Open);
        intake
    }

    /// Shrinks a large read buffer that is mostly empty, even if it holds the start of a frame.
    #[doc(hidden)]
    pub fn trim_input(&mut self) {
        if self.grown > MAX_IDLE_INPUT && self.input.len() < self.grown / 4 {
            self.input = BytesMut::from(&self.input[..]);
            self.grown = self.input.capacity();
        }
    }

    /// Gathers the next write unless one is in progress. Returns whether there is output.
    pub fn fill(&mut self, machine: &mut (impl Machine + ?Sized)) -> bool {
        if self.has_pending() {
            return true;
        }
        self.gathered.clear();
        self.pieces.clear();
        (self.piece, self.offset) = (0, 0);
        let mut bytes = 0;
        let mut from = 0;
        for _ in 0..FRAMES_PER_WRITE {
            let Some(transmit) = machine.poll_transmit(self.link, &mut self.gathered) else {
                break;
            };
            bytes += transmit.len();
            let more = transmit.more;
            match transmit.body {
                Some(body) if body.len() > COPIED_BODY => {
                    let to = self.gathered.len();
                    self.pieces.push(Piece::Gathered { from, to });
                    self.pieces.push(Piece::Shared(body));
                    from = to;
                }
                Some(body) => self.gathered.extend_from_slice(&body),
                None => (),
            }
            if !more || bytes >= BYTES_PER_WRITE {
                break;
            }
        }
        if from < self.gathered.len() {
            self.pieces.push(Piece::Gathered {
                from,
                to: self.gathered.len(),
            });
        }
        self.pieces.retain(|piece| piece.len() > 0);
        if self.gathered.capacity() > 4 * BYTES_PER_WRITE && self.pieces.is_empty() {
            self.gathered = Vec::new();
        }
        self.has_pending()
    }

    /// Whether gathered bytes remain to be written.
    pub fn has_pending(&self) -> bool {
        self.piece < self.pieces.len()
    }

    /// Fills `out` with the unwritten slices in order, and returns their number.
    pub fn chunks<'a>(&'a self, out: &mut [&'a [u8]]) -> usize {
        let mut skip = self.offset;
        let mut count = 0;
        for (slot, piece) in out.iter_mut().zip(self.pieces.iter().skip(self.piece)) {
            let whole = match piece {
                Piece::Gathered { from, to } => self.gathered.get(*from..*to).unwrap_or_default(),
                Piece::Shared(body) => body,
            };
            *slot = whole.get(skip..).unwrap_or_default();
            skip = 0;
            count += 1;
        }
        count
    }

    /// Reports that the transport accepted the first `bytes` of [`chunks`](Self::chunks).
    pub fn wrote(&mut self, machine: &mut (impl Machine + ?Sized), now: Now, bytes: usize) {
        let mut left = bytes;
        while let Some(piece) = self.pieces.get(self.piece) {
            let rest = piece.len() - self.offset;
            if left < rest {
                self.offset += left;
                break;
            }
            left -= rest;
            self.piece += 1;
            self.offset = 0;
        }
        machine.handle_written(now, self.link, bytes);
    }

    /// The allocated size of the buffers, in bytes.
    pub fn memory(&self) -> usize {
        let input = match self.input.capacity() {
            // The driver has released the buffer.
            0 => 0,
            seen => seen.max(self.grown),
        };
        input + self.gathered.capacity() + self.pieces.capacity() * size_of::<Piece>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link_io() -> LinkIo {
        let (index, generation) = (0, 0);
        LinkIo::new(LinkId { index, generation })
    }

    #[test]
    fn reserving_leaves_room_for_one_read_behind_the_unread_input() {
        let mut io = link_io();
        for _ in 0..3 {
            io.reserve();
            let input = io.input();
            assert!(input.capacity() - input.len() >= READ_ROOM);
            input.resize(input.capacity() - 1, 0);
        }
    }

    #[test]
    fn the_reported_memory_includes_the_read_buffer() {
        let mut io = link_io();
        io.input().reserve(100_000);
        assert_eq!(io.memory(), io.input().capacity());
    }
}
