//! The events that an embedded node returns when it is polled: tasks for its driver, such as
//! dialling, and for the application the received publications (*facts*), notices of possible
//! losses, and the outcomes of its own publications.

use core::convert::Infallible;
use core::fmt;

use crate::code::{
    CloseReason, DropReason, NoticeCode, ObjectFault, OutcomeCode, PublishRefusal,
    SubscribeRefusal, UnopenedReason,
};
use crate::inbound::continuity::ContinuityEvent;
use crate::inbound::drop_report::Dropped;
use crate::inbound::lane::LaneItem;
use crate::keyring::KeySelector;
use crate::{LinkError, NodeId, WallMs};

/// Identifies a subscription of one [`Node`](super::Node).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubscriptionId(pub(super) u32);

/// Identifies a publication until its [`Event::Settled`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket(pub(super) u64);

/// Something that the driver must do or the application should know.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Event<'a> {
    /// In the handshake, the station's wall clock was more than a minute from this node's. Beyond
    /// five minutes, publications are refused or dropped.
    ///
    /// Check the device's clock. If it has none, call
    /// [`Node::adopt_station_time`](super::Node::adopt_station_time).
    ClocksDisagree {
        /// How far this node is ahead, in milliseconds. It is negative if the node is behind.
        ahead_ms: i64,
    },
    /// Write the remaining output for up to a second and close the transport. Then call
    /// [`Node::handle_disconnected`](super::Node::handle_disconnected).
    Close {
        /// Why the link ends.
        reason: CloseReason,
        /// The exact cause, if this node detected an error.
        error: Option<LinkError>,
    },
    /// Open the transport. Then call [`Node::handle_connected`](super::Node::handle_connected), or
    /// [`Node::handle_disconnected`](super::Node::handle_disconnected) if that failed.
    Dial,
    /// The node discarded a forged, repeated or unwanted publication.
    Discarded(ObjectFault),
    /// A verified, wanted, readable publication.
    Fact(SubscriptionId, Fact<'a>),
    /// Fetch these keys of the joined group and call
    /// [`Node::handle_keys`](super::Node::handle_keys). The request fails after 15 s.
    KeysWanted(KeySelector),
    /// A report about delivery.
    Notice(SubscriptionId, Notice<'a>),
    /// The outcome of a publication. It is `Unknown` if the link ended before the answer.
    Settled {
        /// The result of [`Node::publish`](super::Node::publish).
        ticket: Ticket,
        /// The outcome.
        outcome: OutcomeCode,
        /// The station's reason, if it refused the publication.
        refusal: Option<PublishRefusal>,
    },
}

/// A delivered publication. It borrows the node's buffers until the next call.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Fact<'a> {
    /// The verified publisher.
    pub publisher: NodeId,
    /// The topic.
    pub topic: &'a str,
    /// The start of the publisher's sequence.
    pub epoch: u64,
    /// The sequence number.
    pub seq: u64,
    /// The time of signing, by the publisher's clock.
    pub published_at: WallMs,
    /// Whether a later publication of this publisher was already delivered.
    pub late: bool,
    /// Whether the payload arrived encrypted.
    pub sealed: bool,
    /// Whether the publication has expired, and comes from the [history](super::Config::history)
    /// of a kept realm.
    pub historic: bool,
    /// One CBOR value. [`Reader`](crate::wire::cbor::Reader) decodes it.
    pub payload: &'a [u8],
}

/// Hides the payload.
impl fmt::Debug for Fact<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Fact")
            .field("publisher", &self.publisher)
            .field("topic", &self.topic)
            .field("seq", &self.seq)
            .finish_non_exhaustive()
    }
}

/// Tells a subscriber what may be missing and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice<'a> {
    /// The subscription was interrupted, has resumed or has a gap. A publication that exceeds the
    /// frame size causes a gap.
    Continuity(ContinuityEvent),
    /// The node dropped publications. `LanesFull` means that the storage has too few lanes.
    /// `BytesFull` means that a topic exceeds [`MAX_TOPIC`](super::MAX_TOPIC).
    Dropped(Dropped<DropReason>),
    /// The station refused or withdrew the subscription. The node keeps requesting it.
    Refused(SubscribeRefusal),
    /// A publisher's sequence has a gap, a conflict or a new epoch.
    Sequence {
        /// The publisher.
        publisher: NodeId,
        /// The topic.
        topic: &'a str,
        /// What happened. It is never a fact.
        item: LaneItem<Infallible>,
    },
    /// A sealed publication could not be decrypted.
    Unopened {
        /// The publisher.
        publisher: NodeId,
        /// The topic.
        topic: &'a str,
        /// The start of the publisher's sequence.
        epoch: u64,
        /// The sequence number.
        seq: u64,
        /// The reason decryption failed.
        reason: UnopenedReason,
    },
}

impl Notice<'_> {
    /// Returns the code from WIRE.md table 10.8.
    pub const fn code(&self) -> NoticeCode {
        match *self {
            Self::Continuity(ContinuityEvent::Gap { .. }) => NoticeCode::Gap,
            Self::Continuity(ContinuityEvent::Interrupted { .. }) => NoticeCode::Interrupted,
            Self::Continuity(ContinuityEvent::Resumed { .. }) => NoticeCode::Resumed,
            Self::Dropped(_) => NoticeCode::Dropped,
            Self::Refused(_) => NoticeCode::SubscriptionRefused,
            Self::Sequence { item, .. } => match item {
                LaneItem::Conflict { .. } => NoticeCode::Conflict,
                LaneItem::Restarted { .. } => NoticeCode::Restarted,
                LaneItem::Resynced { .. } => NoticeCode::Resynced,
                LaneItem::Skipped { .. } => NoticeCode::Skipped,
                LaneItem::TwoCounters { .. } => NoticeCode::TwoCounters,
            },
            Self::Unopened { .. } => NoticeCode::Unopened,
        }
    }
}
