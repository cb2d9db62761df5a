//! The requests with which a [`Sender`](super::Sender) reads and changes the *outbox*, the store in
//! which a publisher's messages wait on disk until a station (server) accepts them.
//!
//! The store has one queue of messages, or *rows*, for each topic. The sender does no I/O, so the
//! driver carries out each `Request`, and passes the `Answer` back before it gets the next.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;

use super::cause::{Cause, Unsendable};
use super::signatures::Signature;
use crate::{RealmId, WallMs};

pub type QueueId = u32;

/// The waiting facts of one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Queue {
    pub id: QueueId,
    pub realm: RealmId,
    pub topic: String,
    /// The indices of its rows, oldest first. They only grow, even if another topic takes the id.
    pub rows: Range<u64>,
    /// From the last [`Held`].
    pub silent_until: WallMs,
    /// From the last [`Held`]. A store that only one sender uses need not keep it.
    pub cuts: u8,
}

/// A stored fact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub epoch: u64,
    pub seq: u64,
    pub stored_at: WallMs,
    pub ttl_ms: Option<u32>,
    /// As [`Fact::group_len`](super::Fact::group_len).
    pub group_len: u16,
    pub payload: Bytes,
    /// Each form in which a station may have got it.
    pub signatures: Vec<Signature>,
    /// The date of the newest signature of the last row in its queue that has one. The sender needs
    /// it only for a row with `signatures`.
    pub queue_signed_at: WallMs,
}

#[derive(Debug)]
#[expect(clippy::exhaustive_enums, reason = "a store must handle every case")]
pub enum Request {
    /// Take the lock that only one sender can hold. Then find the first queue from this id on that
    /// has rows. The answer is `Found` or `Locked`.
    Find(QueueId),
    /// The answer is `Loaded`.
    Load(Load),
    /// The answer is `Done`.
    Commit(Commit),
    /// Take the lock. Then store the tallies that [`Book::cut`](crate::tally::Book::cut) returns,
    /// as rows of their topic. The answer is `Tallied` or `Locked`.
    Tally,
    /// Release the lock. The answer is `Done`.
    Unlock,
}

/// Asks for consecutive rows. The store stops after the row whose payload reaches `bytes` in total.
/// It returns none if the first has been removed.
#[derive(Clone, Debug)]
pub struct Load {
    pub queue: QueueId,
    pub rows: Range<u64>,
    pub bytes: usize,
}

#[derive(Debug)]
#[expect(clippy::exhaustive_enums, reason = "a store makes every case")]
pub enum Answer {
    Found(Option<Queue>),
    /// Another sender holds the lock.
    Locked,
    /// `None` stands for a damaged row.
    Loaded(Vec<Option<Row>>),
    /// The queues of tallies that have rows.
    Tallied(Vec<Queue>),
    Done,
    /// The disk has failed. A commit may or may not have been applied.
    Failed,
}

/// Changes that the store applies together, in the order of these fields.
#[derive(Debug, Default)]
pub struct Commit {
    /// Replaces the signatures of these rows.
    pub signatures: BTreeMap<(QueueId, u64), Vec<Signature>>,
    pub set_aside: Vec<SetAside>,
    /// Removes the rows before these indices, and the last [`Held`] of their queues.
    pub removed: BTreeMap<QueueId, u64>,
    pub held: Vec<Held>,
    /// Whether the answer must wait until all rows and signatures would survive a power cut.
    pub must_sync: bool,
}

impl Commit {
    pub(super) fn is_empty(&self) -> bool {
        // A row that is set aside is also removed.
        self.signatures.is_empty()
            && self.removed.is_empty()
            && self.held.is_empty()
            && !self.must_sync
    }
}

/// A row that can never be sent. The store keeps it outside its queue, and the driver reports it.
#[derive(Clone, Debug)]
pub struct SetAside {
    pub queue: QueueId,
    pub index: u64,
    pub topic: String,
    pub reason: Unsendable,
}

/// Why the rows of a queue stay. The store keeps it, and the driver reports it.
#[derive(Clone, Debug)]
pub struct Held {
    pub queue: QueueId,
    pub topic: String,
    pub cause: Cause,
    /// No sender may try the queue before this time.
    pub silent_until: WallMs,
    /// How many links were lost while the oldest row was in transit. See [`Cause::Cut`].
    pub cuts: u8,
}
