//! A balanced group: its queue, its unacknowledged deliveries and their retries.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use super::id_map::IdMap;
use super::notices::Notices;
use super::queue::Queue;
use super::{GroupStatus, Message, SubscriberId};
use crate::Instant;

struct Lease<T> {
    message: Message<T>,
    /// `None` while the message waits for redelivery.
    owner: Option<SubscriberId>,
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
            let (message, owner) = (message.clone(), Some(worker));
            self.leases.push(message.id, Lease { message, owner });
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
        lease.message.attempt += 1;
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

    /// Ends the worker's ownership and returns the attempts so far. The caller must then call
    /// `retry` or `finish`.
    pub(super) fn release(&mut self, worker: SubscriberId, id: u64) -> Option<u32> {
        let lease = self.leases.get_mut(id)?;
        lease.owner.take_if(|owner| *owner == worker)?;
        Some(lease.message.attempt)
    }

    /// Schedules a redelivery. Without a deadline, it is due immediately.
    pub(super) fn retry(&mut self, id: u64, deadline: Option<Instant>) {
        match deadline {
            Some(deadline) => self.delayed.push_back((deadline, id)),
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
