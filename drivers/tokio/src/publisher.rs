//! `Publisher`, a handle that groups publications, so that the application can cancel them together
//! and subscribers can see when the set starts and completes.

use std::fmt;

use tidings::{Outcome, Publish, PublisherId, Refusal, Refused};

use crate::{Node, Pending};

/// # Publishers with their own lifetime
impl Node {
    /// Opens a publisher. With `announce`, the node publishes `pubsub.publish_started_v1` before
    /// its first publication and `pubsub.publish_completed_v1` when it ends.
    ///
    /// # Errors
    /// The node is closed or has reached `ClientLimits::open_publishers`.
    pub fn publisher(&self, announce: bool) -> Result<Publisher, Refusal> {
        let id = self
            .engine()
            .with(|state, _| state.host.client.open_publisher(announce))?;
        Ok(Publisher {
            node: self.clone(),
            id,
        })
    }
}

/// A set of publications that can be cancelled together. After a drop, outstanding publications
/// continue, and the publisher completes when the last one settles.
pub struct Publisher {
    node: Node,
    id: PublisherId,
}

impl Publisher {
    /// The publisher's id in the core.
    pub fn id(&self) -> PublisherId {
        self.id
    }

    /// As [`Node::publish`].
    ///
    /// # Errors
    /// Refused with the reason and the publication.
    pub async fn publish(&self, request: Publish) -> Result<Outcome, Refused<Publish>> {
        self.node.publish(request.by(self.id)).await
    }

    /// As [`Node::try_publish`].
    ///
    /// # Errors
    /// Refused with the reason and the publication.
    pub fn try_publish(&self, request: Publish) -> Result<Pending, Refused<Publish>> {
        self.node.try_publish(request.by(self.id))
    }

    /// Cancels all outstanding publications. They settle as `Cancelled`, but may have been routed.
    pub fn cancel(self) {
        let id = self.id;
        self.node.engine().with(|state, now| {
            // The id is valid while this handle exists.
            state.host.client.cancel_publisher(now, id).ok();
        });
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        let id = self.id;
        self.node.engine().with(|state, now| {
            // This fails harmlessly after `cancel`.
            state.host.client.end_publisher(now, id).ok();
        });
    }
}

impl fmt::Debug for Publisher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Publisher")
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}
