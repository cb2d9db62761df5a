//! The scripted station's end of a subscription.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use tidings::wire::{
    CreditLimits, Event, Frame, Pace, Position, Progress, ResumeOutcome, SubscribePaced,
    Subscribed, Via,
};

use crate::connection::{Connection, UNLIMITED};
use crate::wait::Checked;

/// Half of the longest time between two `progress` frames (WIRE.md section 9.3).
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

pub(crate) struct Subscription {
    pub(crate) connection: Connection,
    pub(crate) id: u64,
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

    /// On a paced subscription, the event waits for [`Self::poll`] and for credit.
    pub(crate) fn queue_event(&mut self, publication: &[u8]) {
        match &mut self.pacing {
            Some(pacing) => pacing.backlog.push_back(publication.to_vec()),
            None => self.write_event(publication),
        }
    }

    /// Sends what the credit allows, and reads a frame. Fails on any request other than `credit`.
    pub(crate) fn poll(&mut self) -> Checked {
        while let Some(publication) = self.pacing.as_mut().and_then(Pacing::release) {
            self.write_event(&publication);
        }
        if self.behind_ms == 0 && self.pacing.as_mut().is_some_and(Pacing::catch_up) {
            if self.pacing.as_ref().is_some_and(|pacing| pacing.is_history) {
                self.queue_progress();
                self.connection.queue(&Frame::Replayed(self.id));
            }
            self.queue_progress();
            self.connection.queue(&Frame::CaughtUp(self.id));
        }
        let granted = self.connection.poll(|frame| match frame {
            Frame::Credit(credit) if credit.id == self.id => Some(credit.limits),
            _ => None,
        })?;
        if let (Some(granted), Some(Pacing { limits, .. })) = (granted, &mut self.pacing) {
            limits.items = limits.items.max(granted.items);
            limits.bytes = limits.bytes.max(granted.bytes);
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
        self.connection.queue(&Frame::Progress(Progress {
            id: self.id,
            offset: self.offset,
            behind_ms: self.behind_ms,
        }));
    }

    fn write_event(&mut self, publication: &[u8]) {
        self.offset += 1;
        self.connection.queue(&Frame::Event(Event {
            id: self.id,
            via: Via::Direct,
            offset: self.offset,
            publication,
        }));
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
        self.used.items += 1;
        self.used.bytes += publication.len() as u64;
        Some(publication)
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
