//! `Acker`, a handle that acknowledges or rejects one message. A worker can pass it to another task
//! or thread without its subscription.

use std::sync::Arc;

use tidings::hub::SubscriberId;

use crate::shared::Shared;
use crate::{Error, Message, Payload};

/// Answers one message from any task or thread.
/// [`Subscription::acker`](crate::Subscription::acker) creates it.
///
/// Dropping it without an answer nacks the message, so a task that panics uses up one attempt. The
/// subscription still holds the message, and must live until the answer.
///
/// ```
/// # use tidings_hub::{Event, Hub, Mode, TopicOptions, Tracking};
/// # let jobs = Hub::new().create("jobs", TopicOptions::new(Mode::Balanced))?;
/// let mut worker = jobs.join("workers")?;
/// jobs.tracked(Tracking::default()).try_publish("resize")?;
/// if let Event::Message(job) = worker.try_recv()? {
///     let acker = worker.acker(&job);
///     std::thread::spawn(move || acker.ack()).join().unwrap()?;
/// }
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
#[must_use = "dropping it nacks the message"]
pub struct Acker<T: Payload> {
    shared: Arc<Shared<T>>,
    subscriber: SubscriberId,
    id: u64,
    needs_answer: bool,
}

impl<T: Payload> Acker<T> {
    pub(crate) fn new(
        shared: Arc<Shared<T>>,
        subscriber: SubscriberId,
        message: &Message<T>,
    ) -> Self {
        Self {
            shared,
            subscriber,
            id: message.id,
            needs_answer: message.tracked,
        }
    }

    /// Acknowledges the message.
    ///
    /// # Errors
    /// The error of [`Subscription::ack`](crate::Subscription::ack).
    pub fn ack(mut self) -> Result<(), Error> {
        self.needs_answer = false;
        self.shared
            .with(|state| state.topic.ack(self.subscriber, self.id))
    }

    /// Reports a temporary failure, like [`Subscription::nack`](crate::Subscription::nack).
    ///
    /// # Errors
    /// The error of [`ack`](Self::ack).
    pub fn nack(mut self, reason: &str) -> Result<(), Error> {
        self.fail(reason)
    }

    /// Reports an outage, like [`Subscription::release`](crate::Subscription::release).
    ///
    /// # Errors
    /// The error of [`ack`](Self::ack).
    pub fn release(mut self, reason: &str) -> Result<(), Error> {
        self.needs_answer = false;
        let now = self.shared.now();
        self.shared
            .give_back(|topic| topic.release(now, self.subscriber, self.id, reason))
    }

    /// Reports a permanent failure, like [`Subscription::reject`](crate::Subscription::reject).
    ///
    /// # Errors
    /// The error of [`ack`](Self::ack).
    pub fn reject(mut self, reason: &str) -> Result<(), Error> {
        self.needs_answer = false;
        self.shared
            .with(|state| state.topic.reject(self.subscriber, self.id, reason))
    }

    fn fail(&mut self, reason: &str) -> Result<(), Error> {
        self.needs_answer = false;
        let now = self.shared.now();
        self.shared
            .give_back(|topic| topic.nack(now, self.subscriber, self.id, reason))
    }
}

impl<T: Payload> Drop for Acker<T> {
    fn drop(&mut self) {
        if self.needs_answer {
            // If the subscription has ended, its group has taken the message back already.
            self.fail("the task ended without answering").ok();
        }
    }
}
