//! The values that an in-process topic returns: ids, messages, outcomes and status snapshots.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use super::Entry;
use crate::Notice;
use crate::collections::arena::arena_handle;

/// Identifies a worker or a broadcast subscriber within its topic. It is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubscriberId {
    index: u32,
    generation: u32,
}
arena_handle!(SubscriberId);

/// Identifies a tracked publisher within its topic. It is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PublisherId {
    index: u32,
    generation: u32,
}
arena_handle!(PublisherId);

/// One item of a subscriber's stream.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event<T> {
    /// A published message.
    Message(Message<T>),
    /// The topic overwrote messages before this broadcast subscriber read them.
    Lagged {
        /// The id of the first missed message.
        first: u64,
        /// The exact number of missed messages.
        missed: u64,
    },
    /// A notice from the topic's source. Every subscriber gets it, and it needs no ack.
    Notice(Arc<Notice>),
}

impl<T> Event<T> {
    /// Borrows the payload.
    pub fn as_ref(&self) -> Event<&T> {
        match self {
            Self::Message(message) => Event::Message(message.with_payload(&message.payload)),
            &Self::Lagged { first, missed } => Event::Lagged { first, missed },
            Self::Notice(notice) => Event::Notice(notice.clone()),
        }
    }
}

/// A delivered message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Message<T> {
    /// The message's number in its topic. Ids start at 1 and have no gaps.
    pub id: u64,
    /// The published value.
    pub payload: T,
    /// Whether the subscriber must ack or nack the message.
    pub tracked: bool,
    /// The number of deliveries to this group so far. A value above 1 marks a redelivery.
    pub attempt: u32,
}

impl<T> Message<T> {
    /// Replaces the payload and keeps the other fields.
    #[inline]
    pub fn with_payload<U>(&self, payload: U) -> Message<U> {
        Message {
            id: self.id,
            payload,
            tracked: self.tracked,
            attempt: self.attempt,
        }
    }

    pub(super) fn first_attempt(id: u64, Entry { payload, tracked }: Entry<T>) -> Self {
        Self {
            id,
            payload,
            tracked,
            attempt: 1,
        }
    }
}

/// The final result of a tracked publish.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// Enough consumers acknowledged the message.
    Ack,
    /// The message failed. Some consumers may still process it.
    Nack(NackReason),
    /// The publisher's timeout expired. The message is still delivered.
    TimedOut,
    /// The topic was closed. Subscribers can still read the message.
    Closed,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ack => "acknowledged",
            Self::Nack(NackReason::NoSubscribers) => "the topic has too few subscribers",
            Self::Nack(NackReason::Left) => "a subscriber left without answering",
            Self::Nack(NackReason::Lagged) => "a subscriber lagged",
            Self::Nack(NackReason::Failed(reason)) => return write!(f, "failed: {reason:?}"),
            Self::Nack(NackReason::Rejected(reason)) => return write!(f, "rejected: {reason:?}"),
            Self::Nack(NackReason::Released(reason)) => return write!(f, "released: {reason:?}"),
            Self::TimedOut => "the receipt timed out",
            Self::Closed => "the topic was closed",
        })
    }
}

/// The reason a message failed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NackReason {
    /// The topic had fewer consumers than its ack mode needs.
    NoSubscribers,
    /// A subscriber left without answering.
    Left,
    /// A broadcast subscriber fell behind.
    Lagged,
    /// A subscriber called `nack`. Another attempt may succeed.
    Failed(String),
    /// A subscriber called `reject`. Another attempt would fail too.
    Rejected(String),
    /// A subscriber called `release`. The message did not cause the failure.
    Released(String),
}

/// A message that a group has given up on.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeadLetter<T> {
    /// The last delivery.
    pub message: Message<T>,
    /// The group's name.
    pub group: String,
    /// The reason the last attempt failed.
    pub reason: NackReason,
}

/// A snapshot of a topic. Totals count from its creation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicStatus {
    /// Whether the topic is closed.
    pub closed: bool,
    /// The total of accepted messages.
    pub published: u64,
    /// The groups, in order of creation.
    pub groups: Vec<GroupStatus>,
    /// The number of broadcast subscribers.
    pub subscribers: usize,
    /// How many messages the slowest broadcast subscriber is behind, including overwritten ones.
    pub lag: u64,
    /// The number of open receipts.
    pub in_flight: usize,
    /// The total of acks and nacks that no receipt was waiting for.
    pub late_answers: u64,
    /// The total of dead letters.
    pub dead_letters: u64,
    /// The total of dead letters that were evicted before the application took them.
    pub dead_letters_evicted: u64,
}

/// A snapshot of a balanced group.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupStatus {
    /// The group's name.
    pub name: String,
    /// The number of workers.
    pub workers: usize,
    /// The number of messages that wait for their first delivery.
    pub depth: usize,
    /// The number of messages that wait for an answer or a redelivery.
    pub unacked: usize,
    /// The total of redeliveries.
    pub redelivered: u64,
}
