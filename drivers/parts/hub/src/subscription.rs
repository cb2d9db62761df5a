//! `Subscription`, through which a worker or a broadcast subscriber receives a topic's messages and
//! acknowledges them.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_core::Stream;
use tidings::hub::SubscriberId;

use crate::shared::{Guard, Shared};
use crate::waiters::Ticket;
use crate::{Acker, Error, Event, Message, Payload, RecvError, blocking};

/// A stream of a topic's events. Dropping it unsubscribes, and a worker's unacknowledged messages
/// go back to its group.
#[derive(Debug)]
pub struct Subscription<T: Payload> {
    shared: Arc<Shared<T>>,
    id: SubscriberId,
    ticket: Ticket,
}

impl<T: Payload> Subscription<T> {
    pub(crate) fn new(shared: Arc<Shared<T>>, id: SubscriberId) -> Self {
        Self {
            shared,
            id,
            ticket: Ticket::default(),
        }
    }

    /// Waits for the next event. Returns `None` when the subscription has ended.
    ///
    /// # Cancel safety
    /// An event leaves the topic only in the poll that returns it, so cancellation loses nothing.
    pub async fn recv(&mut self) -> Option<Event<T>> {
        poll_fn(|cx| self.poll_recv(cx.waker())).await
    }

    /// Takes the next event without waiting.
    ///
    /// # Errors
    /// No event is ready, or the subscription has ended.
    #[inline(always)]
    pub fn try_recv(&mut self) -> Result<Event<T>, RecvError> {
        self.take(None)
    }

    /// Appends up to `limit` ready events to `events` and returns their number. It locks the topic
    /// once, so no other worker takes a message in between.
    pub fn try_recv_many(&mut self, events: &mut Vec<Event<T>>, limit: usize) -> usize {
        let before = events.len();
        self.shared.with(|state| {
            for _ in 0..limit {
                if let Some(lent) = state.topic.recv_ref(self.id) {
                    events.push(Event::Message(lent.with_payload(lent.payload.clone())));
                } else if let Ok(event) = state.topic.recv(self.id) {
                    events.push(event);
                } else {
                    break;
                }
            }
        });
        events.len() - before
    }

    /// Takes up to `limit` ready events, lends each to `read`, and returns their number. A
    /// broadcast payload is normally not cloned.
    ///
    /// `read` runs under the topic's lock. It must be quick, and must not panic or use the topic.
    pub fn try_recv_with(&mut self, limit: usize, mut read: impl FnMut(Event<&T>)) -> usize {
        self.shared.with(|state| {
            for count in 0..limit {
                if let Some(lent) = state.topic.recv_ref(self.id) {
                    read(Event::Message(lent));
                } else if let Ok(event) = state.topic.recv(self.id) {
                    read(event.as_ref());
                } else {
                    return count;
                }
            }
            limit
        })
    }

    /// Blocks until the next event.
    ///
    /// # Errors
    /// [`RecvError::Empty`] after the timeout, or [`RecvError::Closed`].
    #[inline(always)]
    pub fn blocking_recv(&mut self, timeout: Duration) -> Result<Event<T>, RecvError> {
        if let Ok(event) = self.try_recv() {
            return Ok(event);
        }
        let event = blocking::wait(timeout, |waker| self.poll_recv(waker));
        event.ok_or(RecvError::Empty)?.ok_or(RecvError::Closed)
    }

    /// Acknowledges a tracked message that this subscription received.
    ///
    /// # Errors
    /// [`Error::NotTracked`] if a worker does not hold the message, or if no receipt waits for this
    /// broadcast subscriber. The latter is normal once other consumers have decided the outcome.
    pub fn ack(&self, id: u64) -> Result<(), Error> {
        self.shared.with(|state| state.topic.ack(self.id, id))
    }

    /// Reports a temporary failure. A group retries the message until it reaches `max_attempts`.
    ///
    /// # Errors
    /// The error of [`ack`](Self::ack).
    pub fn nack(&self, id: u64, reason: &str) -> Result<(), Error> {
        self.shared
            .give_back(|topic| topic.nack(self.shared.now(), self.id, id, reason))
    }

    /// Like [`nack`](Self::nack), for a failure that the message did not cause, such as an outage.
    /// It uses no attempt under [`wait_for_workers`](crate::Tracking::wait_for_workers).
    ///
    /// # Errors
    /// The error of [`ack`](Self::ack).
    pub fn release(&self, id: u64, reason: &str) -> Result<(), Error> {
        self.shared
            .give_back(|topic| topic.release(self.shared.now(), self.id, id, reason))
    }

    /// Reports a permanent failure. A group makes the message a dead letter immediately.
    ///
    /// # Errors
    /// The error of [`ack`](Self::ack).
    pub fn reject(&self, id: u64, reason: &str) -> Result<(), Error> {
        self.shared
            .with(|state| state.topic.reject(self.id, id, reason))
    }

    /// Returns a handle with which another task or thread answers a message of this subscription.
    pub fn acker(&self, message: &Message<T>) -> Acker<T> {
        Acker::new(self.shared.clone(), self.id, message)
    }

    #[inline(always)]
    fn poll_recv(&mut self, waker: &Waker) -> Poll<Option<Event<T>>> {
        match self.take(Some(waker)) {
            Err(RecvError::Empty) => Poll::Pending,
            result => Poll::Ready(result.ok()),
        }
    }

    /// Takes the next event, or registers the waker.
    ///
    /// The two common cases are inlined, so that the message stays in registers. Returning it
    /// through memory causes store-forwarding stalls, which cost more than the lock.
    #[inline(always)]
    fn take(&mut self, waker: Option<&Waker>) -> Result<Event<T>, RecvError> {
        let mut state = self.shared.lock();
        if let Some(lent) = state.topic.recv_ref(self.id) {
            let message = lent.with_payload(lent.payload.clone());
            // Reading a broadcast message affects no other task, so nobody needs waking.
            drop(state);
            return Ok(Event::Message(message));
        }
        if let Some(message) = state.topic.recv_untracked(self.id) {
            Shared::unlock(state);
            return Ok(Event::Message(message));
        }
        // A tail call would write to the return value, and so force it into memory in all cases.
        let event = Self::take_slow(state, self.id, &mut self.ticket, waker)?;
        Ok(event)
    }

    #[cold]
    #[inline(never)]
    fn take_slow(
        mut state: Guard<'_, T>,
        id: SubscriberId,
        ticket: &mut Ticket,
        waker: Option<&Waker>,
    ) -> Result<Event<T>, RecvError> {
        let result = state.topic.recv(id);
        let _old_waker = match (&result, waker) {
            (Err(RecvError::Empty), Some(waker)) => state.readers.register(ticket, waker),
            _ => None,
        };
        Shared::unlock(state);
        result
    }
}

impl<T: Payload> Stream for Subscription<T> {
    type Item = Event<T>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Event<T>>> {
        self.poll_recv(cx.waker())
    }
}

impl<T: Payload> Drop for Subscription<T> {
    fn drop(&mut self) {
        self.shared.with(|state| {
            state.topic.unsubscribe(self.id);
            state.wake_readers();
        });
    }
}
