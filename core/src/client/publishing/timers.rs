//! The deadlines of the publications that still await their outcome.
//!
//! Stations mostly answer in the order of publishing, so a sorted queue is cheaper than a tree.

use alloc::collections::VecDeque;

use crate::Ticket;
use crate::base::time::Instant;

/// Deadlines, ordered by time and then by insertion.
#[derive(Debug, Default)]
pub(super) struct Timers(VecDeque<(Instant, Ticket)>);

impl Timers {
    pub(super) fn insert(&mut self, at: Instant, ticket: Ticket) {
        let precedes = |(other, _): &(Instant, Ticket)| *other <= at;
        match self.0.back().is_none_or(precedes) {
            true => self.0.push_back((at, ticket)),
            false => self
                .0
                .insert(self.0.partition_point(precedes), (at, ticket)),
        }
    }

    pub(super) fn cancel(&mut self, at: Instant, ticket: Ticket) {
        if self.0.front() == Some(&(at, ticket)) {
            self.0.pop_front();
            return;
        }
        let start = self.0.partition_point(|(other, _)| *other < at);
        if let Some(index) = self
            .0
            .range(start..)
            .position(|(_, other)| *other == ticket)
        {
            self.0.remove(start + index);
        }
    }

    /// The earliest deadline.
    pub(super) fn first(&self) -> Option<(Instant, Ticket)> {
        self.0.front().copied()
    }
}
