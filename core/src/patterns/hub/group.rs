//! A balanced group of an in-process topic, whose workers share one queue as in a NATS queue group.
//!
//! Each message goes to one worker. The group tracks it until the worker acknowledges it, and
//! delivers it again after a failure.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use super::id_map::IdMap;
use super::notices::Notices;
use super::queue::Queue;
use super::{GroupStatus, Message, SubscriberId};
use crate::{Duration, Instant};

/// The limits of a delay that grows. A longer `redelivery_delay` stays as it is.
const MIN_BACKOFF: Duration = Duration::from_millis(1);
const MAX_BACKOFF: Duration = Duration::from_secs(10);

struct Lease<T> {
    message: Message<T>,
    /// `None` while the message waits for redelivery.
    owner: Option<SubscriberId>,
    /// The attempts that do not count towards `max_attempts`.
    excused: u32,
}

pub(super) struct Group<T> {
    pub(super) name: String,
    pub(super) queue: Queue<T>,
    notices: Notices,
    leases: IdMap<Lease<T>>,
    /// Retries in deadline order.
    delayed: VecDeque<(Instant, u64)>,
    /// Retries that are due. They precede the queue.
    due: VecDeque<u64>,
    redelivered: u64,
}

impl<T: Clone> Group<T> {
    pub(super) fn new(name: &str, queue: Queue<T>) -> Self {
        Self {
            name: name.into(),
            queue,
            notices: Notices::default(),
            leases: IdMap::new(),
            delayed: VecDeque::new(),
            due: VecDeque::new(),
            redelivered: 0,
        }
    }

    pub(super) fn room(&self, max_unacked: usize) -> usize {
        if self.leases.len() < max_unacked {
            self.queue.room()
        } else {
            0
        }
    }

    /// The notices for a new worker, which are those after the last delivered message.
    pub(super) fn notices(&mut self) -> &mut Notices {
        while self.notices.pop_before(self.queue.start() - 1).is_some() {}
        &mut self.notices
    }

    pub(super) fn take(&mut self, worker: SubscriberId) -> Option<Message<T>> {
        if let Some(id) = self.due.pop_front() {
            return self.redeliver(worker, id);
        }
        let message = self.queue.pop()?;
        if message.tracked {
            let lease = Lease {
                message: message.clone(),
                owner: Some(worker),
                excused: 0,
            };
            self.leases.push(message.id, lease);
        }
        Some(message)
    }

    /// Takes the next message if it is in the built-in ring and needs no lease.
    #[inline(always)]
    pub(super) fn take_untracked(&mut self) -> Option<Message<T>> {
        if !self.due.is_empty() || self.queue.get_ref(self.queue.start())?.tracked {
            return None;
        }
        self.queue.pop()
    }

    #[cold]
    fn redeliver(&mut self, worker: SubscriberId, id: u64) -> Option<Message<T>> {
        let lease = self.leases.get_mut(id)?;
        lease.owner = Some(worker);
        lease.message.attempt = lease.message.attempt.saturating_add(1);
        self.redelivered += 1;
        Some(lease.message.clone())
    }

    pub(super) fn held_by(&self, worker: SubscriberId) -> Vec<u64> {
        let held = self
            .leases
            .iter()
            .filter(|(_, lease)| lease.owner == Some(worker));
        held.map(|(id, _)| id).collect()
    }

    /// The number of the running attempt, if a worker holds the message.
    pub(super) fn running_attempt(&self, id: u64) -> Option<u32> {
        let lease = self.leases.get(id)?;
        lease.owner.map(|_| lease.message.attempt)
    }

    /// Ends the worker's ownership and returns the attempts that count. The caller must then call
    /// `retry` or `finish`.
    pub(super) fn release(&mut self, worker: SubscriberId, id: u64) -> Option<u32> {
        let lease = self.leases.get_mut(id)?;
        lease.owner.take_if(|owner| *owner == worker)?;
        Some(lease.message.attempt - lease.excused)
    }

    /// Stops the last attempt from counting. Returns `delay`, doubled for each earlier such call.
    pub(super) fn excuse(&mut self, id: u64, delay: Duration) -> Option<Duration> {
        let lease = self.leases.get_mut(id)?;
        let factor = 2u32.saturating_pow(lease.excused);
        lease.excused = lease.excused.saturating_add(1);
        let grown = delay.max(MIN_BACKOFF).saturating_mul(factor);
        Some(grown.min(MAX_BACKOFF).max(delay))
    }

    /// Schedules a redelivery. Without a deadline, it is due immediately.
    pub(super) fn retry(&mut self, id: u64, deadline: Option<Instant>) {
        match deadline {
            Some(deadline) => {
                let index = self.delayed.partition_point(|(at, _)| *at <= deadline);
                self.delayed.insert(index, (deadline, id));
            }
            None => self.due.push_back(id),
        }
    }

    pub(super) fn finish(&mut self, id: u64) -> Option<Message<T>> {
        Some(self.leases.remove(id)?.message)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        Some(self.delayed.front()?.0)
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        while let Some((_, id)) = self.delayed.pop_front_if(|(deadline, _)| *deadline <= now) {
            self.due.push_back(id);
        }
    }

    pub(super) fn status(&self, workers: usize) -> GroupStatus {
        GroupStatus {
            name: self.name.clone(),
            workers,
            depth: self.queue.len(),
            unacked: self.leases.len(),
            redelivered: self.redelivered,
        }
    }
}
