//! Adds input and output buffers to a rustls connection.
//!
//! Without `std`, rustls offers only its unbuffered API, which leaves all buffering to the caller.

use alloc::vec::Vec;

use rustls::CommonState;
use rustls::client::UnbufferedClientConnection;
use rustls::unbuffered::{ConnectionState, EncodeError, EncryptError, UnbufferedStatus};

use crate::tls::TlsFault;

/// The longest record of TLS 1.3, with its header. A handshake message must fit too.
const MAX_INPUT: usize = 5 + (1 << 14) + 256;

/// What to encrypt once rustls has nothing else to do.
#[derive(Clone, Copy)]
enum Message<'a> {
    Nothing,
    Data(&'a [u8]),
    Close,
}

pub(super) struct Stream {
    connection: UnbufferedClientConnection,
    input: Vec<u8>,
    plain: Queue,
    output: Queue,
    /// Whether the peer has sent `close_notify`.
    is_peer_closed: bool,
}

impl Stream {
    pub(super) fn new(connection: UnbufferedClientConnection) -> Self {
        Self {
            connection,
            // A buffer that grew would need more memory while it moves.
            input: Vec::with_capacity(MAX_INPUT),
            plain: Queue::default(),
            output: Queue::default(),
            is_peer_closed: false,
        }
    }

    pub(super) fn state(&self) -> &CommonState {
        &self.connection
    }

    /// Whether the peer has closed, and its plaintext is read.
    pub(super) fn has_ended(&self) -> bool {
        self.is_peer_closed && self.plain.rest().is_empty()
    }

    /// Returns how many bytes it took. Unread plaintext blocks the input, which bounds both.
    pub(super) fn receive(&mut self, bytes: &[u8]) -> usize {
        if !self.plain.rest().is_empty() {
            return 0;
        }
        let taken = bytes.len().min(MAX_INPUT - self.input.len());
        self.input.extend_from_slice(&bytes[..taken]);
        taken
    }

    /// Handles all complete records. Returns whether there was anything to do.
    pub(super) fn process(&mut self) -> Result<bool, TlsFault> {
        let before = (self.input.len(), self.output().len());
        self.run(Message::Nothing)?;
        match self.input.len() < MAX_INPUT || self.is_peer_closed {
            true => Ok(before != (self.input.len(), self.output().len())),
            false => Err(TlsFault::Protocol),
        }
    }

    /// Offers the plaintext to `take`, which returns how much it took. Returns whether it took any.
    pub(super) fn read(&mut self, take: impl FnOnce(&[u8]) -> usize) -> bool {
        let taken = match self.plain.rest() {
            [] => 0,
            plain => take(plain),
        };
        self.plain.advance(taken);
        taken > 0
    }

    pub(super) fn write(&mut self, plain: &[u8]) -> Result<(), TlsFault> {
        self.run(Message::Data(plain))
    }

    pub(super) fn close(&mut self) -> Result<(), TlsFault> {
        self.run(Message::Close)
    }

    pub(super) fn output(&self) -> &[u8] {
        self.output.rest()
    }

    pub(super) fn handle_written(&mut self, bytes: usize) {
        self.output.advance(bytes);
    }

    fn run(&mut self, message: Message<'_>) -> Result<(), TlsFault> {
        let mut result = Ok(true);
        while result == Ok(true) {
            result = self.step(message);
        }
        // A failure leaves an alert to send.
        while result.is_err() && self.connection.wants_write() && self.step(message) == Ok(true) {}
        result.map(drop)
    }

    /// Handles one state of the connection. Returns whether another one follows.
    fn step(&mut self, message: Message<'_>) -> Result<bool, TlsFault> {
        let UnbufferedStatus { mut discard, state } =
            self.connection.process_tls_records(&mut self.input);
        let result = state
            .map_err(|error| TlsFault::of(&error))
            .and_then(|state| {
                match (state, message) {
                    (ConnectionState::ReadTraffic(mut records), _) => {
                        while let Some(record) = records.next_record() {
                            let record = record.map_err(|error| TlsFault::of(&error))?;
                            discard += record.discard;
                            self.plain
                                .grow(record.payload.len())
                                .copy_from_slice(record.payload);
                        }
                    }
                    (ConnectionState::EncodeTlsData(mut data), _) => {
                        let Err(EncodeError::InsufficientSize(size)) = data.encode(&mut []) else {
                            return Err(TlsFault::Protocol);
                        };
                        let room = self.output.grow(size.required_size);
                        data.encode(room).or(Err(TlsFault::Protocol))?;
                    }
                    (ConnectionState::TransmitTlsData(data), _) => data.done(),
                    (ConnectionState::PeerClosed, _) => self.is_peer_closed = true,
                    (_, Message::Nothing) => return Ok(false),
                    (ConnectionState::WriteTraffic(mut traffic), Message::Data(plain)) => {
                        return self.output.encrypt(|room| traffic.encrypt(plain, room));
                    }
                    (ConnectionState::WriteTraffic(mut traffic), Message::Close) => {
                        return self.output.encrypt(|room| traffic.queue_close_notify(room));
                    }
                    _ => return Err(TlsFault::Protocol),
                }
                Ok(true)
            });
        self.input.drain(..discard);
        result
    }
}

/// Bytes that are read from the front. It frees its memory whenever it is empty.
#[derive(Default)]
struct Queue {
    bytes: Vec<u8>,
    read: usize,
}

impl Queue {
    fn rest(&self) -> &[u8] {
        &self.bytes[self.read..]
    }

    fn advance(&mut self, count: usize) {
        match count < self.rest().len() {
            true => self.read += count,
            false => *self = Self::default(),
        }
    }

    /// Appends `count` zeros and returns them.
    fn grow(&mut self, count: usize) -> &mut [u8] {
        let end = self.bytes.len();
        self.bytes.reserve_exact(count);
        self.bytes.resize(end + count, 0);
        &mut self.bytes[end..]
    }

    /// Appends the records of `write`, which first reports their size. Nothing follows them.
    fn encrypt(
        &mut self,
        mut write: impl FnMut(&mut [u8]) -> Result<usize, EncryptError>,
    ) -> Result<bool, TlsFault> {
        let written = match write(&mut []) {
            Err(EncryptError::InsufficientSize(size)) => write(self.grow(size.required_size)),
            other => other,
        };
        written.map(|_| false).or(Err(TlsFault::Protocol))
    }
}
