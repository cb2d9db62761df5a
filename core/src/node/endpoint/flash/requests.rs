//! Follows the one open request to the store, paces the attempts after a failure, and notices when
//! they keep failing.
//!
//! A failed request leaves the outbox's state as it was, so the outbox simply makes it again.
//! `Append` has a pause of its own, because the other requests are what empties a full queue. So
//! has the epoch, which the endpoint asks its driver to store.

use super::why::Task;
use crate::{Duration, Instant};

const FIRST_PAUSE: Duration = Duration::from_millis(250);
/// The first pause after the queue has had no room.
const FIRST_FULL_PAUSE: Duration = Duration::from_secs(60);
/// The sixth failure in a row has this pause. It and all later ones are reported.
const REPORTED_PAUSE: Duration = Duration::from_secs(8);
/// Each attempt may erase a page, so they become as rare as those at a refused fact.
pub(super) const LONGEST_PAUSE: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Asked {
    Append,
    Next,
    Put(usize),
    Remove(u128),
}

/// A pause that doubles with each failure.
#[derive(Clone, Copy, Debug, Default)]
struct Backoff {
    until: Instant,
    last: Duration,
}

impl Backoff {
    /// Returns the length of the pause.
    fn pause(&mut self, now: Instant, first: Duration) -> Duration {
        self.last = (self.last * 2).clamp(first, LONGEST_PAUSE);
        self.until = now.saturating_add(self.last);
        self.last
    }
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    open: Option<Asked>,
    appends: Backoff,
    epochs: Backoff,
    others: Backoff,
    /// Present once the queue has had no room for the present `Append`.
    full: Option<Backoff>,
    /// What keeps failing, if the application has yet to hear of it.
    failing: Option<Task>,
}

impl Requests {
    pub(super) fn is_open(&self) -> bool {
        self.open.is_some()
    }

    pub(super) fn is_full(&self) -> bool {
        self.full.is_some()
    }

    pub(super) fn may_append(&self, now: Instant) -> bool {
        self.appends.until <= now && self.full.is_none_or(|it| it.until <= now)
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
        if let (Asked::Remove(_), Some(full)) = (asked, &mut self.full) {
            *full = Backoff::default();
        }
        Some(asked)
    }

    pub(super) fn handle_appended(&mut self) {
        (self.appends, self.full) = (Backoff::default(), None);
    }

    pub(super) fn handle_full(&mut self, now: Instant) {
        if self.open.take_if(|it| *it == Asked::Append).is_none() {
            return self.handle_failure(now);
        }
        self.appends = Backoff::default();
        (self.full.get_or_insert_default()).pause(now, FIRST_FULL_PAUSE);
    }

    pub(super) fn handle_failure(&mut self, now: Instant) {
        let task = match self.open.take() {
            Some(Asked::Append) => Task::Append,
            Some(Asked::Next) => Task::Next,
            Some(Asked::Put(_)) => Task::Put,
            Some(Asked::Remove(_)) => Task::Remove,
            None => return,
        };
        self.pause(now, task);
    }

    /// Returns whether the endpoint may ask its driver to store an epoch now. The outbox does not
    /// see the answer, so each attempt counts as a failure until `handle_epoch`.
    pub(super) fn try_epoch(&mut self, now: Instant) -> bool {
        let is_due = self.epochs.until <= now;
        if is_due {
            self.pause(now, Task::Epoch);
        }
        is_due
    }

    pub(super) fn handle_epoch(&mut self) {
        self.epochs = Backoff::default();
    }

    fn pause(&mut self, now: Instant, task: Task) {
        let backoff = match task {
            Task::Append => &mut self.appends,
            Task::Epoch => &mut self.epochs,
            Task::Next | Task::Put | Task::Remove => &mut self.others,
        };
        if backoff.pause(now, FIRST_PAUSE) >= REPORTED_PAUSE {
            self.failing = Some(task);
        }
    }

    pub(super) fn take_failing(&mut self) -> Option<Task> {
        self.failing.take()
    }

    /// When the pauses end. That can be in the past.
    pub(super) fn deadlines(&self) -> [Instant; 4] {
        let full = self.full.unwrap_or_default();
        [self.appends, self.epochs, self.others, full].map(|it| it.until)
    }
}
