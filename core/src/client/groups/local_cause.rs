//! Decides whether a failure to fetch encryption keys lies with this node, and not with its
//! distributor (the key service).
//!
//! A pull (a request for keys) fails as `NoDistributor` whenever it gets no usable answer. That
//! also happens if the node has no link, or if its clock is so far off that stations refuse its
//! calls and it finds no valid record. The calls that wait, the readers and the outbox name such a
//! cause instead, so that nobody searches for a fault in a distributor that works.

use super::joined::Conditions;
use crate::Refusal;
use crate::code::UnopenedReason;

/// Why a node cannot reach any distributor.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LocalCause {
    NoStation,
    WrongClock,
}

impl LocalCause {
    /// The cause behind a pull that has failed for `reason`, if it lies with this node.
    pub(crate) fn of(reason: UnopenedReason, client: Conditions) -> Option<Self> {
        match reason {
            UnopenedReason::NoDistributor if !client.has_link => Some(Self::NoStation),
            UnopenedReason::NoDistributor if client.has_wrong_clock => Some(Self::WrongClock),
            _ => None,
        }
    }

    /// The reason in a `Delayed` notice.
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::NoStation => "no_station",
            Self::WrongClock => "wrong_clock",
        }
    }

    pub(crate) fn refusal(self) -> Refusal {
        match self {
            Self::NoStation => Refusal::NoStation,
            Self::WrongClock => Refusal::WrongClock,
        }
    }
}
