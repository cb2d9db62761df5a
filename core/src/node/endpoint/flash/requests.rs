//! Follows the one open request to the store, and paces the attempts after a failure.
//!
//! A failed request leaves the outbox's state as it was, so the outbox simply makes it again.
//! `Append` has a pause of its own, because the other requests are what empties a full queue.

use crate::{Duration, Instant};

const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Asked {
    Append,
    Next,
    Put(usize),
    Remove(u128),
}

/// A pause that doubles with each failure.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backoff {
    pub(super) until: Instant,
    last: Duration,
}

impl Backoff {
    pub(super) fn pause(&mut self, now: Instant) {
        self.last = (self.last * 2).clamp(FIRST_PAUSE, LONGEST_PAUSE);
        self.until = now.saturating_add(self.last);
    }
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    open: Option<Asked>,
    appends: Backoff,
    others: Backoff,
    /// Whether the queue has had no room for the present `Append`.
    is_full: bool,
}

impl Requests {
    pub(super) fn is_open(&self) -> bool {
        self.open.is_some()
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full
    }

    pub(super) fn may_append(&self, now: Instant) -> bool {
        self.appends.until <= now
    }

    /// Whether any request but `Append` may be made.
    pub(super) fn may_ask(&self, now: Instant) -> bool {
        self.others.until <= now
    }

    pub(super) fn open(&mut self, asked: Asked) {
        self.open = Some(asked);
    }

    /// Returns the request that was open.
    pub(super) fn handle_success(&mut self) -> Option<Asked> {
        let asked = self.open.take()?;
        if asked != Asked::Append {
            self.others = Backoff::default();
        }
        if self.is_full && matches!(asked, Asked::Remove(_)) {
            self.appends = Backoff::default();
        }
        Some(asked)
    }

    pub(super) fn handle_appended(&mut self) {
        (self.appends, self.is_full) = (Backoff::default(), false);
    }

    pub(super) fn handle_full(&mut self, now: Instant) {
        if self.open == Some(Asked::Append) {
            (self.appends.last, self.is_full) = (LONGEST_PAUSE, true);
        }
        self.handle_failure(now);
    }

    pub(super) fn handle_failure(&mut self, now: Instant) {
        match self.open.take() {
            Some(Asked::Append) => self.appends.pause(now),
            Some(_) => self.others.pause(now),
            None => {}
        }
    }

    /// When the pauses end. That can be in the past.
    pub(super) fn deadlines(&self) -> [Instant; 2] {
        [self.appends.until, self.others.until]
    }
}
