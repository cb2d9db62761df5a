//! Serves the subscription of the client program under test, for the conformance cases that play
//! its station (server).
//!
//! A case only queues publications. `Subscription` gives them their offsets, keeps to the
//! subscriber's flow control (*credit*), and sends the `progress` frames that keep the subscription
//! alive.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use tidings::NodeId;
use tidings::code::SkipReason;
use tidings::wire::{
    CreditLimits, Frame, Pace, Position, Progress, ResumeOutcome, Skipped, SubscribePaced,
    Subscribed,
};

use crate::connection::{Connection, UNLIMITED};
use crate::wait::Checked;

/// Half of the longest time between two `progress` frames (WIRE.md section 9.3).
const PROGRESS_EVERY: Duration = Duration::from_secs(5);
/// The most bytes that an `event` with a small id and offset adds to its publication.
const EVENT_OVERHEAD: usize = 72;

pub(crate) struct Subscription {
    pub(crate) connection: Connection,
    pub(crate) id: u64,
    pub(crate) is_worker: bool,
    /// The number of `job_wanted` frames that the case has read.
    pub(crate) asks: u64,
    /// The offset of the last event.
    pub(crate) offset: u64,
    /// The age of the next unsent entry. While it is above 0, the subscription does not catch up.
    pub(crate) behind_ms: u64,
    progress_at: Instant,
    pacing: Option<Pacing>,
}

/// The credit of a paced subscription (WIRE.md section 9.10).
pub(crate) struct Pacing {
    pace: Pace,
    is_history: bool,
    limits: CreditLimits,
    used: CreditLimits,
    /// The publications that have not been sent yet.
    backlog: VecDeque<Vec<u8>>,
    is_caught_up: bool,
}

impl Subscription {
    pub(crate) fn new(connection: Connection, id: u64, pacing: Option<Pacing>) -> Self {
        Self {
            connection,
            id,
            is_worker: false,
            asks: 0,
            offset: 0,
            behind_ms: 0,
            progress_at: Instant::now(),
            pacing,
        }
    }

    /// What the subscriber has granted, if the subscription is paced.
    pub(crate) fn limits(&self) -> Option<CreditLimits> {
        self.pacing.as_ref().map(|pacing| pacing.limits)
    }

    pub(crate) fn confirm(&mut self, resume: ResumeOutcome, position: Position) {
        let id = self.id;
        self.connection.queue(&Frame::Subscribed(Subscribed {
            id,
            resume,
            position,
        }));
    }

    /// On a paced subscription, the event waits for credit.
    pub(crate) fn queue_event(&mut self, publication: &[u8]) {
        match &mut self.pacing {
            Some(pacing) => pacing.backlog.push_back(publication.to_vec()),
            None => self.write_event(publication),
        }
        self.release();
    }

    /// An anycast never waits, so a paced subscription must have credit for it.
    pub(crate) fn queue_anycast(&mut self, publication: &[u8]) {
        if let Some(pacing) = &mut self.pacing {
            pacing.charge(publication);
        }
        self.connection.queue_event(self.id, 0, publication);
    }

    /// Reports the loss of `count` publications, and moves the position past them.
    pub(crate) fn queue_skipped(&mut self, reason: SkipReason, count: u64) {
        self.connection.queue(&Frame::Skipped(Skipped {
            id: self.id,
            from: self.behind_ms,
            to: self.behind_ms,
            peer: (reason == SkipReason::PeerInterrupted).then_some(NodeId::new([4; 32])),
            count,
            reason,
        }));
        self.offset += count;
        self.queue_progress();
    }

    /// The length of the longest publication that fits the subscriber's `max_frame`.
    pub(crate) fn max_object(&self) -> usize {
        self.connection.peer_max_frame as usize - EVENT_OVERHEAD
    }

    /// Sends what the credit allows, and reads a frame. Fails on any request other than `credit`.
    pub(crate) fn poll(&mut self) -> Checked {
        self.release();
        if self.behind_ms == 0 && self.pacing.as_mut().is_some_and(Pacing::catch_up) {
            if self.pacing.as_ref().is_some_and(|pacing| pacing.is_history) {
                self.queue_progress();
                self.connection.queue(&Frame::Replayed(self.id));
            }
            self.queue_progress();
            self.connection.queue(&Frame::CaughtUp(self.id));
        }
        self.connection.poll(|_| None::<()>)?;
        for credit in self.connection.grants.drain(..) {
            if credit.id != self.id {
                return Err(format!("received credit for the id {}", credit.id).into());
            }
            if let Some(Pacing { limits, .. }) = &mut self.pacing {
                limits.items = limits.items.max(credit.limits.items);
                limits.bytes = limits.bytes.max(credit.limits.bytes);
            }
        }
        Ok(())
    }

    /// Queues `progress` if it is due. A case that lasts long must keep calling this.
    pub(crate) fn keep_alive(&mut self) {
        if self.progress_at.elapsed() >= PROGRESS_EVERY {
            self.queue_progress();
        }
    }

    pub(crate) fn queue_progress(&mut self) {
        self.progress_at = Instant::now();
        self.connection.queue(&self.progress());
    }

    pub(crate) fn progress(&self) -> Frame<'static> {
        Frame::Progress(Progress {
            id: self.id,
            offset: self.offset,
            behind_ms: self.behind_ms,
        })
    }

    fn release(&mut self) {
        while let Some(publication) = self.pacing.as_mut().and_then(Pacing::release) {
            self.write_event(&publication);
        }
    }

    fn write_event(&mut self, publication: &[u8]) {
        self.offset += 1;
        self.connection
            .queue_event(self.id, self.offset, publication);
    }
}

impl Pacing {
    pub(crate) fn new(request: &SubscribePaced<'_>) -> Self {
        Self {
            pace: request.paced,
            is_history: request.history.is_some(),
            limits: request.limits,
            used: CreditLimits::default(),
            backlog: VecDeque::new(),
            is_caught_up: false,
        }
    }

    /// Takes the next publication, if there is credit for it.
    fn release(&mut self) -> Option<Vec<u8>> {
        if self.used.items >= self.limits.items || self.used.bytes >= self.limits.bytes {
            return None;
        }
        let publication = self.backlog.pop_front()?;
        self.charge(&publication);
        Some(publication)
    }

    fn charge(&mut self, publication: &[u8]) {
        self.used.items += 1;
        self.used.bytes += publication.len() as u64;
    }

    /// Returns whether the backlog is empty for the first time.
    fn catch_up(&mut self) -> bool {
        if self.is_caught_up || !self.backlog.is_empty() {
            return false;
        }
        self.is_caught_up = true;
        if self.pace == Pace::Replay {
            self.limits = UNLIMITED;
        }
        true
    }
}
