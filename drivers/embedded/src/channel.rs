//! The layer between the transport's bytes and the node's frames.
//!
//! The driver is generic over it, so that one loop serves links with and without TLS. `Local`
//! passes the bytes through unchanged, and `tls.rs` has the channel that encrypts them.

use tidings::embedded::{AsSigner, Node};
use tidings::{Binding, Instant, Now};

use crate::Fault;

/// The kind of a driver's links: [`Local`], or `Tls` with the feature `tls`.
pub trait Channel: Steps {}

/// The steps of a channel. Other crates can neither call nor implement them.
#[allow(unnameable_types, reason = "it seals `Channel`")]
pub trait Steps {
    /// Starts on a new connection.
    fn open<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
    ) -> Result<(), Fault>;

    /// Returns how many of the received bytes it took.
    fn handle_input<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
        bytes: &[u8],
    ) -> usize;

    /// The bytes to write.
    fn output<'a, const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &'a self,
        node: &'a Node<'_, S, T, K>,
    ) -> &'a [u8];

    /// Reports that the transport has accepted some of the output.
    fn handle_written<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
        bytes: usize,
    );

    /// Does the channel's own work, and returns whether there was any. After an error, only its
    /// last output remains.
    fn turn<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        _: Now,
        _: &mut Node<'_, S, T, K>,
    ) -> Result<bool, Fault> {
        Ok(false)
    }

    /// When `turn` is due.
    fn poll_timeout(&self) -> Option<Instant> {
        None
    }

    /// Queues the last output.
    fn close<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        _: Now,
        _: &mut Node<'_, S, T, K>,
    ) {
    }

    /// Forgets a connection that has ended.
    fn reset(&mut self) {}
}

/// Links without TLS. See [`Driver::local`](crate::Driver::local).
#[derive(Debug)]
pub struct Local(pub(crate) ());

impl Channel for Local {}

impl Steps for Local {
    fn open<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
    ) -> Result<(), Fault> {
        node.handle_connected(now, Binding::Local)
            .map_err(Fault::Link)
    }

    fn handle_input<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
        bytes: &[u8],
    ) -> usize {
        node.handle_input(now, bytes)
    }

    fn output<'a, const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &'a self,
        node: &'a Node<'_, S, T, K>,
    ) -> &'a [u8] {
        node.output()
    }

    fn handle_written<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
        bytes: usize,
    ) {
        node.handle_written(now, bytes);
    }
}
