//! The unanswered publications of one link, and the deadline for the oldest.
//!
//! A station handles publications in order, so each is timed from when it becomes the oldest.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::Ticket;
use crate::client::answer_timer::{AnswerTimer, ReadClock, STATION_TIMEOUT};
use crate::time::{Duration, Instant};

/// How long the oldest publication may wait before the client prefers other links.
const OVERDUE_AFTER: Duration = Duration::from_secs(10);

/// The number of unanswered publications at which a backlog begins. It ends when there are none.
const BACKLOG: usize = 4;

#[derive(Debug, Default)]
pub(super) struct PublishWindow {
    /// Tickets by request id.
    unanswered: BTreeMap<u64, Ticket>,
    /// The wait for the oldest publication, and the time of its next check.
    timer: Option<(AnswerTimer, Instant)>,
    has_backlog: bool,
    /// Whether the oldest publication has waited for [`OVERDUE_AFTER`].
    pub(super) is_overdue: bool,
    /// When the station last answered the oldest publication of the current backlog.
    pub(super) advanced_at: Option<Instant>,
}

impl PublishWindow {
    pub(super) fn len(&self) -> usize {
        self.unanswered.len()
    }

    pub(super) fn insert(&mut self, clock: ReadClock, id: u64, ticket: Ticket) {
        if self.unanswered.is_empty() {
            self.restart_timer(clock);
        }
        self.unanswered.insert(id, ticket);
        self.has_backlog |= self.len() >= BACKLOG;
    }

    /// Removes a publication that the station has answered.
    pub(super) fn answer(&mut self, clock: ReadClock, id: u64) -> Option<Ticket> {
        if self.unanswered.keys().next() == Some(&id) {
            self.restart_timer(clock);
            self.advanced_at = self.has_backlog.then_some(clock.now);
        }
        self.remove(id)
    }

    pub(super) fn remove(&mut self, id: u64) -> Option<Ticket> {
        let ticket = self.unanswered.remove(&id);
        if self.unanswered.is_empty() {
            (self.timer, self.advanced_at) = (None, None);
            (self.has_backlog, self.is_overdue) = (false, false);
        }
        ticket
    }

    pub(super) fn take_all(&mut self) -> Vec<Ticket> {
        core::mem::take(self).unanswered.into_values().collect()
    }

    fn restart_timer(&mut self, clock: ReadClock) {
        self.timer = Some((
            AnswerTimer::start(clock),
            clock.now.saturating_add(OVERDUE_AFTER),
        ));
        self.is_overdue = false;
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.timer.map(|(_, due)| due)
    }

    /// Runs the check that is due, and returns whether the link must end.
    pub(super) fn handle_timeout(&mut self, clock: ReadClock) -> bool {
        self.timer = self.timer.and_then(|(mut timer, due)| {
            if !self.is_overdue
                && let Some(next) = timer.check(clock, due, OVERDUE_AFTER)
            {
                return Some((timer, next));
            }
            self.is_overdue = true;
            let next = timer.check(clock, due, STATION_TIMEOUT)?;
            Some((timer, next))
        });
        self.timer.is_none()
    }
}
