//! Passes bytes unchanged between the firmware's node and its serial line, for a link without TLS.
//!
//! `tls.rs` has the same functions, and replaces this file with the feature `tls`, so that
//! `serial.rs` works with either.

use tidings::crypto::SecretKey;
use tidings::embedded::Node;
use tidings::{Binding, Duration, NodeId, Now};

pub(crate) struct Channel;

impl Channel {
    /// Use this channel only on a line that nobody can tap.
    pub(crate) const IS_LOCAL: bool = true;
    pub(crate) const PROBE_EVERY: Duration = Duration::from_secs(2);

    /// Also returns the key for the node.
    pub(crate) fn new(key: SecretKey, _station: NodeId) -> (Self, SecretKey) {
        (Self, key)
    }

    /// Starts a link on a new connection. Returns whether it could.
    pub(crate) fn open(&mut self, now: Now, node: &mut Node<'_>) -> bool {
        node.handle_connected(now, Binding::Local).is_ok()
    }

    /// Returns whether anything happened, or `None` if the channel has ended the connection.
    pub(crate) fn turn(&mut self, _: Now, _: &mut Node<'_>) -> Option<bool> {
        Some(false)
    }

    /// Returns whether the byte was taken.
    pub(crate) fn push(&mut self, now: Now, node: &mut Node<'_>, byte: u8) -> bool {
        node.handle_input(now, &[byte]) == 1
    }

    /// Takes the next byte to write.
    pub(crate) fn pop(&mut self, now: Now, node: &mut Node<'_>) -> Option<u8> {
        let byte = *node.output().first()?;
        node.handle_written(now, 1);
        Some(byte)
    }

    /// Queues the last output.
    pub(crate) fn close(&mut self, _: Now, _: &mut Node<'_>) {}

    /// Forgets a connection that has ended.
    pub(crate) fn reset(&mut self) {}
}
