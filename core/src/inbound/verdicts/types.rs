//! The arguments and results of a [`VerdictCache`](super::VerdictCache), which remembers whether a
//! subscriber accepts each publisher.
//!
//! Through them, the cache tells its caller to deliver, hold or drop a publication, and the caller
//! reports the result of a membership lookup.

use core::fmt;

use crate::base::time::{Instant, WallMs};
use crate::code::{DropReason, SourceRefusal};

/// The unique id of a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LookupId {
    pub(crate) slot: u32,
    pub(crate) turn: u32,
}

/// The answer to a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SourceAnswer {
    /// The source admits the publisher.
    Admit {
        /// The expiry of the admission. A time in the past refuses the publisher as `expired`.
        until: WallMs,
    },
    /// The source refuses the publisher.
    Refuse(SourceRefusal),
    /// The lookup failed. This answer is not cached.
    Unknown,
}

/// Why a fact is dropped without a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SourceDrop {
    /// Too many facts already wait for this publisher's lookup.
    HoldFull,
    /// The lookup timed out.
    Unanswered,
    /// The lookup failed.
    Undecided,
    /// The cache has no room for the publisher.
    VerdictsFull,
    /// The realm's lookup rate limit, or the share of it for this publisher, is exhausted.
    WindowSpent,
}

impl SourceDrop {
    /// The reason reported to readers (WIRE.md table 10.10).
    pub const fn reason(self) -> DropReason {
        match self {
            Self::HoldFull => DropReason::HoldFull,
            Self::Unanswered => DropReason::Unanswered,
            Self::Undecided => DropReason::UndecidedSource,
            Self::VerdictsFull => DropReason::VerdictsFull,
            Self::WindowSpent => DropReason::LookupsFull,
        }
    }
}

/// The result of [`VerdictCache::judge`](super::VerdictCache::judge).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
#[non_exhaustive]
pub enum Decision {
    /// Admit the fact. If the verdict expires soon, also start this lookup to refresh it.
    Admit(Option<Lookup>),
    /// Start this lookup and hold the fact until it ends.
    Ask(Lookup),
    /// Drop the fact and report the loss.
    Drop(SourceDrop),
    /// Refuse the fact.
    Refuse(SourceRefusal),
    /// Hold the fact until this pending lookup ends.
    Wait(LookupId),
}

/// A lookup that the caller must start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lookup {
    /// The id to pass with the answer.
    pub id: LookupId,
    /// When the lookup times out.
    pub deadline: Instant,
}

/// The outcome for the facts that waited for a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
#[non_exhaustive]
pub enum LookupResult {
    /// Admit the facts.
    Admit,
    /// Drop the facts and report the loss.
    Drop(SourceDrop),
    /// Refuse the facts.
    Refuse(SourceRefusal),
}

impl fmt::Display for SourceDrop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.reason().text())
    }
}
