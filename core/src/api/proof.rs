//! The types with which a reader checks that it has received everything from a publisher.
//!
//! A publisher can sign *tallies*, which list what it has sent. A `Proof` is the span of time for
//! which the reader has every listed fact (message), and a `Demand` is the span that the reader
//! requires.

use core::fmt;

use crate::code::UnprovenReason;
use crate::{NodeId, WallMs};

/// The span of time in which a reader has every fact of a publisher, within its filter.
///
/// A fact belongs to the span if the publisher stored it after `from` and before `until`, by its
/// own clock. The span is empty while `until` is not later than `from`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Proof {
    /// The publisher.
    pub publisher: NodeId,
    /// The start of the span. `None` stands for the beginning of the publisher's tallies.
    pub from: Option<WallMs>,
    /// The end of the span.
    pub until: WallMs,
    /// Whether the publisher had then closed its outbox, with nothing left to send. It may have
    /// opened it again since.
    pub is_closed: bool,
}

impl Proof {
    /// Whether the span holds no time.
    pub fn is_empty(&self) -> bool {
        self.until <= self.from.unwrap_or(WallMs::new(0))
    }
}

impl fmt::Display for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (publisher, until) = (self.publisher, self.until);
        match self.from {
            Some(from) => write!(f, "publisher {publisher} is complete from {from}"),
            None => write!(f, "publisher {publisher} is complete from the beginning"),
        }?;
        let closed = if self.is_closed { ", closed" } else { "" };
        write!(f, " until {until}{closed}")
    }
}

/// What a reader that ends requires of every publisher that it lists or has seen.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Demand {
    /// The latest start of a proof. `None` stands for the beginning.
    pub from: Option<WallMs>,
    /// The earliest end of a proof.
    pub until: Option<WallMs>,
}

impl Demand {
    /// Whether a loss that a tally of this date reveals lies before the demanded time.
    pub fn starts_after(&self, date: WallMs) -> bool {
        Some(date) <= self.from
    }

    /// Why a publisher's proof falls short, if it does.
    pub fn shortfall(&self, proof: Option<Proof>) -> Option<UnprovenReason> {
        match proof {
            None => Some(UnprovenReason::NoTally),
            Some(proof) if proof.from > self.from => Some(UnprovenReason::StartsLate),
            Some(proof) if Some(proof.until) < self.until => Some(UnprovenReason::EndsEarly),
            Some(_) => None,
        }
    }

    /// Whether a proof may end early, because its publisher left at the time `left_at`. Stations
    /// take no tally from a former member, so a closing one up to `patience` ms earlier is enough.
    pub fn accepts_end(&self, proof: Proof, patience: u64, left_at: WallMs) -> bool {
        let has_closed = proof.is_closed && left_at <= proof.until.saturating_add(patience);
        Some(left_at) <= self.until
            && (has_closed || left_at <= proof.until || self.starts_after(left_at))
    }
}
