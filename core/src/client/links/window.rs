//! Tracks the publications that one station (server) has yet to answer, so that the client can
//! match each answer to its publication, and detect a station that stays connected but no longer
//! answers.
//!
//! A station handles publications in order, so each is timed from when it becomes the oldest, and a
//! long backlog alone causes no timeout. After `OVERDUE_AFTER`, the client prefers other links
//! (connections). After the link's timeout, the client must end the link, unless it is slow but
//! advancing, or the station may be waiting for a subscriber.
//!
//! The rate of answers also decides how many bytes of publications the client packs into one frame,
//! which is called a *run*. The window has no size limit of its own, because `Publishing` limits
//! the number of entries.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::Ticket;
use crate::base::time::{Duration, Instant};
use crate::link::wait::{LinkClock, Wait};

/// How long the oldest publication may wait before the client prefers other links.
const OVERDUE_AFTER: Duration = Duration::from_secs(10);

/// The number of unanswered publications at which a backlog begins. It ends when there are none.
const BACKLOG: usize = 4;

/// The bytes of publications that one frame may pack on a link of unknown speed.
const SHORT_RUN: usize = 8 * 1024;

/// A measure of the link's speed: the number of answers that last arrived together, and how long
/// the client had waited for the first of them.
#[derive(Debug, Default)]
struct Pace {
    answers: u32,
    waited: Duration,
    oldest_since: Instant,
}

#[derive(Debug, Default)]
pub(super) struct PublishWindow {
    /// Request ids in ascending order, each with its ticket and its length in bytes.
    unanswered: VecDeque<(u64, Ticket, usize)>,
    /// The sum of those lengths.
    bytes: usize,
    /// The wait for the oldest publication, and the time of its next check.
    timer: Option<(Wait, Instant)>,
    has_backlog: bool,
    pace: Pace,
    /// Whether the oldest publication has waited for [`OVERDUE_AFTER`].
    pub(super) is_overdue: bool,
    /// When the station last answered the oldest publication of the current backlog.
    pub(super) advanced_at: Option<Instant>,
}

impl PublishWindow {
    pub(super) fn len(&self) -> usize {
        self.unanswered.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    #[inline]
    pub(super) fn insert(&mut self, clock: LinkClock, id: u64, ticket: Ticket, len: usize) {
        if self.unanswered.is_empty() {
            self.restart_timer(&clock.with_queued(len));
        }
        self.unanswered.push_back((id, ticket, len));
        self.bytes += len;
        self.has_backlog |= self.len() >= BACKLOG;
    }

    /// When the oldest publication became the oldest.
    pub(super) fn owes_since(&self) -> Option<Instant> {
        (!self.unanswered.is_empty()).then_some(self.pace.oldest_since)
    }

    pub(super) fn contains(&self, id: u64) -> bool {
        self.position(id).is_some()
    }

    fn position(&self, id: u64) -> Option<usize> {
        match self.unanswered.front()?.0 == id {
            true => Some(0),
            false => self
                .unanswered
                .binary_search_by_key(&id, |(id, ..)| *id)
                .ok(),
        }
    }

    /// Removes a publication that the station has answered.
    pub(super) fn answer(&mut self, clock: &LinkClock, id: u64) -> Option<Ticket> {
        let index = self.position(id)?;
        if index == 0 {
            let pace = &mut self.pace;
            let waited = clock.read.now.saturating_since(pace.oldest_since);
            if !waited.is_zero() {
                (pace.answers, pace.waited) = (0, waited);
            }
            pace.answers = pace.answers.saturating_add(1);
            self.restart_timer(clock);
            self.advanced_at = self.has_backlog.then_some(clock.read.now);
        }
        self.remove_at(index)
    }

    /// The bytes of publications that the next run may have, if each has about `len`.
    ///
    /// A station answers only after a whole run, so a run must cross its link well within the
    /// timeout of an answer. It therefore holds what the link has lately carried in a second.
    pub(super) fn run_bytes(&self, len: usize) -> usize {
        let micros = u64::try_from(self.pace.waited.as_micros()).unwrap_or(u64::MAX);
        let per_second = u64::from(self.pace.answers) * 1_000_000 / micros.max(1);
        let per_second = usize::try_from(per_second).unwrap_or(usize::MAX);
        per_second.saturating_mul(len).max(SHORT_RUN)
    }

    pub(super) fn remove(&mut self, id: u64) -> Option<Ticket> {
        self.remove_at(self.position(id)?)
    }

    fn remove_at(&mut self, index: usize) -> Option<Ticket> {
        let (_, ticket, len) = self.unanswered.remove(index)?;
        self.bytes -= len;
        self.reset_if_empty();
        Some(ticket)
    }

    /// Removes the selected publications and returns them in order.
    pub(super) fn take(&mut self, select: impl Fn(u64, Ticket) -> bool) -> Vec<Ticket> {
        let mut taken = Vec::new();
        self.unanswered.retain(|&(id, ticket, len)| {
            let selected = select(id, ticket);
            if selected {
                taken.push(ticket);
                self.bytes -= len;
            }
            !selected
        });
        self.reset_if_empty();
        taken
    }

    fn reset_if_empty(&mut self) {
        if self.unanswered.is_empty() {
            (self.timer, self.advanced_at) = (None, None);
            (self.has_backlog, self.is_overdue) = (false, false);
        }
    }

    fn restart_timer(&mut self, clock: &LinkClock) {
        self.timer = Some((
            Wait::for_answer(clock),
            clock.read.now.saturating_add(OVERDUE_AFTER),
        ));
        (self.is_overdue, self.pace.oldest_since) = (false, clock.read.now);
    }

    /// Until when a caller with this `timeout` should expect the oldest answer from a slow link.
    pub(super) fn expected_by(&self, clock: &LinkClock, timeout: Duration) -> Option<Instant> {
        // This works on a copy, so the same traffic still counts for the link's own deadline.
        let (mut wait, _) = self.timer?;
        wait.extend(clock, timeout)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.timer.map(|(_, due)| due)
    }

    /// Runs the check that is due, and returns whether the link must end.
    ///
    /// Before `held_until`, the station may be holding the publication back for a subscriber.
    pub(super) fn handle_timeout(
        &mut self,
        clock: &LinkClock,
        timeout: Duration,
        held_until: Option<Instant>,
    ) -> bool {
        self.timer = self.timer.and_then(|(mut wait, due)| {
            // A slow link becomes overdue too, so that a faster one takes over.
            if !self.is_overdue
                && let Some(next) = wait.timer.check(clock.read, due, OVERDUE_AFTER)
            {
                return Some((wait, next));
            }
            self.is_overdue = true;
            let next = wait.check(clock, due, timeout);
            let next = next.or_else(|| held_until.filter(|until| *until > clock.read.now))?;
            Some((wait, next))
        });
        self.timer.is_none()
    }
}
