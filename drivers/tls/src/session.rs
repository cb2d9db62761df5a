//! One TLS session, without I/O.

use std::io::{self, BufRead, IoSlice, Write};

use bytes::BytesMut;
use rustls::Connection;
use tidings::NodeId;
use tidings::link::{Binding, EXPORTER_LABEL, exporter_context};

use crate::{TlsFault, verifier};

/// The most slices encrypted in one call.
const SLICES: usize = 128;

/// The result of one write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Taken {
    /// Bytes written to the socket.
    pub wire: usize,
    /// The corresponding number of plaintext bytes.
    pub link: usize,
    /// Whether the socket accepted only part of the data.
    pub partial: bool,
}

/// One side of a TLS connection.
///
/// Pass socket input to [`receive`](Self::receive), and call [`write_to`](Self::write_to) while
/// [`wants_write`](Self::wants_write) is true. Once [`channel`](Self::channel) returns a binding,
/// [`seal`](Self::seal) accepts link data.
#[derive(Debug)]
pub struct Session {
    connection: Connection,
    id: NodeId,
    channel: Option<Binding>,
    /// Plaintext bytes that are encrypted but not yet reported as written.
    sealed: usize,
    /// Whether the peer has sent `close_notify`.
    ended: bool,
}

impl Session {
    pub(crate) fn new(connection: Connection, id: NodeId) -> Self {
        Self {
            connection,
            id,
            channel: None,
            sealed: 0,
            ended: false,
        }
    }

    /// The channel binding, once this side has finished the handshake. A client finishes before the
    /// station has checked the client's key.
    pub fn channel(&self) -> Option<Binding> {
        self.channel
    }

    /// Whether the peer has sent `close_notify`.
    pub fn has_ended(&self) -> bool {
        self.ended
    }

    /// Processes all of `bytes` and appends the plaintext to `into`.
    ///
    /// # Errors
    /// The session failed. Earlier plaintext is in `into`, and an alert may be waiting to be
    /// written.
    pub fn receive(&mut self, mut bytes: &[u8], into: &mut BytesMut) -> Result<(), TlsFault> {
        while !bytes.is_empty() && !self.ended {
            // The buffers below are emptied each time, so there is room.
            match self.connection.read_tls(&mut bytes) {
                Ok(read) if read > 0 => {}
                _ => return Err(TlsFault::Protocol),
            }
            let processed = self.connection.process_new_packets();
            self.take(into);
            let state = processed.map_err(|error| TlsFault::of(&error))?;
            self.ended = state.peer_has_closed();
        }
        if self.channel.is_none() && !self.connection.is_handshaking() {
            self.channel = Some(self.establish().inspect_err(|_| self.close())?);
        }
        Ok(())
    }

    fn take(&mut self, into: &mut BytesMut) {
        let mut reader = self.connection.reader();
        // An error means that no plaintext is available. `receive` detects the end of the stream.
        while let Ok(plain) = reader.fill_buf() {
            let count = plain.len();
            if count == 0 {
                return;
            }
            into.extend_from_slice(plain);
            reader.consume(count);
        }
    }

    fn establish(&self) -> Result<Binding, TlsFault> {
        let peer = verifier::peer(&self.connection)?;
        let context = match &self.connection {
            Connection::Client(_) => exporter_context(&self.id, &peer),
            Connection::Server(_) => exporter_context(&peer, &self.id),
        };
        let exported = self.connection.export_keying_material(
            [0; 32],
            EXPORTER_LABEL.as_bytes(),
            Some(&context),
        );
        let exporter = exported.map_err(|error| TlsFault::of(&error))?;
        Ok(Binding::Proved { exporter, peer })
    }

    /// Whether records are waiting to be written.
    pub fn wants_write(&self) -> bool {
        self.connection.wants_write()
    }

    /// Encrypts a prefix of `chunks` and returns its length. Returns 0 while earlier records are
    /// waiting.
    pub fn seal(&mut self, chunks: &[&[u8]]) -> usize {
        if self.wants_write() {
            return 0;
        }
        let mut slices = [IoSlice::new(&[]); SLICES];
        let mut count = 0;
        for (slice, chunk) in slices.iter_mut().zip(chunks) {
            *slice = IoSlice::new(chunk);
            count += 1;
        }
        let slices = slices.get(..count).unwrap_or_default();
        // This writes to memory and cannot fail.
        let taken = self.connection.writer().write_vectored(slices);
        self.sealed = taken.unwrap_or(0);
        self.sealed
    }

    /// Writes pending records once.
    ///
    /// # Errors
    /// The socket's errors. Nothing was written.
    pub fn write_to(&mut self, socket: &mut dyn Write) -> io::Result<Taken> {
        let mut counted = Counted { socket, offered: 0 };
        let wire = self.connection.write_tls(&mut counted)?;
        let offered = counted.offered;
        // A partial write counts as the same fraction of the plaintext.
        let link = match offered.saturating_sub(wire) {
            0 => self.sealed,
            _ => (self.sealed as u64 * wire as u64 / offered as u64) as usize,
        };
        self.sealed -= link;
        Ok(Taken {
            wire,
            link,
            partial: wire < offered,
        })
    }

    /// Queues `close_notify`.
    pub fn close(&mut self) {
        self.connection.send_close_notify();
    }
}

/// Records how many bytes were offered to a socket.
struct Counted<'a> {
    socket: &'a mut dyn Write,
    offered: usize,
}

impl Write for Counted<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.offered = bytes.len();
        self.socket.write(bytes)
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.offered = slices.iter().map(|slice| slice.len()).sum();
        self.socket.write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
pub(crate) mod tests;
