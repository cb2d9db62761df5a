//! Decides when a publisher that sends from a queue on disk adds a *tally*: a signed list of the
//! sequence numbers that it has sent, with which a subscriber proves that it has missed nothing.
//!
//! That proof starts at the first tally that the subscriber gets, so the subscriber must get every
//! message (*fact*) that later tallies list. No queued fact may therefore overtake a tally. When
//! one is due, the sender stops loading facts until its *window*, the messages that it has in
//! memory, is empty. It then has the store make the tally, and loads facts again only when the
//! tally has left the window too.
//!
//! If another process has the store's lock, this one leaves the tally to it. If the store fails,
//! facts flow for `FAILURE_PAUSE` before the next attempt.

use alloc::vec::Vec;

use super::requests::Queue;
use crate::{Duration, Instant};

/// Facts flow for this long after the store has failed to make a tally.
const FAILURE_PAUSE: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Idle,
    /// The rows in the window still await their answers.
    Draining,
    /// These queues of tallies have yet to enter the window.
    Sending(Vec<Queue>),
}

/// What the sender does next.
pub(super) enum Step {
    LoadFacts,
    LoadTallies(Queue),
    MakeTally,
    AwaitEmptyWindow,
}

#[derive(Debug, Default)]
pub(super) struct Tallying {
    is_enabled: bool,
    phase: Phase,
    paused_until: Option<Instant>,
}

impl Tallying {
    pub(super) fn handle_state(&mut self, now: Instant, is_due: bool) {
        self.is_enabled = true;
        self.paused_until.take_if(|until| *until <= now);
        if is_due && self.is_idle() && self.paused_until.is_none() {
            self.phase = Phase::Draining;
        }
    }

    /// Starts a link with the tallies, because an earlier link or process may have left one unsent.
    pub(super) fn handle_new_link(&mut self) {
        if self.is_enabled {
            self.phase = Phase::Draining;
        }
    }

    pub(super) fn handle_tallied(&mut self, waiting: Vec<Queue>) {
        self.phase = Phase::Sending(waiting);
    }

    /// Gives up because another sender holds the store's lock. That one makes the tally instead.
    pub(super) fn handle_locked(&mut self) {
        self.phase = Phase::Idle;
    }

    pub(super) fn handle_failed(&mut self, now: Instant) {
        if !self.is_idle() {
            self.phase = Phase::Idle;
            self.paused_until = Some(now.saturating_add(FAILURE_PAUSE));
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        matches!(self.phase, Phase::Idle)
    }

    pub(super) fn step(&mut self, is_window_empty: bool) -> Step {
        match &mut self.phase {
            Phase::Idle => Step::LoadFacts,
            _ if !is_window_empty => Step::AwaitEmptyWindow,
            Phase::Draining => Step::MakeTally,
            Phase::Sending(queues) => queues.pop().map_or_else(
                || {
                    self.phase = Phase::Idle;
                    Step::LoadFacts
                },
                Step::LoadTallies,
            ),
        }
    }
}
