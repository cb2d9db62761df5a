//! Timeouts for incoming frames and outgoing writes that make no progress.
//!
//! A `Link` has one of each, so that a peer cannot hold its buffers for ever. `FrameTimeout`
//! catches a peer that starts a frame and does not finish it. It stands still while this side is
//! not reading. `WriteStall` catches a peer that has stopped reading, and restarts with each byte
//! that the transport accepts. The keepalive cannot see that case, because a probe's timer starts
//! only when the probe has been written.
//!
//! Both only compute a deadline, which `connection/slow.rs` can move while a slow link advances.
//! When it passes, the link ends with `LinkError::FrameTimeout` or `LinkError::WriteStalled`.

use crate::{Duration, Instant};

/// The time allowed between the first and the last byte of a frame.
pub(crate) const FRAME_TIMEOUT: Duration = Duration::from_secs(30);

/// A timer that can be stopped and resumed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Countdown {
    left: Duration,
    /// `None` while stopped.
    since: Option<Instant>,
}

impl Countdown {
    pub(super) fn new(now: Instant, left: Duration, stopped: bool) -> Self {
        Self {
            left,
            since: (!stopped).then_some(now),
        }
    }

    pub(super) fn set_stopped(&mut self, now: Instant, stopped: bool) {
        if !stopped {
            self.since.get_or_insert(now);
        } else if let Some(since) = self.since.take() {
            self.left = self.left.saturating_sub(now.saturating_since(since));
        }
    }

    /// Lets `extend` move the deadline, if that has passed.
    #[cfg(feature = "alloc")]
    pub(super) fn extend(&mut self, now: Instant, extend: impl FnOnce() -> Option<Instant>) {
        if self.deadline().is_some_and(|deadline| deadline <= now)
            && let Some(later) = extend()
        {
            *self = Self::new(now, later.saturating_since(now), false);
        }
    }

    /// The expiry time, or `None` while the timer is stopped.
    pub(super) fn deadline(&self) -> Option<Instant> {
        Some(self.since?.saturating_add(self.left))
    }
}

/// The timeout of an incomplete frame. It stops while this side is not reading.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FrameTimeout {
    partial: Option<Countdown>,
    paused: bool,
}

impl FrameTimeout {
    pub(super) fn handle_partial(&mut self, now: Instant, present: bool) {
        if !present {
            self.partial = None;
        } else if self.partial.is_none() {
            self.partial = Some(Countdown::new(now, FRAME_TIMEOUT, self.paused));
        }
    }

    pub(super) fn handle_paused(&mut self, now: Instant, paused: bool) {
        self.paused = paused;
        if let Some(partial) = &mut self.partial {
            partial.set_stopped(now, paused);
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.partial?.deadline()
    }

    /// The timer, while a frame is incomplete.
    #[cfg(feature = "alloc")]
    pub(super) fn running(&mut self) -> Option<&mut Countdown> {
        self.partial.as_mut()
    }
}

/// Counts queued and written bytes, and detects a transport that accepts none.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WriteStall {
    queued: u64,
    written: u64,
    /// Since when output has been waiting without progress.
    stalled_since: Option<Instant>,
}

impl WriteStall {
    pub(super) fn queue(&mut self, bytes: usize) {
        self.queued = self.queued.saturating_add(bytes as u64);
    }

    /// Records a write. The total never exceeds the queued bytes.
    pub(super) fn record_write(&mut self, now: Instant, bytes: usize) {
        self.written = self.written.saturating_add(bytes as u64).min(self.queued);
        if bytes > 0 {
            self.stalled_since = None;
        }
        self.start_if_pending(now);
    }

    /// Starts the timer if output is waiting.
    pub(super) fn start_if_pending(&mut self, now: Instant) {
        if self.written < self.queued {
            self.stalled_since.get_or_insert(now);
        }
    }

    /// Starts the timer for output that is about to be queued.
    pub(super) fn start(&mut self, now: Instant) {
        self.stalled_since.get_or_insert(now);
    }

    /// Starts a running timer again, because the peer is still reading earlier output.
    #[cfg(feature = "alloc")]
    pub(super) fn restart(&mut self, now: Instant) {
        self.stalled_since = self.stalled_since.map(|_| now);
    }

    /// Adds time to a running timer.
    #[cfg(feature = "alloc")]
    pub(super) fn postpone(&mut self, by: Duration) {
        self.stalled_since = self.stalled_since.map(|since| since.saturating_add(by));
    }

    pub(super) const fn queued(&self) -> u64 {
        self.queued
    }

    pub(super) const fn written(&self) -> u64 {
        self.written
    }

    pub(super) fn deadline(&self, timeout: Duration) -> Option<Instant> {
        Some(self.stalled_since?.saturating_add(timeout))
    }
}
