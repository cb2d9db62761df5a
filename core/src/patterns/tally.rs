//! Proof that a reader has everything that a publisher has sent (WIRE.md section 15).
//!
//! A reader can see a hole in a publisher's sequence numbers, but not that the last publications, a
//! whole run of the publisher or a whole topic are missing. A publisher with an outbox (a queue on
//! disk) therefore signs *tallies*, which list the numbers that it has sent. Each names the one
//! before it, so a station cannot leave one out either.
//!
//! A subscription asks for them with [`Subscribe::complete`](crate::Subscribe::complete). Its
//! notices then say how far the [`Proof`] of each publisher reaches.

mod book;
mod chain;
mod checker;
mod codec;
#[cfg(test)]
mod tests;
mod verdict;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

#[doc(hidden)]
pub use self::book::{Book, Occasion};
#[doc(hidden)]
pub use self::chain::{Fate, Received};
#[doc(hidden)]
pub use self::checker::Checker;
pub(crate) use self::checker::MAX_CHAINS;
#[doc(hidden)]
pub use self::verdict::Verdict;
#[doc(hidden)]
pub use crate::api::proof::Demand;
pub use crate::api::proof::Proof;
use crate::topic::TALLY_PREFIX;
use crate::wire::{Body, Publication, SKEW_MS};
use crate::{Delivery, NodeId, WallMs};

/// The epoch and the number of a tally. They grow along a chain.
#[doc(hidden)]
pub type Id = (u64, u64);

/// The payload of a tally.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tally {
    pub prev: Option<Id>,
    /// The interval of the publisher's tallies, in ms.
    pub every: u64,
    /// The chain lists every fact that was stored before this time.
    pub until: WallMs,
    pub is_closed: bool,
    /// Whether facts of this tally or a later one may have reached a station before `prev` did.
    pub is_early: bool,
    pub ranges: Vec<Range>,
}

impl Tally {
    /// The time after which the next tally is overdue, in ms.
    pub fn patience(&self) -> u64 {
        patience(self.every)
    }
}

fn patience(every: u64) -> u64 {
    every.saturating_mul(2).saturating_add(SKEW_MS)
}

/// Consecutive numbers of one sequence.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    pub topic: String,
    pub epoch: u64,
    pub first: u64,
    pub last: u64,
}

/// A tally with the signed fields of its publication.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signed {
    pub publisher: NodeId,
    pub id: Id,
    pub date: WallMs,
    pub tally: Tally,
}

impl Signed {
    /// Reads a verified publication. Returns `None` unless it is a tally of its own publisher.
    pub fn of(publication: &Publication<'_>) -> Option<Self> {
        let Body::Payload(payload) = publication.body else {
            return None;
        };
        let id = (
            publication.epoch.filter(|_| !publication.one)?,
            publication.seq,
        );
        let origin = (publication.publisher, publication.topic);
        Self::new(origin, id, publication.published_at, payload)
    }

    pub(crate) fn of_delivery(tally: &Delivery) -> Option<Self> {
        let epoch = tally
            .epoch()
            .filter(|_| !tally.anycast() && !tally.sealed())?;
        let (origin, id) = ((tally.publisher(), tally.topic()), (epoch, tally.seq()));
        Self::new(origin, id, tally.published_at(), tally.payload())
    }

    fn new(
        (publisher, name): (NodeId, &str),
        id: Id,
        date: WallMs,
        payload: &[u8],
    ) -> Option<Self> {
        let tally = Tally::decode(payload)?;
        (name == topic(publisher) && id.0 > 0 && tally.prev < Some(id)).then_some(Self {
            publisher,
            id,
            date,
            tally,
        })
    }
}

/// The topic of a publisher's tallies.
#[doc(hidden)]
pub fn topic(publisher: NodeId) -> String {
    format!("{TALLY_PREFIX}{publisher}")
}
