//! One TLS connection, without I/O.
//!
//! The driver passes in the bytes from its socket and writes out what the session produces. After
//! the handshake, the session yields the peer's identity and the channel binding that the core
//! needs.

use alloc::boxed::Box;
use alloc::vec::Vec;
use std::fmt::Debug;
use std::io::{self, BufRead, IoSlice, Write};

use bytes::BytesMut;
use rustls::Connection;

use crate::NodeId;
use crate::link::{Binding, EXPORTER_LABEL, exporter_context};
use crate::tls::{TlsFault, verifier};

/// The most slices encrypted in one call.
const SLICES: usize = 128;
/// Stands in the exporter's context for a dialler that has shown no key.
const NO_KEY: NodeId = NodeId::new([0; 32]);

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
    stage: Stage,
    id: NodeId,
    /// Whether the peer must show a key in TLS.
    proves_peer: bool,
    channel: Option<Binding>,
    /// Plaintext bytes that are encrypted but not yet reported as written.
    sealed: usize,
    /// Whether the peer has sent `close_notify`.
    ended: bool,
}

#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "nearly every session is open")]
enum Stage {
    Greeting(Box<dyn Greeting>),
    Refused(Refusal),
    Open(Connection),
}

/// Reads a `client_hello`. As a trait object, it keeps the server's half of rustls out of programs
/// that only dial.
pub(crate) trait Greeting: Debug + Send + Sync {
    /// Takes a prefix of `bytes`. Returns the connection once the message is complete.
    fn read(&mut self, bytes: &mut &[u8]) -> Result<Option<Greeted>, Refusal>;
}

pub(crate) struct Greeted {
    pub(crate) connection: Connection,
    pub(crate) proves_peer: bool,
}

/// Why a `client_hello` was refused, and the unwritten part of the answer.
#[derive(Debug)]
pub(crate) struct Refusal {
    fault: TlsFault,
    pub(crate) alert: Vec<u8>,
}

impl From<TlsFault> for Refusal {
    fn from(fault: TlsFault) -> Self {
        let alert = Vec::new();
        Self { fault, alert }
    }
}

impl Session {
    pub(crate) fn new(connection: Connection, id: NodeId) -> Self {
        Self::at(Stage::Open(connection), id)
    }

    pub(crate) fn awaiting(greeting: Box<dyn Greeting>, id: NodeId) -> Self {
        Self::at(Stage::Greeting(greeting), id)
    }

    fn at(stage: Stage, id: NodeId) -> Self {
        Self {
            stage,
            id,
            proves_peer: true,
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
        if self.channel.is_some() {
            // Growing for each record would copy the earlier ones again.
            into.reserve(bytes.len());
        }
        while !bytes.is_empty() && !self.ended {
            match &mut self.stage {
                Stage::Greeting(greeting) => match greeting.read(&mut bytes) {
                    Ok(None) => {}
                    Ok(Some(greeted)) => {
                        self.proves_peer = greeted.proves_peer;
                        self.stage = Stage::Open(greeted.connection);
                    }
                    Err(refusal) => self.stage = Stage::Refused(refusal),
                },
                Stage::Refused(_) => {}
                // `process` empties the buffers each time, so there is room.
                Stage::Open(connection) => match connection.read_tls(&mut bytes) {
                    Ok(read) if read > 0 => {}
                    _ => return Err(TlsFault::Protocol),
                },
            }
            self.process(into)?;
        }
        if let (None, Stage::Open(connection)) = (self.channel, &self.stage)
            && !connection.is_handshaking()
        {
            self.channel = Some(self.establish(connection).inspect_err(|_| self.close())?);
        }
        Ok(())
    }

    /// Handles the records that have been read.
    fn process(&mut self, into: &mut BytesMut) -> Result<(), TlsFault> {
        let connection = match &mut self.stage {
            Stage::Greeting(_) => return Ok(()),
            Stage::Refused(refusal) => return Err(refusal.fault),
            Stage::Open(connection) => connection,
        };
        let processed = connection.process_new_packets();
        let mut reader = connection.reader();
        // An error means that no plaintext is available. The state tells the end of the stream.
        while let Ok(plain @ [_, ..]) = reader.fill_buf() {
            let count = plain.len();
            into.extend_from_slice(plain);
            reader.consume(count);
        }
        let state = processed.map_err(|error| TlsFault::of(&error))?;
        self.ended = state.peer_has_closed();
        Ok(())
    }

    fn establish(&self, connection: &Connection) -> Result<Binding, TlsFault> {
        let export = |dialler, answerer| {
            let (label, context) = (EXPORTER_LABEL, exporter_context(dialler, answerer));
            connection
                .export_keying_material([0; 32], label.as_bytes(), Some(&context))
                .map_err(|error| TlsFault::of(&error))
        };
        if !self.proves_peer {
            verifier::check_protocol(connection)?;
            return export(&NO_KEY, &self.id).map(Binding::NodesOnly);
        }
        let peer = verifier::peer(connection)?;
        let exporter = match connection {
            Connection::Client(_) => export(&self.id, &peer)?,
            Connection::Server(_) => export(&peer, &self.id)?,
        };
        Ok(Binding::Proved { exporter, peer })
    }

    /// Whether records are waiting to be written.
    pub fn wants_write(&self) -> bool {
        match &self.stage {
            Stage::Greeting(_) => false,
            Stage::Refused(refusal) => !refusal.alert.is_empty(),
            Stage::Open(connection) => connection.wants_write(),
        }
    }

    /// Encrypts a prefix of `chunks` and returns its length. Returns 0 while earlier records are
    /// waiting.
    pub fn seal(&mut self, chunks: &[&[u8]]) -> usize {
        let connection = match &mut self.stage {
            Stage::Open(connection) if !connection.wants_write() => connection,
            _ => return 0,
        };
        let mut slices = [IoSlice::new(&[]); SLICES];
        let mut count = 0;
        for (slice, chunk) in slices.iter_mut().zip(chunks) {
            *slice = IoSlice::new(chunk);
            count += 1;
        }
        let slices = slices.get(..count).unwrap_or_default();
        // This writes to memory and cannot fail.
        let taken = connection.writer().write_vectored(slices);
        self.sealed = taken.unwrap_or(0);
        self.sealed
    }

    /// Writes pending records once.
    ///
    /// # Errors
    /// The socket's errors. Nothing was written.
    pub fn write_to(&mut self, socket: &mut dyn Write) -> io::Result<Taken> {
        let mut counted = Counted { socket, offered: 0 };
        let wire = match &mut self.stage {
            Stage::Open(connection) => connection.write_tls(&mut counted)?,
            Stage::Refused(Refusal { alert, .. }) if !alert.is_empty() => {
                let wire = counted.write(alert)?;
                alert.drain(..wire.min(alert.len()));
                wire
            }
            _ => 0,
        };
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
        if let Stage::Open(connection) = &mut self.stage {
            connection.send_close_notify();
        }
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

#[cfg(all(test, feature = "tls-aws-lc"))]
pub(crate) mod tests;
