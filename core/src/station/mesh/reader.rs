//! Tracks how far this station has read the feed of a *peer*, another station of the mesh, and up
//! to which time that feed is complete. The first lets it resume, and the second dates a possible
//! loss.
//!
//! A *feed* is the stream of publications that a peer forwards. Silence on it does not show whether
//! anything is missing, so the reader regularly sends a `feed_sync`, one at a time. The peer
//! answers after everything that it had admitted by then. The answer therefore proves completeness
//! up to a time on this station's own clocks, the *horizon*, however long the frames travel.
//!
//! The position outlives the link, so that the next link can resume. If the offsets jump ahead, the
//! caller reports a gap since the horizon. An offset that goes back, or an answer without a
//! `feed_sync`, ends the link.

use crate::LinkError;
use crate::base::time::{Duration, Instant, Now};
use crate::wire::{Frame, Position, ResumeOutcome, Subscribed};

/// The time between an answer and the next `feed_sync`.
const SYNC_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Closed,
    SyncDue(Instant),
    SyncSent(Now),
}

#[derive(Debug)]
pub(super) struct FeedReader {
    state: State,
    pub(super) position: Option<Position>,
    /// Everything that the peer admitted before this time has arrived or has been reported.
    pub(super) horizon: Now,
    /// When the last answered `feed_sync` was sent. Unlike `horizon`, only an answer moves it.
    pub(super) answered_sync: Instant,
}

impl FeedReader {
    pub(super) fn new(now: Now) -> Self {
        Self {
            state: State::Closed,
            position: None,
            horizon: now,
            answered_sync: now.mono,
        }
    }

    /// Handles the answer to `feed_open`. Returns whether the feed continues the earlier one.
    pub(super) fn open(&mut self, now: Instant, answer: &Subscribed) -> bool {
        self.state = State::SyncDue(now);
        let resumed = matches!(answer.resume, ResumeOutcome::Resumed { .. })
            && self
                .position
                .is_some_and(|at| at.run == answer.position.run);
        if !resumed {
            self.position = Some(answer.position);
        }
        resumed
    }

    pub(super) fn close(&mut self) {
        self.state = State::Closed;
    }

    pub(super) fn is_open(&self) -> bool {
        self.state != State::Closed
    }

    /// Moves to `offset`. Returns whether that passes over a publication.
    pub(super) fn skip_to(&mut self, offset: u64) -> Result<bool, LinkError> {
        let position = self.position.as_mut().filter(|at| at.offset <= offset);
        let position = position.ok_or(LinkError::BadField)?;
        Ok(core::mem::replace(&mut position.offset, offset) < offset)
    }

    /// Moves past the next event.
    pub(super) fn advance(&mut self) {
        if let Some(position) = &mut self.position {
            position.offset += 1;
        }
    }

    pub(super) fn handle_synced(&mut self, now: Instant) -> Result<(), LinkError> {
        let State::SyncSent(sent) = self.state else {
            return Err(LinkError::UnexpectedFrame);
        };
        self.answered_sync = sent.mono;
        self.horizon = core::cmp::max_by_key(self.horizon, sent, |at| at.mono);
        self.state = State::SyncDue(now.saturating_add(SYNC_INTERVAL));
        Ok(())
    }

    /// The age of the unanswered `feed_sync`, or zero.
    pub(super) fn lag(&self, now: Instant) -> Duration {
        match self.state {
            State::SyncSent(sent) => now.saturating_since(sent.mono),
            _ => Duration::ZERO,
        }
    }

    /// Makes the next `feed_sync` due, unless one is unanswered.
    pub(super) fn sync_now(&mut self, now: Instant) {
        if let State::SyncDue(at) = &mut self.state {
            *at = now;
        }
    }

    pub(super) fn sync_deadline(&self) -> Option<Instant> {
        match self.state {
            State::SyncDue(at) => Some(at),
            _ => None,
        }
    }

    /// Returns a `feed_sync` if one is due. An `urgent` one waits only for the previous answer.
    pub(super) fn poll_sync(&mut self, now: Now, urgent: bool) -> Option<Frame<'static>> {
        self.sync_deadline()
            .filter(|at| urgent || *at <= now.mono)?;
        self.state = State::SyncSent(now);
        Some(Frame::FeedSync(self.position?.offset))
    }
}
