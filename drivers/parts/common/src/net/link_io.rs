//! Moves the bytes of one link (a connection that carries frames) between its socket and the
//! sans-IO core.
//!
//! The tokio and mio drivers both keep a `LinkTask` for each link, and add only the waiting. It
//! reads again only when the core has taken the previous input. If the core or the driver pauses,
//! TCP therefore slows the peer down, and no buffer grows here. Output is reported to the core only
//! after the transport has taken it.
//!
//! A link ends when the core closes it, the peer's stream ends, a write fails or TLS fails. Once it
//! is closing, it has `timeouts::CLOSE_LINK` to exchange its last bytes. When `is_over` returns
//! `true`, the driver drops the socket and reports `reason` to the core. If the link was given up
//! because its peer is silent, that resets the connection, so that its unsent bytes do not compete
//! with the next link. After any other end, the kernel may still deliver them.

mod coalescing;

use std::time::Duration;

use bytes::BytesMut;
use tidings::code::CloseReason;
use tidings::pump::{LinkIo, Machine};
use tidings::tls::TlsFault;
use tidings::{Instant, Intake, LinkId, Now, soonest};

use self::coalescing::Coalescing;
use crate::net::transport::SLICES;
use crate::{IoCounters, MAX_READ, Socket, Transport, timeouts, would_block};

/// How often a blocked write is retried without a readiness event.
///
/// Linux reports a socket as writable only when a third of its send buffer is free. A slow
/// subscriber can need many seconds for that, and the station would treat it as stalled.
const WRITE_RETRY: Duration = Duration::from_millis(250);

/// How long a dialled link keeps its read buffer after it has needed more than one read's worth.
/// Each page of a new buffer costs a fault.
const KEEP_INPUT: Duration = Duration::from_secs(1);

/// The driver's state for one link.
///
/// Call [`exchange`](Self::exchange), [`is_over`](Self::is_over), [`read`](Self::read) and
/// [`write`](Self::write) in that order while either of the last two makes progress. Then wait for
/// the socket, the core or the [`deadline`](Self::deadline). Only `exchange` needs the core's lock.
/// Reading and writing do not block each other.
#[derive(Debug)]
pub struct LinkTask {
    io: LinkIo,
    /// Bytes written but not yet reported to the core.
    wrote: usize,
    /// Whether the input holds bytes that the core has not seen.
    new_input: bool,
    /// Until when the read buffer stays, if the link was dialled.
    keep_input_until: Option<Instant>,
    intake: Intake,
    /// When to retry after `Intake::Later`.
    retry_at: Option<Instant>,
    /// When to retry a blocked write.
    write_retry_at: Option<Instant>,
    coalescing: Coalescing,
    /// Until when output stays in the core, unless the input runs out first.
    delayed_until: Option<Instant>,
    /// Whether the core has output for this link.
    has_output: bool,
    /// Whether the core has rejected this link's input.
    input_rejected: bool,
    /// Whether a write has failed.
    write_failed: bool,
    /// Whether the peer's stream has ended.
    ended: bool,
    closing: Option<CloseReason>,
    fault: Option<TlsFault>,
    /// When a closing or broken link is dropped.
    close_at: Option<Instant>,
    /// Whether the shutdown has begun, so that no new output is gathered.
    finishing: bool,
    /// Whether the sending half is closed.
    shut: bool,
}

impl LinkTask {
    /// Starts a link that `handle_link` has just created. `early` holds data already received.
    pub fn new(link: LinkId, early: BytesMut) -> Self {
        let mut io = LinkIo::new(link);
        let new_input = !early.is_empty();
        *io.input() = early;
        Self {
            io,
            wrote: 0,
            new_input,
            keep_input_until: None,
            intake: Intake::Open,
            retry_at: None,
            write_retry_at: None,
            coalescing: Coalescing::default(),
            delayed_until: None,
            has_output: false,
            input_rejected: false,
            write_failed: false,
            ended: false,
            closing: None,
            fault: None,
            close_at: None,
            finishing: false,
            shut: false,
        }
    }

    /// The link's id in the core.
    pub fn id(&self) -> LinkId {
        self.io.link()
    }

    /// The reason to report in `LinkEvent::Down`.
    pub fn reason(&self) -> CloseReason {
        let fault = self.fault.map(reason);
        self.closing.or(fault).unwrap_or(CloseReason::Io)
    }

    /// The TLS failure that ended the link, if any.
    pub fn fault(&self) -> Option<TlsFault> {
        self.fault
    }

    /// Starts closing. Remaining output has one second to be written. The first reason is kept.
    pub fn close(&mut self, now: Now, reason: CloseReason) {
        self.closing.get_or_insert(reason);
        self.expire(now);
    }

    /// Sets the time at which the link is dropped, unless it has one already.
    fn expire(&mut self, now: Now) {
        let at = now.mono.saturating_add(timeouts::CLOSE_LINK);
        self.close_at.get_or_insert(at);
    }

    /// Whether input is waiting because the driver is busy.
    pub fn is_held(&self) -> bool {
        !self.discards() && self.new_input
    }

    /// The read buffer, if it holds bytes that the core has not seen.
    pub fn new_input(&mut self) -> Option<&[u8]> {
        self.is_held().then(|| &self.io.input()[..])
    }

    /// Whether input is waiting for a subscriber or a busy driver. Poll the link again when either
    /// catches up.
    pub fn is_paused(&self) -> bool {
        !self.input_consumed()
    }

    /// When to poll the link even without an event.
    pub fn deadline(&self) -> Option<Instant> {
        let write_at = soonest(self.write_retry_at, self.delayed_until);
        soonest(self.close_at, soonest(self.retry_at, write_at))
    }

    /// Whether input is discarded.
    fn discards(&self) -> bool {
        self.input_rejected || self.closing.is_some()
    }

    /// Whether the link accepts more input.
    pub fn accepts_input(&self) -> bool {
        !self.ended && (self.discards() || self.intake == Intake::Open && !self.new_input)
    }

    /// Whether the driver should wait for readability, for data or for the peer's close.
    pub fn wants_read(&self) -> bool {
        self.accepts_input() || self.fault.is_some() && self.input_consumed()
    }

    /// Reads once if the link accepts input. Returns `true` on data, at the end of the stream, or
    /// if the lack of data releases delayed output.
    pub fn read(
        &mut self,
        transport: &mut Transport<impl Socket>,
        counters: &mut IoCounters,
    ) -> bool {
        if !self.accepts_input() {
            return false;
        }
        let input = self.io.input();
        let before = input.len();
        match transport.read(input) {
            Ok(read) => {
                self.new_input = input.len() > before;
                self.ended = read.ended;
                self.fault = read.fault;
                if transport.is_accepted() {
                    self.coalescing.handle_read(read.bytes);
                }
                counters.reads += u64::from(read.bytes > 0);
                counters.bytes_read += read.bytes as u64;
            }
            Err(error) if would_block(&error) => {
                if transport.is_accepted() || self.keep_input_until.is_none() {
                    self.release_input();
                }
                self.coalescing.handle_read(0);
                return self.delayed_until.take().is_some();
            }
            Err(_) => (self.ended, self.write_failed) = (true, true),
        }
        true
    }

    /// Idle links keep no buffer, because there may be thousands.
    fn release_input(&mut self) {
        self.io.trim_input();
        if self.io.input().is_empty() {
            drop(std::mem::take(self.io.input()));
        }
    }

    /// Reports the last write to the core, passes input unless `busy`, and gathers the next write.
    /// Returns whether input was passed.
    pub fn exchange(&mut self, machine: &mut impl Machine, now: Now, busy: bool) -> bool {
        let wrote = std::mem::take(&mut self.wrote);
        let pass_input = !busy && (self.new_input || self.intake != Intake::Open);
        // The core needs the current time before it encodes the age of an event.
        if wrote > 0 || !pass_input {
            self.io.wrote(machine, now, wrote);
        }
        if self.fault.is_some() {
            self.expire(now);
        }
        self.keep_input_until.take_if(|until| *until <= now.mono);
        let takes = pass_input && !self.discards();
        if self.discards() {
            self.io.input().clear();
            (self.new_input, self.retry_at) = (false, None);
        } else if pass_input {
            (self.new_input, self.retry_at) = (false, None);
            if self.io.input().len() > MAX_READ {
                self.keep_input_until = Some(now.mono.saturating_add(KEEP_INPUT));
            }
            match self.io.pass_input(machine, now) {
                Ok(intake) => self.intake = intake,
                // The core has queued a goodbye and an `Action::Close`.
                Err(_) => (self.input_rejected, self.intake) = (true, Intake::Open),
            }
            if self.intake != Intake::Open || self.input_rejected {
                // No read follows that could find the input paused.
                self.io.trim_input();
            }
            if self.intake == Intake::Later {
                // The core's next deadline may be unrelated to the budget.
                let soonest = now.mono.saturating_add(timeouts::LINK_RETRY);
                let due = machine.poll_timeout().unwrap_or(soonest);
                self.retry_at = Some(due.max(soonest));
            }
        } else if self.retry_at.is_some_and(|at| at <= now.mono) {
            self.retry_at = Some(now.mono.saturating_add(timeouts::LINK_RETRY));
        }
        let keeps_reading = self.accepts_input() && !self.discards();
        self.delayed_until = self.coalescing.delay(now.mono).filter(|_| keeps_reading);
        let gathers = !self.finishing && self.delayed_until.is_none();
        self.has_output = !self.write_failed
            && self.fault.is_none()
            && (self.io.has_pending() || gathers && self.io.fill(machine));
        takes
    }

    /// Whether there is something to write.
    pub fn wants_write(&self, transport: &Transport<impl Socket>) -> bool {
        !self.write_failed && (self.has_output || transport.wants_write())
    }

    /// Writes once if there is output. Returns `true` if bytes were sent or the write failed.
    pub fn write(
        &mut self,
        transport: &mut Transport<impl Socket>,
        now: Now,
        counters: &mut IoCounters,
    ) -> bool {
        let mut retry_at = self.write_retry_at.take();
        if !self.wants_write(transport) {
            return false;
        }
        if retry_at.take_if(|at| *at <= now.mono).is_some() {
            transport.socket().assume_writable();
        }
        let mut chunks = [&[][..]; SLICES];
        let count = self.io.chunks(&mut chunks);
        match transport.write(chunks.get(..count).unwrap_or_default()) {
            Ok(written) if written.bytes > 0 => {
                self.wrote = written.link;
                self.coalescing.handle_write(now.mono, written.bytes);
                counters.writes += 1;
                counters.bytes_written += written.bytes as u64;
                counters.partial_writes += u64::from(written.partial);
                true
            }
            Err(error) if would_block(&error) => {
                self.write_retry_at =
                    retry_at.or_else(|| Some(now.mono.saturating_add(WRITE_RETRY)));
                false
            }
            // The peer is gone, but data that it sent may still be readable.
            Ok(_) | Err(_) => {
                self.write_failed = true;
                self.expire(now);
                true
            }
        }
    }

    /// Advances the shutdown and returns whether the socket can be dropped. Call it after
    /// `exchange`.
    ///
    /// A closing link waits briefly for the peer to close. Dropping a socket with unread data
    /// resets the connection, which can discard the goodbye.
    pub fn is_over(&mut self, transport: &mut Transport<impl Socket>, now: Now) -> bool {
        if self.close_at.is_some_and(|at| now.mono >= at) {
            let reason = self.reason();
            if matches!(
                reason,
                CloseReason::LivenessLost | CloseReason::HandshakeTimeout
            ) {
                transport.socket().abandon();
            }
            return true;
        }
        if self.fault.is_some() {
            // Send the alert and ignore further input.
            let left = transport.send_alert();
            return self.input_consumed() && !left.is_err_and(|error| would_block(&error));
        }
        if self.closing.is_none() && !(self.ended && self.input_consumed()) {
            return false;
        }
        if self.write_failed {
            return self.ended;
        }
        // After the peer's close, finish the current write and send `close_notify` (RFC 8446 6.1).
        self.expire(now);
        let flushed = !self.wants_write(transport);
        self.finishing |= self.ended || flushed;
        if flushed && !self.shut {
            match transport.close() {
                Ok(shut) => self.shut = shut,
                Err(_) => return true,
            }
        }
        self.ended && self.shut
    }

    /// Whether the core has seen all input that it should.
    fn input_consumed(&self) -> bool {
        self.discards() || self.intake == Intake::Open && !self.new_input
    }
}

/// Maps a TLS failure to a close reason.
fn reason(fault: TlsFault) -> CloseReason {
    match fault {
        TlsFault::Refused | TlsFault::NoRawKey | TlsFault::BadKeyForm => CloseReason::Refused,
        _ => CloseReason::ProtocolError,
    }
}

#[cfg(test)]
mod tests;
