//! A byte stream in the binary messages of a WebSocket.
//!
//! tungstenite reads the messages. Output bypasses its buffer, so that a write reports only the
//! bytes that the socket has accepted. The core's credit and stall detection rely on that.

use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::SocketAddr;

use bytes::{Buf, Bytes};
use tidings_common::Socket;
use tungstenite::protocol::frame::coding::{CloseCode, Data, OpCode};
use tungstenite::protocol::frame::{CloseFrame, Frame, FrameHeader};
use tungstenite::protocol::{Role, WebSocketConfig, WebSocketContext};
use tungstenite::{Error, Message};

/// The most bytes of a message, in either direction.
const MAX_MESSAGE: usize = 128 * 1024;
/// The most bytes that one read takes from the socket. Endless pings cannot keep the task busy.
const READ_BUDGET: usize = 2 * MAX_MESSAGE;
/// The read buffer of an idle link.
const READ_BUFFER: usize = 8 * 1024;
/// The most bytes of pongs that wait for the socket.
const MAX_PONGS: usize = 1024;

/// The state of one WebSocket, after its upgrade.
#[derive(Debug)]
pub(crate) struct Framing {
    messages: WebSocketContext,
    /// What is left of the last message.
    unread: Bytes,
    has_ended: bool,
    output: Output,
    /// The client behind a trusted proxy.
    pub(crate) forwarded: Option<SocketAddr>,
}

impl Framing {
    /// `rest` holds the bytes that arrived with the upgrade.
    pub(super) fn new(rest: Vec<u8>, forwarded: Option<SocketAddr>) -> Self {
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BUFFER)
            .write_buffer_size(0)
            .max_write_buffer_size(MAX_PONGS)
            .max_message_size(Some(MAX_MESSAGE))
            .max_frame_size(Some(MAX_MESSAGE));
        Self {
            messages: WebSocketContext::from_partially_read(rest, Role::Server, Some(config)),
            unread: Bytes::new(),
            has_ended: false,
            output: Output::default(),
            forwarded,
        }
    }

    /// Like [`Socket::try_read`]. It returns `WouldBlock` only if the socket does.
    pub(crate) fn read(&mut self, socket: &mut impl Socket, into: &mut [u8]) -> io::Result<usize> {
        let mut wire = Wire {
            socket,
            output: &mut self.output,
            budget: READ_BUDGET,
        };
        while self.unread.is_empty() && !self.has_ended {
            match self.messages.read(&mut wire) {
                Ok(Message::Binary(bytes)) => self.unread = bytes,
                Ok(Message::Ping(_) | Message::Pong(_)) => {}
                Err(Error::Io(error)) => return Err(error),
                // A close frame, a text message, a violation of RFC 6455 or the end of the socket.
                Ok(_) | Err(_) => self.has_ended = true,
            }
        }
        let count = self.unread.len().min(into.len());
        self.unread.copy_to_slice(&mut into[..count]);
        if self.unread.is_empty() {
            // This lets tungstenite reuse its buffer.
            self.unread = Bytes::new();
        }
        Ok(count)
    }

    /// Like [`Socket::try_write`]. After a partial write, the caller must offer the rest again.
    pub(crate) fn write(
        &mut self,
        socket: &mut impl Socket,
        slices: &[IoSlice<'_>],
    ) -> io::Result<usize> {
        self.output.write(socket, slices)
    }

    /// Sends a close frame, if the socket has room for it.
    pub(crate) fn close(&mut self, socket: &mut impl Socket) {
        let (code, reason) = (CloseCode::Normal, "".into());
        let mut frame = Vec::new();
        let formatted = Frame::close(Some(CloseFrame { code, reason })).format(&mut frame);
        if formatted.is_ok() {
            self.output.write_control(socket, &frame).ok();
        }
    }
}

/// The position within the outgoing frames.
#[derive(Debug, Default)]
struct Output {
    /// Unwritten control frames, and the header of the current message.
    head: Vec<u8>,
    /// The bytes that the current message still lacks.
    missing: usize,
}

impl Output {
    fn write(&mut self, socket: &mut impl Socket, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let offered: usize = slices.iter().map(|slice| slice.len()).sum();
        if offered == 0 {
            return Ok(0);
        }
        if self.missing == 0 {
            self.missing = offered.min(MAX_MESSAGE);
            let header = FrameHeader {
                opcode: OpCode::Data(Data::Binary),
                ..FrameHeader::default()
            };
            let formatted = header.format(self.missing as u64, &mut self.head);
            formatted.map_err(io::Error::other)?;
        }
        loop {
            let (mut parts, mut room) = (vec![IoSlice::new(&self.head)], self.missing);
            for slice in slices {
                let part = &slice[..slice.len().min(room)];
                room -= part.len();
                parts.push(IoSlice::new(part));
            }
            let written = socket.try_write(&parts)?;
            let body = written - self.head.drain(..written.min(self.head.len())).len();
            self.missing -= body;
            if body > 0 || written == 0 {
                return Ok(body);
            }
        }
    }

    /// Accepts whole frames between two messages. What the socket refuses precedes the next one.
    fn write_control(&mut self, socket: &mut impl Socket, frames: &[u8]) -> io::Result<usize> {
        if self.missing > 0 || self.head.len() >= MAX_PONGS {
            return Err(ErrorKind::WouldBlock.into());
        }
        self.head.extend_from_slice(frames);
        let written = socket.try_write(&[IoSlice::new(&self.head)]);
        self.head.drain(..written.unwrap_or(0));
        Ok(frames.len())
    }
}

/// The socket as tungstenite sees it during one read. It writes only pongs.
struct Wire<'a, S> {
    socket: &'a mut S,
    output: &'a mut Output,
    budget: usize,
}

impl<S: Socket> Read for Wire<'_, S> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.socket.try_read(into)?;
        self.budget = (self.budget.checked_sub(count)).ok_or(ErrorKind::InvalidData)?;
        Ok(count)
    }
}

impl<S: Socket> Write for Wire<'_, S> {
    fn write(&mut self, frames: &[u8]) -> io::Result<usize> {
        self.output.write_control(self.socket, frames)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
