//! The copies of facts and notices that a journal holds. They have no payloads.

use alloc::boxed::Box;

use super::service::Label;
use crate::rules::sequences::SequenceNumber;
use crate::wire::SKEW_MS;
use crate::{Delivery, Item, NodeId, Notice, Now, Publish, RealmId, SequenceId, WallMs};

/// A copy of an item, without its payload.
#[derive(Clone, Debug)]
#[expect(
    clippy::exhaustive_enums,
    reason = "the checker must handle every case"
)]
pub enum Seen {
    /// A fact.
    Fact {
        /// What its publisher has signed.
        fact: Fact,
        /// Whether it is marked late.
        is_late: bool,
    },
    /// A notice.
    Notice(Box<Notice>),
}

impl Seen {
    /// Returns `None` for the tallies and conflicting facts that only a signed export asks for.
    pub fn of(item: &Item) -> Option<Self> {
        match item {
            Item::Fact(fact) if fact.is_tally() || fact.is_conflicting() => None,
            Item::Fact(fact) => Some(Self::Fact {
                fact: Fact::of(fact),
                is_late: fact.late(),
            }),
            Item::Notice(notice) => Some(Self::Notice(notice.clone())),
        }
    }
}

/// An item after which a sequence can repeat, if the subscriber has forgotten that sequence.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(
    clippy::exhaustive_enums,
    reason = "the checker must handle every case"
)]
pub enum Beginning {
    /// The fact with number 1, or the notice `unopened` for it.
    First(SequenceId),
    /// The notice `resynced`.
    Resynced(SequenceId),
}

impl Beginning {
    /// Returns `None` for any other item.
    pub fn of(item: &Seen) -> Option<Self> {
        match item {
            Seen::Fact { fact, .. } => (fact.seq == 1).then(|| Self::First(fact.of.clone())),
            Seen::Notice(notice) => match &**notice {
                Notice::Unopened { of, seq: 1, .. } => Some(Self::First(of.clone())),
                Notice::Resynced { of } => Some(Self::Resynced(of.clone())),
                _ => None,
            },
        }
    }
}

/// What a publisher has signed. Equal values are copies of one fact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fact {
    /// The realm.
    pub realm: RealmId,
    /// The sequence. Its epoch is 0 if the fact has none.
    pub of: SequenceId,
    /// The number.
    pub seq: u64,
    /// The time of publication by the publisher's clock.
    pub date: WallMs,
    /// The explicit time to live.
    pub ttl_ms: Option<u64>,
    /// Whether it is for one subscriber.
    pub is_anycast: bool,
    /// The [`digest`](Self::digest) of the clear payload.
    pub payload: u64,
}

impl Fact {
    /// Describes a delivered fact.
    pub fn of(delivery: &Delivery) -> Self {
        let Label { realm, of, seq } = Label::of_delivery(delivery);
        let date = delivery.published_at();
        let life = delivery.expires_at().since(date).unsigned_abs();
        Self {
            realm,
            of,
            seq,
            date,
            ttl_ms: delivery.has_ttl.then(|| life.saturating_sub(SKEW_MS)),
            is_anycast: delivery.anycast(),
            payload: Self::digest(delivery.payload()),
        }
    }

    /// Describes what a publisher is to sign, given its id and the number.
    pub(crate) fn requested(
        now: Now,
        request: &Publish,
        publisher: NodeId,
        SequenceNumber { epoch, seq }: SequenceNumber,
    ) -> Self {
        Self {
            realm: request.realm,
            of: SequenceId {
                publisher,
                topic: request.topic.clone(),
                epoch,
            },
            seq,
            date: now.wall,
            ttl_ms: request.ttl_left_ms(now).ok().flatten().map(u64::from),
            is_anycast: request.one,
            payload: Self::digest(&request.payload),
        }
    }

    /// The FNV-1a hash of some bytes, which tells apart those that differ by accident.
    pub fn digest(bytes: &[u8]) -> u64 {
        let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
        for byte in bytes {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        }
        hash
    }
}
