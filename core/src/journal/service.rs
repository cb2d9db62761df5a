//! The entries that show whom a station serves. A station writes what it grants, and a client what
//! reaches it.

use crate::code::PublishRefusal;
use crate::wire::Publication;
use crate::{Delivery, NodeId, RealmId, SequenceId};

/// One thing that a station has done for a node.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ServiceEntry {
    /// The station has admitted a publication of one of its nodes, or has refused it after the
    /// check of its access.
    Decided(Label, Result<(), PublishRefusal>),
    /// The station has accepted a subscription of this node.
    Subscribed(RealmId, NodeId),
    /// A verified publication has reached the client.
    Arrived {
        /// The publication.
        label: Label,
        /// The station that has sent it, unless its link has ended since.
        from: Option<NodeId>,
        /// For how long the client relies on a verdict about its publisher.
        cache_ttl_ms: u64,
    },
}

/// What names a publication, even for a host that cannot decrypt it.
#[derive(Clone, Debug)]
pub struct Label {
    /// The realm.
    pub realm: RealmId,
    /// The sequence. Its epoch is 0 if the publication has none.
    pub of: SequenceId,
    /// The number.
    pub seq: u64,
}

impl Label {
    pub(crate) fn of(publication: &Publication<'_>) -> Self {
        Self {
            realm: publication.realm,
            of: SequenceId {
                publisher: publication.publisher,
                topic: publication.topic.into(),
                epoch: publication.epoch.unwrap_or(0),
            },
            seq: publication.seq,
        }
    }

    pub(crate) fn of_delivery(delivery: &Delivery) -> Self {
        Self {
            realm: delivery.realm(),
            of: SequenceId {
                publisher: delivery.publisher(),
                topic: delivery.topic().into(),
                epoch: delivery.epoch().unwrap_or(0),
            },
            seq: delivery.seq(),
        }
    }
}
