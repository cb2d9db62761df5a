//! A FIFO queue of ready tokens, with deadlines.
//!
//! A *token* is the number of a socket or a DNS lookup in an event loop. `Connections` takes the
//! next one to serve from here. A token joins the back of the queue when it has an event, when its
//! deadline passes, or when paused links are retried because a subscriber has read.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tidings::Instant;

/// Each token is queued at most once and has at most one deadline.
#[derive(Debug, Default)]
pub(crate) struct ReadyQueue {
    queue: VecDeque<usize>,
    queued: BTreeSet<usize>,
    paused: BTreeSet<usize>,
    deadlines: BTreeSet<(Instant, usize)>,
    armed: BTreeMap<usize, Instant>,
}

impl ReadyQueue {
    /// Marks a token ready.
    pub(crate) fn push(&mut self, token: usize) {
        if self.queued.insert(token) {
            self.queue.push_back(token);
        }
    }

    /// Replaces or clears a token's deadline.
    pub(crate) fn arm(&mut self, token: usize, at: Option<Instant>) {
        let before = match at {
            Some(at) => self.armed.insert(token, at),
            None => self.armed.remove(&token),
        };
        if before != at {
            before.map(|before| self.deadlines.remove(&(before, token)));
            at.map(|at| self.deadlines.insert((at, token)));
        }
    }

    /// Parks a token until [`Self::retry`].
    pub(crate) fn pause(&mut self, token: usize) {
        self.paused.insert(token);
    }

    /// Marks all parked tokens ready.
    pub(crate) fn retry(&mut self) {
        while let Some(token) = self.paused.pop_first() {
            self.push(token);
        }
    }

    /// Returns the next token that is ready or whose deadline has passed.
    pub(crate) fn pop(&mut self, now: Instant) -> Option<usize> {
        while let Some((at, token)) = self.deadlines.first().copied()
            && at <= now
        {
            self.arm(token, None);
            self.push(token);
        }
        let token = self.queue.pop_front()?;
        self.queued.remove(&token);
        Some(token)
    }

    /// Clears a token's deadline and pause. If it is already queued, the caller must skip it.
    pub(crate) fn forget(&mut self, token: usize) {
        self.arm(token, None);
        self.paused.remove(&token);
    }

    /// Whether a token is ready.
    pub(crate) fn is_due(&self) -> bool {
        !self.queue.is_empty()
    }

    /// The earliest deadline.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(at, _)| *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(micros: u64) -> Instant {
        Instant::from_micros(micros)
    }

    #[test]
    fn tokens_are_queued_once_in_order() {
        let mut queue = ReadyQueue::default();
        for token in [3, 1, 3, 2, 1] {
            queue.push(token);
        }
        let order: Vec<usize> = std::iter::from_fn(|| queue.pop(at(0))).collect();
        assert_eq!(order, [3, 1, 2]);
        assert!(!queue.is_due());
        queue.push(3);
        assert_eq!(queue.pop(at(0)), Some(3));
    }

    #[test]
    fn a_deadline_is_the_last_one_named_and_comes_once() {
        let mut queue = ReadyQueue::default();
        queue.arm(1, Some(at(10)));
        queue.arm(2, Some(at(5)));
        queue.arm(1, Some(at(20)));
        assert_eq!(queue.deadline(), Some(at(5)));
        queue.arm(2, None);
        assert_eq!(queue.deadline(), Some(at(20)));
        assert_eq!(queue.pop(at(19)), None);
        assert_eq!((queue.pop(at(20)), queue.pop(at(20))), (Some(1), None));
        assert_eq!(queue.deadline(), None);
    }

    #[test]
    fn retry_queues_paused_tokens() {
        let mut queue = ReadyQueue::default();
        queue.pause(1);
        queue.pause(2);
        queue.arm(2, Some(at(1)));
        queue.forget(2);
        assert_eq!(queue.pop(at(9)), None);
        queue.retry();
        assert_eq!((queue.pop(at(9)), queue.pop(at(9))), (Some(1), None));
        queue.retry();
        assert_eq!(queue.pop(at(9)), None);
    }
}
