//! The traits that firmware implements for the driver: a byte stream to the station, and the
//! device's clocks and timer.

#![allow(
    async_fn_in_trait,
    reason = "as in embedded-io-async, no future needs to be `Send`"
)]

use embedded_io_async::{ErrorKind, Read, Write};
use tidings::{Instant, Now};

/// A reliable byte stream to one station, which can be opened again and again.
///
/// The driver drops a pending `connect`, `read`, `write` or `flush` whenever something else happens
/// first. A dropped `read` or `write` must have moved no bytes. That holds for the sockets of
/// embassy-net and for buffered serial ports, but not for a transfer by DMA.
pub trait Transport {
    /// Opens the stream. If an earlier call was dropped, this one continues its attempt.
    ///
    /// # Errors
    /// The attempt has failed. The driver calls [`close`](Self::close), and tries again later.
    async fn connect(&mut self) -> Result<(), ErrorKind>;

    /// Borrows both directions of the open stream. The driver reads while a write is blocked.
    fn split(&mut self) -> (impl Read, impl Write);

    /// Ends the stream or the attempt at once, and discards what it has buffered.
    fn close(&mut self);
}

/// The clocks and the timer of a device.
pub trait Clock {
    /// Reads both clocks. A device without a wall clock returns a wall time of 0.
    fn now(&self) -> Now;

    /// Waits until the monotonic clock has reached `deadline`.
    async fn sleep_until(&self, deadline: Instant);
}

impl<C: Clock> Clock for &C {
    fn now(&self) -> Now {
        C::now(self)
    }

    async fn sleep_until(&self, deadline: Instant) {
        C::sleep_until(self, deadline).await;
    }
}
