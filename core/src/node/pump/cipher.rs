//! The interface through which a *pump*, a client with its link buffers, encrypts a connection
//! without depending on one TLS implementation.
//!
//! The module `tls` implements `Cipher`. A pump's transport wraps it in `Secured`, which holds the
//! TLS records until the socket takes them. The link counts plaintext, so `Secured` converts each
//! write back in proportion. After a failure or a close, it encrypts nothing more.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use bytes::BytesMut;

use crate::Binding;

/// One side of a TLS session. Each method appends the bytes for the socket to `records`.
pub trait Cipher: Send {
    /// Takes all of `bytes`, and appends their plaintext to `plain`. A first call without bytes
    /// starts the handshake of the side that dials.
    ///
    /// # Errors
    /// The code of the session's failure.
    fn receive(
        &mut self,
        bytes: &[u8],
        plain: &mut BytesMut,
        records: &mut Vec<u8>,
    ) -> Result<(), &'static str>;

    /// The channel binding, once the handshake has ended.
    fn binding(&self) -> Option<Binding>;

    /// Whether the peer has closed the session.
    fn has_ended(&self) -> bool;

    /// Encrypts a prefix of `plain`, and returns its length.
    fn seal(&mut self, plain: &[u8], records: &mut Vec<u8>) -> usize;

    /// Closes the session.
    fn close(&mut self, records: &mut Vec<u8>);
}

/// As a supertrait, `Debug` would link the formatting of a whole session into each firmware.
impl fmt::Debug for dyn Cipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cipher")
    }
}

/// Whether the first bytes of a plain link are a TLS alert. A frame always starts with 0.
pub fn is_tls_alert(first: &[u8]) -> bool {
    const ALERT: u8 = 21;
    matches!(first, [ALERT] | [ALERT, 3, ..])
}

/// A session, and its records that the socket has not taken yet.
#[derive(Debug)]
pub(super) struct Secured {
    pub(super) cipher: Box<dyn Cipher>,
    records: Vec<u8>,
    /// The bytes of the link that are in `records`.
    sealed: usize,
    is_closed: bool,
}

impl Secured {
    pub(super) fn new(cipher: Box<dyn Cipher>) -> Self {
        Self {
            cipher,
            records: Vec::new(),
            sealed: 0,
            is_closed: false,
        }
    }

    pub(super) fn receive(
        &mut self,
        bytes: &[u8],
        plain: &mut BytesMut,
    ) -> Result<(), &'static str> {
        let received = self.cipher.receive(bytes, plain, &mut self.records);
        // Nothing may follow the alert.
        self.is_closed |= received.is_err();
        received
    }

    /// Call this only while the output is empty.
    pub(super) fn seal(&mut self, plain: &[u8]) {
        if !self.is_closed {
            self.sealed = self.cipher.seal(plain, &mut self.records);
        }
    }

    pub(super) fn close(&mut self) {
        if !core::mem::replace(&mut self.is_closed, true) {
            self.cipher.close(&mut self.records);
        }
    }

    pub(super) fn output(&self) -> &[u8] {
        &self.records
    }

    /// Removes at most the whole output, and returns the link's share of those bytes.
    pub(super) fn wrote(&mut self, bytes: usize) -> usize {
        let share = self.sealed as u64 * bytes as u64 / self.records.len().max(1) as u64;
        self.records.drain(..bytes);
        self.sealed -= share as usize;
        share as usize
    }
}
