//! TLS for a [`crate::embedded::Node`], without `std`.
//!
//! It needs an allocator, atomic pointers and a backend of the crate `getrandom`. A session holds
//! one incoming record of up to 16 KiB, and its plaintext until the node has taken it. Plan for
//! 64 KiB of heap and 48 KiB of stack.
//!
//! Create one [`Dialler`]. When the transport that [`Event::Dial`] asked for is open, start a
//! [`Session`]. It stands between the transport and the node, so each turn has these steps:
//!
//! 1. Pass received bytes to [`Session::handle_input`], and keep those that it does not take.
//! 2. Call [`Session::turn`]. It starts the node's link after the TLS handshake.
//! 3. Write [`Session::output`] and call [`Session::handle_written`].
//! 4. Run the node's timers and poll its events. After [`Event::Close`], call [`Session::close`].
//! 5. Once [`Session::is_closed`], write its last output for at most a second. Then end the
//!    transport and call [`Node::handle_disconnected`].
//!
//! Sleep only if no step has done anything. `drivers/embedded/firmware` is a complete driver.
//!
//! [`Event::Dial`]: crate::embedded::Event::Dial
//! [`Event::Close`]: crate::embedded::Event::Close

#[cfg(any(
    all(test, feature = "tls-aws-lc"),
    all(feature = "alloc", not(feature = "__rustls-std"))
))]
pub(crate) mod cipher;
mod exporter;
mod stream;

use alloc::sync::Arc;
use core::fmt;

use rustls::ClientConfig;
use rustls::client::UnbufferedClientConnection;
use rustls::pki_types::UnixTime;
use rustls::time_provider::TimeProvider;

use self::exporter::Exporter;
use self::stream::Stream;
use crate::embedded::{AsSigner, Node};
use crate::link::exporter_context;
use crate::tls::timeout::HANDSHAKE_TIMEOUT;
use crate::tls::{ConfigFault, NodeKey, TlsFault, client, portable, verifier};
use crate::{Binding, Duration, Instant, NodeId, Now};

/// The TLS configuration of a device.
#[derive(Clone, Debug)]
pub struct Dialler {
    id: NodeId,
    config: ClientConfig,
}

impl Dialler {
    /// Creates a configuration that authenticates with `key`. The node must have the same key.
    ///
    /// # Errors
    /// [`ConfigFault`].
    pub fn new(key: &NodeKey) -> Result<Self, ConfigFault> {
        let (id, certified) = key.certified()?;
        let provider = Arc::new(portable::provider());
        let builder = ClientConfig::builder_with_details(provider, Arc::new(NoClock));
        let config = client::config(builder, certified)?;
        Ok(Self { id, config })
    }

    /// Starts a session that accepts only `station`.
    ///
    /// # Errors
    /// The random source failed.
    pub fn dial(&self, now: Now, station: NodeId) -> Result<Session, TlsFault> {
        let (mut config, name) = client::pinned(&self.config, station);
        let exporter = Arc::new(Exporter::default());
        config.key_log = exporter.clone();
        let connection = UnbufferedClientConnection::new(Arc::new(config), name);
        let until = now.mono.saturating_add(HANDSHAKE_TIMEOUT);
        Ok(Session {
            stream: Stream::new(connection.map_err(|error| TlsFault::of(&error))?),
            phase: Phase::Handshake { until },
            exporter,
            id: self.id,
        })
    }
}

/// Raw public keys do not expire, so the time that rustls asks for decides nothing.
#[derive(Debug)]
struct NoClock;

impl TimeProvider for NoClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::ZERO))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Handshake {
        until: Instant,
    },
    Open,
    /// Only the last output remains.
    Closing,
}

/// One TLS connection of a node.
pub struct Session {
    stream: Stream,
    phase: Phase,
    exporter: Arc<Exporter>,
    id: NodeId,
}

impl Session {
    /// Buffers received bytes for [`turn`](Self::turn), and returns how many it took.
    ///
    /// It takes none while the node has not read the earlier ones.
    #[must_use]
    pub fn handle_input(&mut self, bytes: &[u8]) -> usize {
        match self.phase {
            Phase::Closing => bytes.len(),
            _ => self.stream.receive(bytes),
        }
    }

    /// Moves data between the buffers and the node. Returns whether it did anything.
    ///
    /// # Errors
    /// The session has failed, which it reports once. Its output may still have an alert.
    pub fn turn<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
    ) -> Result<bool, TlsFault> {
        let turned = match self.phase {
            Phase::Handshake { until } => self.shake_hands(now, until, node),
            Phase::Open => self.carry(now, node),
            Phase::Closing => Ok(false),
        };
        turned.inspect_err(|_| self.phase = Phase::Closing)
    }

    fn shake_hands<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        until: Instant,
        node: &mut Node<'_, S, T, K>,
    ) -> Result<bool, TlsFault> {
        let is_busy = self.stream.process()?;
        if self.stream.has_ended() {
            return Err(TlsFault::Io);
        }
        if self.stream.state().is_handshaking() {
            return (now.mono < until)
                .then_some(is_busy)
                .ok_or(TlsFault::HandshakeTimeout);
        }
        let connected = node.handle_connected(now, self.take_binding()?);
        connected.or(Err(TlsFault::Protocol))?;
        self.phase = Phase::Open;
        Ok(true)
    }

    /// Call this once, when the handshake has ended.
    fn take_binding(&self) -> Result<Binding, TlsFault> {
        let peer = verifier::peer(self.stream.state())?;
        let exporter = self.exporter.take(&exporter_context(&self.id, &peer));
        let exporter = exporter.ok_or(TlsFault::Protocol)?;
        Ok(Binding::Proved { exporter, peer })
    }

    fn carry<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
    ) -> Result<bool, TlsFault> {
        let mut is_busy = self.stream.process()?;
        is_busy |= self.stream.read(|plain| node.handle_input(now, plain));
        if self.stream.has_ended() {
            self.close(now, node);
            return Ok(true);
        }
        Ok(self.output().is_empty() && self.seal(now, node)? || is_busy)
    }

    /// Encrypts the node's output. One record plays the part of a socket's buffer.
    fn seal<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
    ) -> Result<bool, TlsFault> {
        let length = node.output().len();
        if length > 0 {
            self.stream.write(node.output())?;
            node.handle_written(now, length);
        }
        Ok(length > 0)
    }

    /// The bytes to write to the transport.
    pub fn output(&self) -> &[u8] {
        self.stream.output()
    }

    /// Reports that the transport accepted the first `bytes` of [`output`](Self::output).
    pub fn handle_written(&mut self, bytes: usize) {
        self.stream.handle_written(bytes);
    }

    /// When [`turn`](Self::turn) must be called at the latest. The node has timers of its own.
    pub fn poll_timeout(&self) -> Option<Instant> {
        match self.phase {
            Phase::Handshake { until } => Some(until),
            Phase::Open | Phase::Closing => None,
        }
    }

    /// Queues the node's last output and `close_notify`.
    pub fn close<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
    ) {
        if core::mem::replace(&mut self.phase, Phase::Closing) == Phase::Open {
            while self.seal(now, node) == Ok(true) {}
            // After a failure, the station learns of the end from the transport.
            self.stream.close().ok();
        }
    }

    /// Whether either side has closed the session, or it has failed. Only its last output remains.
    pub fn is_closed(&self) -> bool {
        self.phase == Phase::Closing
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Session");
        fields.field("phase", &self.phase).finish_non_exhaustive()
    }
}

#[cfg(all(test, feature = "tls-aws-lc"))]
mod tests;
