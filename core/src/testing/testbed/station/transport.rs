//! A station's socket, which is plain or has a TLS session.

#[cfg(feature = "tls-aws-lc")]
use alloc::boxed::Box;
#[cfg(feature = "tls-aws-lc")]
use std::io::{self, ErrorKind, Write};

use bytes::BytesMut;

use crate::crypto::SecretKey;
use crate::testbed::wires::{Socket, Wires};
#[cfg(feature = "tls-aws-lc")]
use crate::tls::{NodeKey, Session, Tls};
use crate::{Binding, NodeId};

/// How a station secures its connections.
#[derive(Debug)]
pub(in crate::testing::testbed) enum Security {
    Plain,
    #[cfg(feature = "tls-aws-lc")]
    Tls(Box<Tls>),
}

#[derive(Debug)]
pub(super) struct Transport {
    pub(super) socket: Socket,
    #[cfg(feature = "tls-aws-lc")]
    session: Option<Session>,
}

#[cfg_attr(
    not(feature = "tls-aws-lc"),
    expect(unused_variables, reason = "only TLS needs the keys")
)]
impl Security {
    /// A station with a `tls_key` speaks only TLS.
    pub(in crate::testing::testbed) fn new(tls_key: Option<SecretKey>) -> Self {
        #[cfg(feature = "tls-aws-lc")]
        if let Some(key) = tls_key {
            let tls = Tls::new(&NodeKey::new(key)).expect("a key in memory suits TLS");
            return Self::Tls(Box::new(tls));
        }
        Self::Plain
    }

    pub(super) fn accept(&self, socket: Socket) -> Transport {
        self.open(socket, None)
    }

    pub(super) fn dial(&self, socket: Socket, peer: NodeId) -> Transport {
        self.open(socket, Some(peer))
    }

    fn open(&self, socket: Socket, dialled: Option<NodeId>) -> Transport {
        Transport {
            socket,
            #[cfg(feature = "tls-aws-lc")]
            session: match self {
                Self::Plain => None,
                Self::Tls(tls) => {
                    let session = dialled.map_or_else(|| tls.accept(), |peer| tls.dial(peer));
                    Some(session.expect("the system has a random source"))
                }
            },
        }
    }
}

impl Transport {
    /// Returns `None` during a TLS handshake.
    pub(super) fn binding(&self) -> Option<Binding> {
        #[cfg(feature = "tls-aws-lc")]
        if let Some(session) = &self.session {
            return session.channel();
        }
        Some(Binding::Local)
    }

    /// Appends the plaintext that has arrived. Returns whether the connection is still open.
    pub(super) fn receive(&mut self, wires: &mut Wires, plain: &mut BytesMut) -> bool {
        let Some(bytes) = wires.read(self.socket) else {
            return false;
        };
        #[cfg(feature = "tls-aws-lc")]
        if let Some(session) = &mut self.session {
            return session.receive(&bytes, plain).is_ok();
        }
        plain.extend_from_slice(&bytes);
        true
    }

    /// Sends a prefix of `plain`, and returns its length.
    pub(super) fn send(&mut self, wires: &mut Wires, plain: &[u8]) -> usize {
        #[cfg(feature = "tls-aws-lc")]
        if let Some(session) = &mut self.session {
            let count = session.seal(&[plain]);
            self.flush(wires);
            return count;
        }
        wires.write(self.socket, plain)
    }

    /// Writes the TLS records that are waiting, as far as the socket has room.
    #[cfg_attr(
        not(feature = "tls-aws-lc"),
        expect(unused_variables, reason = "only TLS has records")
    )]
    pub(super) fn flush(&mut self, wires: &mut Wires) {
        #[cfg(feature = "tls-aws-lc")]
        if let Some(session) = &mut self.session {
            let mut writer = Writer(wires, self.socket);
            while session.wants_write() && session.write_to(&mut writer).is_ok() {}
        }
    }
}

#[cfg(feature = "tls-aws-lc")]
struct Writer<'a>(&'a mut Wires, Socket);

#[cfg(feature = "tls-aws-lc")]
impl Write for Writer<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.0.write(self.1, bytes) {
            0 => Err(ErrorKind::WouldBlock.into()),
            count => Ok(count),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
