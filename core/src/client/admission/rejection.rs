//! The reasons for which a subscription rejects a publisher's publication, and their counters.
//!
//! `Admission` turns the decisions of its verdict cache into a `Rejection`. The counts appear in
//! the client's `SourceStatus`.

use alloc::vec::Vec;

use crate::code::{DropReason, SourceRefusal};
use crate::inbound::verdicts::{Decision, LookupId};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rejection {
    /// The source refuses the publisher. This is not a loss.
    Refused(SourceRefusal),
    /// No verdict was available. The reader is notified.
    Dropped(DropReason),
}

impl Rejection {
    pub(crate) fn loss(self) -> Option<DropReason> {
        match self {
            Self::Refused(_) => None,
            Self::Dropped(reason) => Some(reason),
        }
    }

    pub(super) fn of(decision: Decision) -> Option<Self> {
        match decision {
            Decision::Refuse(reason) => Some(Self::Refused(reason)),
            Decision::Drop(dropped) => Some(Self::Dropped(dropped.reason())),
            Decision::Admit(_) | Decision::Ask(_) | Decision::Wait(_) => None,
        }
    }
}

/// Returns the lookup for which a fact must wait, or the reason why it is rejected. That reason
/// means nothing for `Decision::Admit`.
pub(super) fn lookup_of(decision: Decision) -> Result<LookupId, Rejection> {
    match decision {
        Decision::Ask(lookup) => Ok(lookup.id),
        Decision::Wait(id) => Ok(id),
        other => Err(Rejection::of(other).unwrap_or(Rejection::Dropped(DropReason::Unanswered))),
    }
}

#[derive(Debug)]
pub(super) struct RejectionCounts {
    refused: [u64; SourceRefusal::ALL.len()],
    dropped: [u64; DropReason::ALL.len()],
}

impl RejectionCounts {
    pub(super) fn new() -> Self {
        Self {
            refused: [0; SourceRefusal::ALL.len()],
            dropped: [0; DropReason::ALL.len()],
        }
    }

    pub(super) fn add(&mut self, rejection: Rejection) {
        match rejection {
            Rejection::Dropped(reason) => self.dropped[reason as usize] += 1,
            Rejection::Refused(reason) => self.refused[reason as usize] += 1,
        }
    }

    pub(super) fn refused(&self) -> Vec<(SourceRefusal, u64)> {
        SourceRefusal::ALL
            .iter()
            .copied()
            .zip(self.refused)
            .collect()
    }

    /// The counts of the reasons that arise from lookups.
    pub(super) fn dropped(&self) -> Vec<(DropReason, u64)> {
        let is_own = |(reason, _): &(DropReason, u64)| {
            reason.is_passing() || *reason == DropReason::HoldExpired
        };
        let counts = DropReason::ALL.iter().copied().zip(self.dropped);
        counts.filter(is_own).collect()
    }
}
