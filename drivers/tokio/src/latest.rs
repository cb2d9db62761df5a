//! The current value of each topic. [`tidings::latest`] has the rules, and this file waits.

use futures_core::Stream;
use tidings::latest::{Change, Obstacle, Status};
use tidings::{Accepted, Delivery, Sources};
use tidings_common::node::{Viewing, clearing};

use crate::unfold::unfold;
use crate::{Node, NodeError};

/// # Current state
impl Node {
    /// Loads the newest fact of each topic that matches `filter`, and keeps those values up to
    /// date. The realm must be kept.
    ///
    /// # Errors
    /// The filter or the sources cannot be used. The stations or the distributor refuse the node,
    /// or stay absent for as long as the node resends, by default five minutes.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_tokio::*;
    /// # async fn f(node: Node) -> Result<(), NodeError> {
    /// use tidings::latest::Change;
    ///
    /// let settings = node.latest("demo/acme/settings/**", Sources::Invited).await?;
    /// println!("{:?}", settings.get("demo/acme/settings/pump"));
    /// while let Some(change) = settings.changed().await {
    ///     if let Change::Set(fact) = change {
    ///         println!("{}: {:?}", fact.topic(), fact.decode::<u32>());
    ///     }
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn latest(&self, filter: &str, sources: Sources) -> Result<Latest, NodeError> {
        let latest = self.latest_without_waiting(filter, sources)?;
        self.until(latest.view.loaded()).await?;
        Ok(latest)
    }

    /// Like [`latest`](Self::latest), but returns at once, so that a device can start offline.
    ///
    /// The view is empty until it has loaded its values, and its [`status`](Latest::status) says
    /// why.
    ///
    /// # Errors
    /// The filter or the sources cannot be used.
    pub fn latest_without_waiting(
        &self,
        filter: &str,
        sources: Sources,
    ) -> Result<Latest, NodeError> {
        let view = Viewing::open(self, filter, sources)?;
        Ok(Latest { view })
    }

    /// Removes the value of a topic from every [`Latest`] that accepts this node.
    ///
    /// It sends `null` with a time to live of an hour, which other readers get as a fact. With an
    /// outbox, the `null` has no time to live, because it may wait there for days.
    ///
    /// # Errors
    /// As for [`send`](Self::send).
    pub async fn clear(&self, topic: &str) -> Result<Accepted, NodeError> {
        self.send_request(clearing(self, topic)?).await
    }
}

/// The current values of a filter, from [`Node::latest`]. Dropping it unsubscribes.
///
/// The node updates them in the background, whether or not the program takes the changes. They stay
/// during an outage, which the [`status`](Self::status) shows.
#[derive(Debug)]
pub struct Latest {
    view: Viewing<Node>,
}

impl Latest {
    /// The newest fact of a topic, unless it is `null`, has expired or cannot be decrypted.
    pub fn get(&self, topic: &str) -> Option<Delivery> {
        self.view.get(topic)
    }

    /// A snapshot of all values, in the order of their topics.
    pub fn values(&self) -> Vec<Delivery> {
        self.view.values()
    }

    /// The topics whose newest fact is refused, which keep the value that they had. See
    /// [`View::refused`](tidings::latest::View::refused).
    pub fn refused(&self) -> Vec<String> {
        self.view.refused()
    }

    /// Whether the values are up to date.
    pub fn status(&self) -> Status {
        self.view.status()
    }

    /// Why the status is `Refused`, or why loading is delayed.
    pub fn obstacle(&self) -> Option<Obstacle> {
        self.view.obstacle()
    }

    /// Waits for the next change, beginning with the first values. Each change goes to one caller.
    /// Returns `None` when the node has closed. Cancel safe.
    pub async fn changed(&self) -> Option<Change> {
        self.view.node().in_turn(|| self.view.poll_change()).await
    }

    /// Turns the view into a stream of the results of [`changed`](Self::changed).
    pub fn into_stream(self) -> impl Stream<Item = Change> + Send + Unpin {
        unfold(self, |view: Self| async {
            Some((view.changed().await?, view))
        })
    }
}
