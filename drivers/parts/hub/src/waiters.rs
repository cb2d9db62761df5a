//! A FIFO queue of waiting tasks.
//!
//! Waking or dropping a waker runs foreign code. The methods therefore hand wakers to the caller,
//! who wakes or drops them after releasing the lock.

use std::collections::VecDeque;
use std::task::Waker;

/// A task's place in a queue. The default is in no queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket(u64);

#[derive(Default)]
pub(crate) struct Waiters {
    queue: VecDeque<(Ticket, Option<Waker>)>,
    last: Ticket,
}

impl Waiters {
    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.queue.len()
    }

    pub(crate) fn position(&self, ticket: Ticket) -> Option<usize> {
        self.queue
            .binary_search_by_key(&ticket, |entry| entry.0)
            .ok()
    }

    /// Adds a task at the back, or updates its waker if it is already queued.
    pub(crate) fn register(&mut self, ticket: &mut Ticket, waker: &Waker) -> Option<Waker> {
        if let Some(index) = self.position(*ticket) {
            return self.queue[index].1.replace(waker.clone());
        }
        self.last.0 += 1;
        *ticket = self.last;
        self.queue.push_back((*ticket, Some(waker.clone())));
        None
    }

    pub(crate) fn remove(&mut self, ticket: Ticket) -> Option<Waker> {
        self.queue.remove(self.position(ticket)?)?.1
    }

    /// Wakes the first `count` tasks, which keep their places.
    pub(crate) fn wake_first(&mut self, count: usize, woken: &mut Vec<Waker>) {
        let first = self.queue.iter_mut().take(count);
        woken.extend(first.filter_map(|entry| entry.1.take()));
    }

    /// Wakes and removes every task.
    #[inline(never)]
    pub(crate) fn wake_all(&mut self, woken: &mut Vec<Waker>) {
        while let Some((_, waker)) = self.queue.pop_front() {
            woken.extend(waker);
        }
    }
}
