//! Logs the running total of the publications from `submit` that have failed since the last flush.
//!
//! `submit` does not wait for a station's answer, so a program learns of a failure only from its
//! next `flush`, which may be hours away. Each `submit` that does not go to an outbox (a queue on
//! disk) therefore passes the client's total to `FailureLog`. The first total is logged at once,
//! and a changed one at most once per `WINDOW`, so that an outage does not flood the log. If
//! `submit` itself fails, a changed total is logged without that pause. Logging consumes nothing:
//! `flush` still returns the error.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tidings::diagnostic::WINDOW;
use tidings::{Duration, Instant, NotAccepted};

use super::{Log, Subject};

/// Holds the last total that was logged, and its time.
#[derive(Debug, Default)]
pub(super) struct FailureLog(Mutex<Option<(NotAccepted, Instant)>>);

impl FailureLog {
    /// Logs the first total at once, and a changed one once per [`WINDOW`].
    pub(super) fn log_if_due(&self, log: Log, total: NotAccepted, now: Instant) {
        self.log_after(WINDOW, log, total, now);
    }

    /// Logs the total if it has changed.
    pub(super) fn log_now(&self, log: Log, total: NotAccepted, now: Instant) {
        self.log_after(Duration::ZERO, log, total, now);
    }

    /// A flush has returned the total, so the count starts again.
    pub(super) fn handle_flushed(&self) {
        *self.lock() = None;
    }

    fn log_after(&self, pause: Duration, log: Log, total: NotAccepted, now: Instant) {
        let mut last = self.lock();
        if last.is_none_or(|(logged, at)| logged != total && at.saturating_add(pause) <= now) {
            *last = Some((total, now));
            // Unlock first, because the program's log handler may call `submit`, which leads here.
            drop(last);
            let text = format_args!("the next flush will fail. so far, {total}");
            log.warn(Subject::Publications, text);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<(NotAccepted, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
