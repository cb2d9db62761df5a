//! `Binding`, a topic together with one component's settings. A configuration hands these out, so
//! the component need not know the topic's name or policies.

use std::collections::BTreeMap;

use crate::{Error, Payload, Receipt, Refused, Subscription, Topic, TrackedPublisher, Tracking};

/// Bindings by alias. Removing a binding does not close its topic.
pub type TopicSet<T> = BTreeMap<String, Binding<T>>;

/// What a [`Binding`] does when its topic cannot accept a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(
    feature = "config",
    derive(serde::Deserialize),
    serde(rename_all = "snake_case")
)]
#[non_exhaustive]
pub enum OnFull {
    /// The publisher waits.
    #[default]
    Block,
    /// The new message is refused and returned.
    DropNewest,
}

/// A topic with one component's settings.
#[derive(Clone, Debug)]
pub struct Binding<T: Payload> {
    topic: Topic<T>,
    on_full: OnFull,
    tracked: Option<(Tracking, TrackedPublisher<T>)>,
    group: Option<String>,
}

impl<T: Payload> Binding<T> {
    /// Creates a binding that waits for room, tracks nothing and subscribes by broadcast.
    pub fn new(topic: Topic<T>) -> Self {
        Self {
            topic,
            on_full: OnFull::Block,
            tracked: None,
            group: None,
        }
    }

    /// Sets the policy for a full topic.
    #[must_use]
    pub fn with_on_full(mut self, on_full: OnFull) -> Self {
        self.on_full = on_full;
        self
    }

    /// Turns tracking on with a new `max_in_flight` budget, or turns it off.
    #[must_use]
    pub fn with_tracking(mut self, tracking: Option<Tracking>) -> Self {
        self.tracked = tracking.map(|tracking| (tracking, self.topic.tracked(tracking)));
        self
    }

    /// Makes [`subscribe`](Self::subscribe) join a group.
    #[must_use]
    pub fn with_group(mut self, group: &str) -> Self {
        self.group = Some(group.into());
        self
    }

    /// The bound topic.
    pub fn topic(&self) -> &Topic<T> {
        &self.topic
    }

    /// The tracking settings, if the binding tracks its messages.
    pub fn tracking(&self) -> Option<Tracking> {
        Some(self.tracked.as_ref()?.0)
    }

    /// Joins the binding's group, or subscribes by broadcast if it has none.
    ///
    /// # Errors
    /// The errors of [`Topic::join`] or [`Topic::subscribe`].
    pub fn subscribe(&self) -> Result<Subscription<T>, Error> {
        match &self.group {
            Some(group) => self.topic.join(group),
            None => self.topic.subscribe(),
        }
    }

    /// Publishes, and returns a receipt if the binding tracks its messages. A cancelled call
    /// publishes nothing.
    ///
    /// # Errors
    /// The topic is closed, or the call would have to wait under [`OnFull::DropNewest`].
    pub async fn publish(&self, payload: T) -> Result<Option<Receipt<T>>, Refused<T>> {
        match (&self.tracked, self.on_full) {
            (Some((_, tracked)), OnFull::Block) => tracked.publish(payload).await.map(Some),
            (Some((_, tracked)), OnFull::DropNewest) => tracked.try_publish(payload).map(Some),
            (None, OnFull::Block) => self.topic.publish(payload).await.map(|_| None),
            (None, OnFull::DropNewest) => self.topic.try_publish(payload).map(|_| None),
        }
    }
}
