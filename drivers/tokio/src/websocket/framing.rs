//! A byte stream in the binary messages of a WebSocket.
//!
//! tungstenite reads the messages. Output bypasses its buffer, so that a write reports only the
//! bytes that the socket has accepted. The core's credit and stall detection rely on that.
//!
//! A station uses this for browsers, and runs its usual TLS inside the stream, so the boundaries of
//! messages mean nothing. A text message, one above `MAX_MESSAGE`, a flood of pings or a protocol
//! error ends the stream. The peer then gets a close frame with the reason, if that can be written,
//! and the link sees the end of its input.

use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::SocketAddr;

use bytes::{Buf, Bytes};
use tidings_common::Socket;
use tidings_common::internal::MAX_WEBSOCKET_WRITE;
use tungstenite::error::ProtocolError;
use tungstenite::protocol::frame::coding::{CloseCode, Data, OpCode};
use tungstenite::protocol::frame::{CloseFrame, Frame, FrameHeader};
use tungstenite::protocol::{Role, WebSocketConfig, WebSocketContext};
use tungstenite::{Error, Message};

/// The most bytes of an incoming message.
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
    /// Present once the input has ended: the code of the close frame (RFC 6455 section 7.4.1).
    end: Option<CloseCode>,
    /// Whether the close frame is on its way. Nothing may follow it.
    is_closed: bool,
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
            end: None,
            is_closed: false,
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
        while self.unread.is_empty() && self.end.is_none() {
            match self.messages.read(&mut wire) {
                Ok(Message::Binary(bytes)) => self.unread = bytes,
                Ok(Message::Ping(_) | Message::Pong(_)) => {}
                Err(Error::Io(error)) if error.kind() != ErrorKind::InvalidData => {
                    return Err(error);
                }
                last => self.end = Some(close_code(&last)),
            }
        }
        // A connection that fails may be dropped without a call of `close`.
        if self.end.is_some_and(|code| code != CloseCode::Normal) {
            self.close(socket);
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
        match self.is_closed {
            true => Err(ErrorKind::BrokenPipe.into()),
            false => self.output.write(socket, slices),
        }
    }

    /// Sends the close frame, if the socket has room for it.
    pub(crate) fn close(&mut self, socket: &mut impl Socket) {
        if self.is_closed {
            return;
        }
        let (code, reason) = (self.end.unwrap_or(CloseCode::Normal), "".into());
        let mut frame = Vec::new();
        let formatted = Frame::close(Some(CloseFrame { code, reason })).format(&mut frame);
        self.is_closed = formatted.is_ok() && self.output.write_control(socket, &frame).is_ok();
    }
}

/// The code with which to answer the input that has ended a stream.
fn close_code(last: &Result<Message, Error>) -> CloseCode {
    match last {
        // tungstenite has replaced a code that no endpoint may send.
        Ok(Message::Close(Some(frame))) => frame.code,
        Ok(Message::Text(_)) => CloseCode::Unsupported,
        Err(Error::Capacity(_)) => CloseCode::Size,
        // The read budget is used up.
        Err(Error::Io(_)) => CloseCode::Policy,
        Err(Error::Protocol(ProtocolError::ResetWithoutClosingHandshake)) => CloseCode::Normal,
        Err(Error::Protocol(_)) => CloseCode::Protocol,
        Err(Error::Utf8(_)) => CloseCode::Invalid,
        _ => CloseCode::Normal,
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
            self.missing = offered.min(MAX_WEBSOCKET_WRITE);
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
