//! What an outbox writes to its node's journal. One on disk has only the events of its sender.

use super::items::Fact;
use crate::{SequenceId, WallMs};

/// One event at an outbox. A `u128` is the key of a record.
#[derive(Debug)]
#[non_exhaustive]
pub enum OutboxEvent {
    /// A station has accepted the fact, and the outbox asks to remove it.
    Accepted(u128),
    /// The application has heard that the fact is lost, or has discarded it.
    GivenUp(u128),
    /// The outbox asks to store a fact. Its date is that of its submission.
    Numbered(u128, Fact),
    /// The driver has opened the outbox.
    Opened {
        /// Whether it has passed any slot with a value.
        has_slots: bool,
    },
    /// The sender of any outbox has learnt that a station accepted this number.
    SenderAccepted(SequenceId, u64),
    /// The sender of any outbox has signed a fact.
    SenderSigned(Fact),
    /// The outbox asks to store a signature of a fact, after which it may send that.
    Signed(u128, Fact),
    /// The outbox has nothing to do for now.
    Idle {
        /// Whether it says that no fact is left.
        is_empty: bool,
    },
    /// The application has heard that the fact survives a power cut.
    Stored(u128),
    /// The stations have not routed the fact's signature with this date, so the outbox may replace
    /// it. This variant is outside the compatibility promise.
    Withdrawn(u128, WallMs),
}
