//! `SubscriptionStatus`, the snapshot with which an application monitors one subscription: its
//! backlog, its counts of delivered and lost publications, and any outage or refusal.

use crate::base::time::WallMs;
use crate::code::SubscribeRefusal;

/// A snapshot of one subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SubscriptionStatus {
    /// The number of stations that have accepted the subscription and still serve it.
    pub carriers: usize,
    /// The number of items that the reader has not taken yet.
    pub queued: usize,
    /// The number of facts put into the stream so far.
    pub delivered: u64,
    /// How many of the delivered facts were marked late.
    pub late: u64,
    /// The number of publications in all `Skipped` notices so far. Some may have arrived late.
    pub skipped: u64,
    /// The number of publications in all `Dropped` notices so far.
    pub dropped: u64,
    /// The number of publications in all `Conflict` notices so far.
    pub conflicts: u64,
    /// The number of facts discarded because a newer one was delivered (`latest_only`).
    pub superseded: u64,
    /// The number of publications whose publisher the subscription's sources refused. See
    /// [`SourceStatus::refused`](crate::SourceStatus::refused) for how copies are counted.
    pub source_refused: u64,
    /// The number of facts that are waiting for a missing earlier one.
    pub held: usize,
    /// The most recent refusal, unless a station has accepted since. Refused requests are retried.
    pub refused: Option<SubscribeRefusal>,
    /// The value of the station's limit, if one caused that refusal.
    pub refused_at_limit: Option<u64>,
    /// The start of the current interruption, if there is one.
    pub interrupted_since: Option<WallMs>,
    /// Whether a station is replaying missed publications.
    pub replaying: bool,
    /// The number of publications in the history that were not delivered because their explicit
    /// time to live had passed.
    pub expired: u64,
    /// The number of facts that wait for a lookup, for a key, or for room in the queue.
    pub waiting: usize,
    /// The number of stations whose part of a kept realm is
    /// [outstanding](crate::Notice::Outstanding).
    pub outstanding: usize,
}
