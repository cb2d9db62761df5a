//! `Topic`, the cloneable handle through which tasks and threads publish and subscribe to one
//! in-process topic.

use std::sync::Arc;
use std::time::Duration;

use tidings::hub::{self, Holder, PublisherId};
use tidings::{Notice, WallMs};

use crate::admission::{self, Sender};
use crate::shared::{Shared, State};
use crate::{
    DeadLetter, Error, Payload, Refused, Subscription, TopicOptions, TopicStatus, TrackedPublisher,
    Tracking,
};

/// A shared handle of a topic. Dropping the last one does not close the topic.
#[derive(Clone, Debug)]
pub struct Topic<T>(Arc<Shared<T>>);

impl<T: Payload> Topic<T> {
    /// Adds a broadcast subscriber, which gets every later message.
    ///
    /// # Errors
    /// [`Error::BroadcastNotSupported`] on a balanced topic.
    pub fn subscribe(&self) -> Result<Subscription<T>, Error> {
        let id = self.0.with(|state| state.topic.subscribe())?;
        Ok(Subscription::new(self.0.clone(), id))
    }

    /// Adds a worker to a group. The first worker creates the group, which outlives its workers.
    ///
    /// # Errors
    /// The topic is closed or cannot have this group, or the name is blank.
    pub fn join(&self, group: &str) -> Result<Subscription<T>, Error> {
        let id = self.0.with(|state| state.topic.join(group))?;
        Ok(Subscription::new(self.0.clone(), id))
    }

    /// Waits for room in every group, publishes an untracked message and returns its id. Waiting
    /// publishers get places in call order. The future does not yield if there is room.
    ///
    /// # Cancel safety
    /// Dropping the future drops the payload. Nothing is published, and no id is used.
    ///
    /// # Errors
    /// [`Error::Closed`].
    pub async fn publish(&self, payload: T) -> Result<u64, Refused<T>> {
        admission::publish(self, payload).await
    }

    /// Publishes without waiting. It never takes the place of a waiting publisher.
    ///
    /// # Errors
    /// [`Error::Closed`] or [`Error::Full`].
    #[inline]
    pub fn try_publish(&self, payload: T) -> Result<u64, Refused<T>> {
        admission::try_publish(self, payload)
    }

    /// Like [`publish`](Self::publish), but blocks the thread.
    ///
    /// # Errors
    /// [`Error::Closed`], or [`Error::Full`] after the timeout.
    pub fn blocking_publish(&self, payload: T, timeout: Duration) -> Result<u64, Refused<T>> {
        admission::blocking_publish(self, payload, timeout)
    }

    /// Opens a publisher whose messages need acknowledgement.
    pub fn tracked(&self, tracking: Tracking) -> TrackedPublisher<T> {
        TrackedPublisher::new(self.0.clone(), tracking)
    }

    /// Sends a notice to every subscriber. See [`hub::Topic::notify`].
    ///
    /// # Errors
    /// [`Error::Closed`].
    pub fn notify(&self, at: WallMs, notice: Arc<Notice>) -> Result<(), Error> {
        self.0.with(|state| {
            state.wake_readers();
            state.topic.notify(at, notice)
        })
    }

    /// Takes the oldest dead letter.
    pub fn take_dead_letter(&self) -> Option<DeadLetter<T>> {
        self.0.with(|state| state.topic.poll_dead_letter())
    }

    /// The topic's settings.
    pub fn options(&self) -> TopicOptions {
        self.0.with(|state| state.topic.options().clone())
    }

    /// Returns a snapshot of the topic.
    pub fn status(&self) -> TopicStatus {
        self.0.with(|state| state.topic.status())
    }

    /// Refuses waiting and later publishes, and settles every open receipt. Subscribers can still
    /// read what is queued.
    pub fn close(&self) {
        self.0.with(State::close);
    }
}

impl<T: Payload> Sender<T> for Topic<T> {
    type Accepted = u64;

    fn shared(&self) -> &Shared<T> {
        &self.0
    }

    fn publisher(&self) -> Option<PublisherId> {
        None
    }

    #[inline(always)]
    fn store(&self, state: &mut State<T>, payload: T) -> Result<u64, Refused<T>> {
        state.topic.publish(payload)
    }
}

/// A topic as the hub holds it. The type is private, so that only unused topics can be shared.
pub(crate) struct Held<T>(pub(crate) Topic<T>);

impl<T: Payload> From<hub::Topic<T>> for Held<T> {
    fn from(topic: hub::Topic<T>) -> Self {
        Self(Topic(Arc::new(Shared::new(topic))))
    }
}

impl<T: Payload> Holder<T> for Held<T> {
    fn removed(&mut self) {
        self.0.close();
    }
}
