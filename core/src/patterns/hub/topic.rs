//! The state machine of one in-process topic.
//!
//! It passes each message to every broadcast subscriber and to one worker of each balanced group,
//! and handles their acknowledgements. No call waits: the crate `tidings-hub` adds the locks and
//! the waiting.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use super::group::Group;
use super::notices::{Notices, Placed};
use super::queue::Queue;
use super::tracker::{Consumer, Receipt, Tracker};
use super::{
    AckMode, Backend, DeadLetter, Error, Event, Message, Mode, NackReason, OnLag, Outcome,
    PublisherId, RecvError, Refused, SubscriberId, TopicOptions, TopicStatus, Tracking,
};
use crate::collections::arena::Arena;
use crate::ring::HeapRing;
use crate::{Duration, Instant, Notice, WallMs, soonest};

const MAX_GROUPS: usize = 1024;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Worker { group: usize },
    Broadcast { next: u64 },
}

struct Subscriber {
    role: Role,
    notices: Notices,
}

/// A topic of a [`Hub`](super::Hub). No call waits.
///
/// A driver that uses tracked publishers drains [`poll_outcome`](Self::poll_outcome) after each
/// call. It also calls [`handle_timeout`](Self::handle_timeout) when
/// [`poll_timeout`](Self::poll_timeout) is due.
pub struct Topic<T> {
    name: String,
    options: TopicOptions,
    backend: Option<Arc<dyn Backend<T>>>,
    subscribers: Arena<SubscriberId, Subscriber>,
    groups: Vec<Group<T>>,
    /// Exists only while the topic has broadcast subscribers.
    broadcast: Option<Queue<T>>,
    tracker: Tracker,
    dead_letters: HeapRing<DeadLetter<T>>,
    dead_letters_evicted: u64,
    late_answers: u64,
    next_id: u64,
    now: Instant,
    closed: bool,
}

impl<T: Clone> Topic<T> {
    pub(super) fn new(
        name: &str,
        options: TopicOptions,
        backend: Option<Arc<dyn Backend<T>>>,
    ) -> Self {
        Self {
            name: name.into(),
            backend,
            subscribers: Arena::default(),
            groups: Vec::new(),
            broadcast: None,
            tracker: Tracker::new(),
            dead_letters: HeapRing::with_capacity(options.dead_letter_capacity, 0),
            dead_letters_evicted: 0,
            late_answers: 0,
            next_id: 1,
            now: Instant::ORIGIN,
            closed: false,
            options,
        }
    }

    /// The topic's settings.
    pub fn options(&self) -> &TopicOptions {
        &self.options
    }

    /// Adds a broadcast subscriber, which gets every later message.
    ///
    /// # Errors
    /// [`Error::BroadcastNotSupported`] on a balanced topic.
    pub fn subscribe(&mut self) -> Result<SubscriberId, Error> {
        if self.options.mode == Mode::Balanced {
            return Err(Error::BroadcastNotSupported);
        }
        if self.broadcast.is_none() {
            self.broadcast = Some(self.open_queue(None, self.options.broadcast_capacity));
        }
        Ok(self.subscribers.insert(Subscriber {
            role: Role::Broadcast { next: self.next_id },
            notices: Notices::default(),
        }))
    }

    /// Adds a worker to a group. The first worker creates the group, which outlives its workers.
    ///
    /// # Errors
    /// The topic is closed or cannot have this group, or the name is blank.
    pub fn join(&mut self, name: &str) -> Result<SubscriberId, Error> {
        let max_groups = match self.options.mode {
            Mode::Broadcast => return Err(Error::BalancedNotSupported),
            Mode::Balanced => 1,
            Mode::Mixed => MAX_GROUPS,
        };
        self.check_open()?;
        let group = match self.groups.iter().position(|group| group.name == name) {
            Some(index) => index,
            None if name.trim().is_empty() => return Err(Error::BlankGroup),
            None if self.groups.len() == max_groups => return Err(Error::TooManyGroups),
            None => {
                let queue = self.open_queue(Some(name), self.options.balanced_capacity);
                self.groups.push(Group::new(name, queue));
                self.groups.len() - 1
            }
        };
        Ok(self.subscribers.insert(Subscriber {
            role: Role::Worker { group },
            notices: self.groups[group].notices().clone(),
        }))
    }

    /// Removes a subscriber. A worker's unacknowledged messages are redelivered without delay.
    pub fn unsubscribe(&mut self, subscriber: SubscriberId) {
        self.remove(subscriber, &NackReason::Left);
    }

    /// The number of messages that every group can still accept.
    #[inline]
    pub fn room(&self) -> usize {
        let max_unacked = self.options.max_unacked;
        self.groups
            .iter()
            .fold(usize::MAX, |room, group| room.min(group.room(max_unacked)))
    }

    /// Checks whether a publish would succeed. A driver passes the number of places that it has
    /// `reserved` for waiting publishers.
    ///
    /// # Errors
    /// [`Error::Closed`], [`Error::MaxInFlight`] or [`Error::Full`], in this order.
    #[inline]
    pub fn check_publish(
        &self,
        tracked: Option<PublisherId>,
        reserved: usize,
    ) -> Result<(), Error> {
        self.check_open()?;
        if let Some(publisher) = tracked {
            self.tracker.check(publisher)?;
        }
        if self.room() <= reserved {
            return Err(Error::Full);
        }
        Ok(())
    }

    /// Publishes a message that needs no ack, and returns its id.
    ///
    /// # Errors
    /// [`Error::Closed`] or [`Error::Full`].
    #[inline(always)]
    pub fn publish(&mut self, payload: T) -> Result<u64, Refused<T>> {
        match self.check_publish(None, 0) {
            Ok(()) => Ok(self.store(payload, false, false)),
            Err(reason) => Err(Refused { reason, payload }),
        }
    }

    /// Opens a publisher with its own limit of open receipts.
    pub fn open_publisher(&mut self, tracking: Tracking) -> PublisherId {
        self.tracker.open_publisher(tracking)
    }

    /// Closes a publisher. Its open receipts still settle.
    pub fn close_publisher(&mut self, publisher: PublisherId) {
        self.tracker.close_publisher(publisher);
    }

    /// Publishes a tracked message and returns its id. [`poll_outcome`](Self::poll_outcome) later
    /// returns the caller's `token` exactly once.
    ///
    /// # Errors
    /// The errors of [`check_publish`](Self::check_publish). Outcomes that the caller has not
    /// polled count towards every publisher's `max_in_flight`.
    pub fn publish_tracked(
        &mut self,
        now: Instant,
        publisher: PublisherId,
        token: usize,
        payload: T,
    ) -> Result<u64, Refused<T>> {
        let checked = self.check_publish(Some(publisher), 0);
        let tracking = match checked.and_then(|()| self.tracker.check(publisher)) {
            Ok(tracking) => tracking,
            Err(reason) => return Err(Refused { reason, payload }),
        };
        self.now = self.now.max(now);
        let mut mode = self.options.ack_mode;
        let mut waiting: Vec<_> = (0..self.groups.len()).map(Consumer::Group).collect();
        let groups_only = tracking.every_group && mode == AckMode::First && !waiting.is_empty();
        if groups_only {
            mode = AckMode::All;
        } else if self.broadcast.is_some() {
            waiting.extend(self.cursors().map(|(id, _)| Consumer::Subscriber(id)));
        }
        let id = self.store(payload, true, !groups_only);
        let receipt = Receipt {
            publisher,
            token,
            mode,
            waiting,
        };
        self.tracker.track(self.now, id, receipt);
        Ok(id)
    }

    /// Sends a notice to every worker and broadcast subscriber, after the messages so far.
    ///
    /// Each subscriber holds 64 unread notices. Older ones merge into one [`Notice::Lagged`], whose
    /// time window includes `at`.
    ///
    /// # Errors
    /// [`Error::Closed`].
    pub fn notify(&mut self, at: WallMs, notice: Arc<Notice>) -> Result<(), Error> {
        self.check_open()?;
        let before = self.next_id;
        let placed = Placed { before, at, notice };
        for (_, subscriber) in self.subscribers.iter_mut() {
            subscriber.notices.push(placed.clone());
        }
        for group in &mut self.groups {
            group.notices().push(placed.clone());
        }
        Ok(())
    }

    /// Takes a subscriber's next event.
    ///
    /// # Errors
    /// No event is ready, or the subscription has ended.
    #[inline]
    pub fn recv(&mut self, subscriber: SubscriberId) -> Result<Event<T>, RecvError> {
        let Subscriber { role, notices } = self
            .subscribers
            .get_mut(subscriber)
            .ok_or(RecvError::Closed)?;
        let drained = if self.closed {
            RecvError::Closed
        } else {
            RecvError::Empty
        };
        match role {
            Role::Worker { group } => {
                let group = &mut self.groups[*group];
                if let Some(notice) = notices.pop_before(group.queue.start()) {
                    return Ok(Event::Notice(notice));
                }
                group.take(subscriber).map(Event::Message).ok_or(drained)
            }
            Role::Broadcast { next } => {
                if let Some(notice) = notices.pop_before(*next) {
                    return Ok(Event::Notice(notice));
                }
                let queue = self.broadcast.as_ref().ok_or(drained)?;
                let (id, start) = (*next, queue.start());
                if id < start {
                    *next = start;
                    self.handle_lag(subscriber, id, start);
                    return Ok(Event::Lagged {
                        first: id,
                        missed: start - id,
                    });
                }
                let message = queue.get(id).ok_or(drained)?;
                *next += 1;
                Ok(Event::Message(message))
            }
        }
    }

    /// Takes a broadcast subscriber's next message without cloning it.
    ///
    /// This is a shortcut for the built-in backend. It returns `None` in every other case, and also
    /// if a notice or a lag is pending. Call [`recv`](Self::recv) then.
    #[inline(always)]
    pub fn recv_ref(&mut self, subscriber: SubscriberId) -> Option<Message<&T>> {
        let queue = self.broadcast.as_ref()?;
        let Subscriber { role, notices } = self.subscribers.get_mut(subscriber)?;
        match role {
            Role::Broadcast { next } if notices.is_empty() => {
                queue.get_ref(*next).inspect(|_| *next += 1)
            }
            _ => None,
        }
    }

    /// Takes a worker's next message if it is untracked.
    ///
    /// This is a shortcut like [`recv_ref`](Self::recv_ref). Call [`recv`](Self::recv) if it
    /// returns `None`.
    #[inline(always)]
    pub fn recv_untracked(&mut self, subscriber: SubscriberId) -> Option<Message<T>> {
        let Subscriber { role, notices } = self.subscribers.get(subscriber)?;
        match *role {
            Role::Worker { group } if notices.is_empty() => self.groups[group].take_untracked(),
            _ => None,
        }
    }

    /// Acknowledges a tracked message that this subscriber received.
    ///
    /// # Errors
    /// [`Error::NotTracked`] if a worker does not hold the message, or if no receipt waits for this
    /// broadcast subscriber.
    pub fn ack(&mut self, subscriber: SubscriberId, id: u64) -> Result<(), Error> {
        self.answer(subscriber, id, Ok(()))
    }

    /// Reports a temporary failure. A group retries the message until it reaches `max_attempts`.
    ///
    /// # Errors
    /// The error of [`ack`](Self::ack).
    pub fn nack(
        &mut self,
        now: Instant,
        subscriber: SubscriberId,
        id: u64,
        reason: &str,
    ) -> Result<(), Error> {
        self.now = self.now.max(now);
        self.answer(subscriber, id, Err(NackReason::Failed(reason.into())))
    }

    /// Like [`nack`](Self::nack), for a failure that the message did not cause, such as an outage.
    /// It uses no attempt under [`Tracking::wait_for_workers`].
    ///
    /// # Errors
    /// The error of [`ack`](Self::ack).
    pub fn release(
        &mut self,
        now: Instant,
        subscriber: SubscriberId,
        id: u64,
        reason: &str,
    ) -> Result<(), Error> {
        self.now = self.now.max(now);
        self.answer(subscriber, id, Err(NackReason::Released(reason.into())))
    }

    /// Reports a permanent failure. A group makes the message a dead letter immediately.
    ///
    /// # Errors
    /// The error of [`ack`](Self::ack).
    pub fn reject(&mut self, subscriber: SubscriberId, id: u64, reason: &str) -> Result<(), Error> {
        self.answer(subscriber, id, Err(NackReason::Rejected(reason.into())))
    }

    /// Refuses further messages and settles every open receipt. Subscribers can still read what is
    /// queued, and redeliveries are no longer delayed.
    pub fn close(&mut self) {
        self.closed = true;
        self.tracker.close();
        self.handle_timeout(Instant::from_micros(u64::MAX));
    }

    /// The time of the next receipt timeout or redelivery.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.groups
            .iter()
            .map(Group::poll_timeout)
            .fold(self.tracker.poll_timeout(), soonest)
    }

    /// Times out receipts and releases redeliveries that are due.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.now = self.now.max(now);
        self.tracker
            .handle_timeout(self.now, |id, consumer| match consumer {
                Consumer::Group(index) => self.groups[index].running_attempt(id),
                Consumer::Subscriber(_) => Some(1),
            });
        for group in &mut self.groups {
            group.handle_timeout(self.now);
        }
    }

    /// Takes the token and outcome of the next settled receipt.
    pub fn poll_outcome(&mut self) -> Option<(usize, Outcome)> {
        self.tracker.poll_outcome()
    }

    /// Takes the oldest dead letter.
    pub fn poll_dead_letter(&mut self) -> Option<DeadLetter<T>> {
        Some(self.dead_letters.give_up_oldest()?.1)
    }

    /// Returns a snapshot of the topic.
    pub fn status(&self) -> TopicStatus {
        let groups = self.groups.iter().enumerate().map(|(index, group)| {
            let role = Role::Worker { group: index };
            let workers = self.subscribers.iter().filter(|(_, s)| s.role == role);
            group.status(workers.count())
        });
        let slowest = self.cursors().map(|(_, next)| next).min();
        TopicStatus {
            closed: self.closed,
            published: self.next_id - 1,
            groups: groups.collect(),
            subscribers: self.cursors().count(),
            lag: slowest.map_or(0, |next| self.next_id - next),
            in_flight: self.tracker.in_flight(),
            late_answers: self.late_answers,
            dead_letters: self.dead_letters.end(),
            dead_letters_evicted: self.dead_letters_evicted,
        }
    }

    fn check_open(&self) -> Result<(), Error> {
        if self.closed {
            Err(Error::Closed)
        } else {
            Ok(())
        }
    }

    fn open_queue(&self, group: Option<&str>, capacity: usize) -> Queue<T> {
        let backend = self.backend.as_ref();
        let store = backend.map(|backend| backend.open(&self.name, group, capacity));
        Queue::new(store, self.next_id, capacity)
    }

    /// Lists the broadcast subscribers with the id that each reads next.
    fn cursors(&self) -> impl Iterator<Item = (SubscriberId, u64)> {
        self.subscribers
            .iter()
            .filter_map(|(id, subscriber)| match subscriber.role {
                Role::Broadcast { next } => Some((id, next)),
                Role::Worker { .. } => None,
            })
    }

    /// Appends a message to every queue. The last queue gets the original payload.
    #[inline(always)]
    fn store(&mut self, payload: T, groups_ack: bool, subscribers_ack: bool) -> u64 {
        let id = self.next_id;
        self.next_id += 1;
        let (others, last, last_acks) = match (&mut self.groups[..], &mut self.broadcast) {
            (groups, Some(queue)) => (groups, queue, subscribers_ack),
            ([others @ .., last], None) => (others, &mut last.queue, groups_ack),
            ([], None) => return id,
        };
        for group in others {
            group.queue.push(payload.clone(), groups_ack);
        }
        last.push(payload, last_acks);
        id
    }

    #[cold]
    fn handle_lag(&mut self, subscriber: SubscriberId, first: u64, end: u64) {
        let reason = &NackReason::Lagged;
        match self.options.on_lag {
            OnLag::DropOldest => self.tracker.abandon(subscriber, first..end, reason),
            OnLag::Disconnect => self.remove(subscriber, reason),
        }
    }

    fn remove(&mut self, subscriber: SubscriberId, reason: &NackReason) {
        let Some(removed) = self.subscribers.remove(subscriber) else {
            return;
        };
        if let Role::Worker { group } = removed.role {
            for id in self.groups[group].held_by(subscriber) {
                self.end_attempt(group, subscriber, id, Err(reason.clone()));
            }
        } else {
            self.tracker.abandon(subscriber, 0..self.next_id, reason);
            if self.cursors().next().is_none() {
                self.broadcast = None;
            }
        }
    }

    fn answer(
        &mut self,
        subscriber: SubscriberId,
        id: u64,
        vote: Result<(), NackReason>,
    ) -> Result<(), Error> {
        let awaited = match self.subscribers.get(subscriber).map(|found| found.role) {
            Some(Role::Worker { group }) => self.end_attempt(group, subscriber, id, vote),
            Some(Role::Broadcast { next }) if id < next => {
                let voter = Consumer::Subscriber(subscriber);
                self.tracker.vote(id, voter, vote).then_some(true)
            }
            _ => None,
        };
        self.late_answers += u64::from(awaited != Some(true));
        awaited.map(drop).ok_or(Error::NotTracked)
    }

    /// Returns `None` if the worker does not hold the message. Returns `Some(false)` if the group
    /// has finished with the message after its receipt settled.
    fn end_attempt(
        &mut self,
        index: usize,
        worker: SubscriberId,
        id: u64,
        vote: Result<(), NackReason>,
    ) -> Option<bool> {
        let group = &mut self.groups[index];
        let can_retry = group.release(worker, id)? < self.options.max_attempts;
        let delay = match vote {
            Err(NackReason::Released(_)) if self.tracker.waits_for_workers(id) => {
                group.excuse(id, self.options.redelivery_delay)
            }
            _ if !can_retry => None,
            Err(NackReason::Failed(_) | NackReason::Released(_)) => {
                Some(self.options.redelivery_delay)
            }
            Err(NackReason::Left) => Some(Duration::ZERO),
            _ => None,
        };
        if let Some(delay) = delay {
            // `close` moves the clock to its end, so a closed topic has no delay.
            let deadline = self.now.saturating_add(delay);
            group.retry(id, (deadline > self.now).then_some(deadline));
            return Some(true);
        }
        let message = group.finish(id)?;
        if let Err(reason) = vote.clone() {
            let group = group.name.clone();
            self.dead_letters_evicted += u64::from(!self.dead_letters.has_room(0));
            let letter = DeadLetter {
                message,
                group,
                reason,
            };
            self.dead_letters.push(letter, 0);
        }
        Some(self.tracker.vote(id, Consumer::Group(index), vote))
    }
}

impl<T> fmt::Debug for Topic<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Topic")
            .field("name", &self.name)
            .field("closed", &self.closed)
            .finish_non_exhaustive()
    }
}
