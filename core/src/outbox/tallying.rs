//! When a sender makes a tally, and keeps facts from overtaking it.
//!
//! A reader whose first tally this is must get every fact that later tallies list. So the window
//! first runs empty, and takes further facts only when the tally has its answer.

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

    /// A tally that an earlier link or process has left goes first.
    pub(super) fn handle_new_link(&mut self) {
        if self.is_enabled {
            self.phase = Phase::Draining;
        }
    }

    pub(super) fn handle_tallied(&mut self, waiting: Vec<Queue>) {
        self.phase = Phase::Sending(waiting);
    }

    /// The holder of the lock makes the tally, if it is still due.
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
