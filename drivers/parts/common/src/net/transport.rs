//! Reads and writes on a non-blocking socket, with or without TLS.
//!
//! The core handles only plaintext. A driver implements `Socket`, and `Transport` adds the TLS
//! handshake, the encryption and the shutdown. It encrypts nothing new while earlier records wait
//! for the socket, and each write says how much plaintext has left, so that the core sees a slow
//! peer. A TLS failure ends the stream with a `TlsFault`. The caller then uses `send_alert` to tell
//! the peer, and keeps all timeouts itself.

use std::cell::RefCell;
use std::io::{self, ErrorKind, IoSlice, Write};
use std::net::SocketAddr;

use bytes::BytesMut;
use tidings::Binding;
use tidings::internal::node::is_tls_alert;
use tidings::tls::{Session, TlsFault};

use crate::ConnectionPermit;

/// The most bytes of one read. A driver must be able to absorb this much before it pauses a link.
pub const MAX_READ: usize = 64 * 1024;
/// The initial and smallest read size of a plain socket.
const MIN_READ: usize = 4 * 1024;
/// The most 4 KiB reads spent on discarding the input of a rejected peer.
const MAX_DISCARDED_READS: u32 = 64;
/// The most slices in one write.
pub(crate) const SLICES: usize = 128;

thread_local! {
    /// Encrypted input. The buffer is per thread, so that idle links need none.
    static READ: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// A non-blocking socket. Calls that cannot proceed return `WouldBlock`.
pub trait Socket {
    /// Reads once. Returns the number of bytes, or 0 at the end of the stream.
    ///
    /// # Errors
    /// The socket's errors.
    fn try_read(&mut self, into: &mut [u8]) -> io::Result<usize>;

    /// Like `try_read`, but appends up to `limit` bytes to a buffer. A socket that can read into
    /// uninitialised memory overrides this.
    ///
    /// # Errors
    /// The socket's errors.
    fn try_append(&mut self, into: &mut BytesMut, limit: usize) -> io::Result<usize> {
        let before = into.len();
        into.resize(before + limit, 0);
        let read = self.try_read(&mut into[before..]);
        into.truncate(before + read.as_ref().map_or(0, |bytes| *bytes));
        read
    }

    /// Writes once. Returns the number of bytes written.
    ///
    /// # Errors
    /// The socket's errors.
    fn try_write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize>;

    /// Makes the next write reach the operating system even without a readiness event. Only a
    /// socket that caches its readiness needs to implement this.
    fn assume_writable(&mut self) {}

    /// The remote address, for logs.
    fn remote_address(&self) -> Option<SocketAddr> {
        None
    }

    /// Shuts down the sending half.
    ///
    /// # Errors
    /// The socket's errors.
    fn shut(&mut self) -> io::Result<()>;

    /// Makes dropping the socket reset the connection and discard what it has not sent. Only a
    /// socket that would go on sending needs to implement this.
    fn abandon(&mut self) {}

    /// Whether the connection is established. Always true for an accepted socket.
    ///
    /// # Errors
    /// The connection attempt failed.
    fn is_connected(&mut self) -> io::Result<bool> {
        Ok(true)
    }
}

/// The result of one read.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct ReadResult {
    /// Bytes read from the socket.
    pub bytes: usize,
    /// Whether the stream has ended.
    pub ended: bool,
    /// The TLS failure that ended the stream, if any.
    pub fault: Option<TlsFault>,
}

/// The result of one write.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct WriteResult {
    /// Bytes written to the socket.
    pub bytes: usize,
    /// The corresponding number of plaintext bytes.
    pub link: usize,
    /// Whether the socket accepted only part of the data.
    pub partial: bool,
}

/// A socket with an optional TLS session.
#[derive(Debug)]
pub struct Transport<S> {
    socket: S,
    session: Option<Box<Session>>,
    /// The size of the next plain read. It adapts to recent reads, because some sockets must zero
    /// that much memory before each one.
    read_size: usize,
    /// The permit of an accepted connection.
    permit: Option<ConnectionPermit>,
    /// Whether the peer has sent anything.
    received_any: bool,
    /// Whether the local shutdown has begun.
    closed: bool,
    /// Reads spent on discarding input.
    discarded: u32,
}

impl<S: Socket> Transport<S> {
    /// Wraps a socket. Without a session, data is not encrypted and must stay on loopback.
    pub fn new(socket: S, session: Option<Session>, permit: Option<ConnectionPermit>) -> Self {
        Self {
            socket,
            session: session.map(Box::new),
            read_size: MIN_READ,
            permit,
            received_any: false,
            closed: false,
            discarded: 0,
        }
    }

    /// Whether a listener accepted this connection.
    pub(crate) fn is_accepted(&self) -> bool {
        self.permit.is_some()
    }

    /// What counts an accepted connection against its station's limits.
    pub(crate) fn permit(&self) -> Option<&ConnectionPermit> {
        self.permit.as_ref()
    }

    /// The socket to wait on.
    pub fn socket(&mut self) -> &mut S {
        &mut self.socket
    }

    /// Advances the TLS handshake and returns the channel binding once it is complete. Link data
    /// that follows the handshake is appended to `early`.
    ///
    /// # Errors
    /// The handshake failed. Call [`Self::send_alert`] to send the alert.
    pub fn handshake(&mut self, early: &mut BytesMut) -> Result<Option<Binding>, TlsFault> {
        let result = self.advance_handshake(early);
        if let (Ok(Some(_)), Some(permit)) = (&result, &mut self.permit) {
            permit.finish_handshake();
        }
        result
    }

    fn advance_handshake(&mut self, early: &mut BytesMut) -> Result<Option<Binding>, TlsFault> {
        loop {
            match self.flush() {
                Ok(()) => {}
                // Stop reading from a peer that does not read.
                Err(error) if would_block(&error) => return Ok(None),
                Err(_) => return Err(self.lost()),
            }
            let Some(session) = &self.session else {
                return Ok(Some(Binding::Local));
            };
            if let Some(binding) = session.channel() {
                return Ok(Some(binding));
            }
            match self.read(early) {
                Ok(read) => match read.fault {
                    Some(fault) => return Err(fault),
                    None if read.ended => return Err(self.lost()),
                    None => self.received_any = true,
                },
                Err(error) if would_block(&error) => return Ok(None),
                Err(_) => return Err(self.lost()),
            }
        }
    }

    /// Classifies a lost connection. A full station closes before it sends anything.
    fn lost(&self) -> TlsFault {
        match !self.is_accepted() && !self.received_any {
            true => TlsFault::Closed,
            false => TlsFault::Io,
        }
    }

    /// Sends a pending alert and discards input until the peer closes. Closing earlier would reset
    /// the connection and could lose the alert.
    ///
    /// # Errors
    /// Call again after `WouldBlock`. Any other error is final.
    pub fn send_alert(&mut self) -> io::Result<()> {
        self.flush()?;
        if !std::mem::replace(&mut self.closed, true) {
            self.socket.shut()?;
        }
        let mut discarded = [0; 4096];
        while self.discarded < MAX_DISCARDED_READS {
            self.discarded += 1;
            if retry_interrupted(|| self.socket.try_read(&mut discarded))? == 0 {
                return Ok(());
            }
        }
        Err(ErrorKind::ConnectionAborted.into())
    }

    /// Reads once and appends the plaintext to `into`.
    ///
    /// # Errors
    /// The socket's errors.
    pub fn read(&mut self, into: &mut BytesMut) -> io::Result<ReadResult> {
        let Some(session) = &mut self.session else {
            return self.read_plain(into);
        };
        READ.with_borrow_mut(|read| {
            read.resize(MAX_READ, 0);
            let bytes = retry_interrupted(|| self.socket.try_read(read))?;
            let fault = session.receive(read.get(..bytes).unwrap_or_default(), into);
            let fault = fault.err();
            Ok(ReadResult {
                bytes,
                ended: bytes == 0 || fault.is_some() || session.has_ended(),
                fault,
            })
        })
    }

    /// Reads directly into the buffer.
    fn read_plain(&mut self, into: &mut BytesMut) -> io::Result<ReadResult> {
        let before = into.len();
        // Allow for a partial frame, so that short frames never grow the buffer past one read.
        let read_size = match MAX_READ.saturating_sub(before) {
            beside if beside < MIN_READ => self.read_size,
            beside => beside.min(self.read_size),
        };
        let bytes = retry_interrupted(|| self.socket.try_append(into, read_size))?;
        if bytes >= read_size {
            self.read_size = MAX_READ.min(2 * self.read_size);
        } else if bytes < self.read_size / 4 {
            self.read_size = MIN_READ.max(self.read_size / 2);
        }
        let first_reply = !self.is_accepted() && !std::mem::replace(&mut self.received_any, true);
        let alert = first_reply && is_tls_alert(&into[before..]);
        if alert {
            tracing::warn!(target: "tidings", "{}", TlsFault::TlsRequired);
        }
        Ok(ReadResult {
            bytes,
            ended: bytes == 0 || alert,
            fault: alert.then_some(TlsFault::TlsRequired),
        })
    }

    /// Writes once: pending TLS records if there are any, and otherwise `chunks`.
    ///
    /// # Errors
    /// The socket's errors. Nothing was written.
    pub fn write(&mut self, chunks: &[&[u8]]) -> io::Result<WriteResult> {
        if let Some(session) = &mut self.session {
            // This accepts nothing while TLS records are pending.
            session.seal(chunks);
            return self.write_sealed();
        }
        let mut slices = [IoSlice::new(&[]); SLICES];
        let mut offered = 0;
        for (slice, chunk) in slices.iter_mut().zip(chunks) {
            *slice = IoSlice::new(chunk);
            offered += chunk.len();
        }
        let slices = slices.get(..chunks.len()).unwrap_or(&slices);
        let bytes = retry_interrupted(|| self.socket.try_write(slices))?;
        Ok(WriteResult {
            bytes,
            link: bytes,
            partial: bytes < offered,
        })
    }

    fn write_sealed(&mut self) -> io::Result<WriteResult> {
        let Some(session) = &mut self.session else {
            return Err(ErrorKind::NotConnected.into());
        };
        let taken = session.write_to(&mut SocketWriter(&mut self.socket))?;
        match taken.wire {
            0 => Err(ErrorKind::WriteZero.into()),
            bytes => Ok(WriteResult {
                bytes,
                link: taken.link,
                partial: taken.partial,
            }),
        }
    }

    /// Writes all pending TLS records.
    fn flush(&mut self) -> io::Result<()> {
        while self.wants_write() {
            self.write_sealed()?;
        }
        Ok(())
    }

    /// Whether TLS records are waiting to be written.
    pub fn wants_write(&self) -> bool {
        self.session
            .as_ref()
            .is_some_and(|session| session.wants_write())
    }

    /// Shuts down the sending half. Returns `false` if `close_notify` must be written first. Call
    /// it again after that.
    ///
    /// # Errors
    /// The socket's errors.
    pub fn close(&mut self) -> io::Result<bool> {
        if let Some(session) = self.session.as_mut().filter(|_| !self.closed) {
            self.closed = true;
            session.close();
            return Ok(false);
        }
        self.socket.shut()?;
        Ok(true)
    }
}

/// Adapts a socket to `Write` for the TLS session.
struct SocketWriter<'a, S>(&'a mut S);

impl<S: Socket> Write for SocketWriter<'_, S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        retry_interrupted(|| self.0.try_write(&[IoSlice::new(bytes)]))
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        retry_interrupted(|| self.0.try_write(slices))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Retries a call that a signal interrupted, because no readiness event would follow.
fn retry_interrupted<R>(mut call: impl FnMut() -> io::Result<R>) -> io::Result<R> {
    loop {
        match call() {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

/// Whether the call should be retried when the socket is ready.
pub fn would_block(error: &io::Error) -> bool {
    error.kind() == ErrorKind::WouldBlock
}

#[cfg(test)]
pub(crate) mod tests;
