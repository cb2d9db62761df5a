//! The results that a publisher gets: whether a station has accepted a publication, has refused it,
//! or has not answered.

use core::fmt;

use crate::Refusal;
use crate::code::{OutcomeCode, PublishRefusal};

/// The final outcome of a publication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "the publication may be refused or lost; check that with `accepted`"]
#[non_exhaustive]
pub enum Outcome {
    /// The application cancelled the publication. It may still have been routed.
    Cancelled,
    /// Every station that received the publication verified it and had no subscriber for it.
    ///
    /// An anycast is [refused](PublishRefusal::NoWorker) instead, because its work is left undone.
    NoSubscriber,
    /// A station refused the publication, and no other station accepted it.
    Refused(PublishRefusal),
    /// A station accepted the publication for its subscribers.
    Routed {
        /// The highest number of matching subscriptions at any one station.
        subscribers: u64,
    },
    /// No station answered in time. The publication may still have been routed.
    Unknown,
}

impl Outcome {
    /// Succeeds if a station has accepted the publication.
    ///
    /// # Errors
    /// The publication was refused, or it is unknown whether it arrived.
    pub const fn accepted(self) -> Result<Accepted, NotAccepted> {
        let (refused, unknown, reason) = match self {
            Self::Routed { subscribers } => return Ok(Accepted::Routed { subscribers }),
            Self::NoSubscriber => return Ok(Accepted::NoSubscriber),
            Self::Refused(reason) => (1, 0, Some(reason)),
            Self::Cancelled | Self::Unknown => (0, 1, None),
        };
        Err(NotAccepted {
            refused,
            unknown,
            reason,
            unsent: None,
        })
    }

    /// Returns the code from WIRE.md table 10.5.
    pub const fn code(self) -> OutcomeCode {
        match self {
            Self::Cancelled => OutcomeCode::Cancelled,
            Self::NoSubscriber => OutcomeCode::NoSubscriber,
            Self::Refused(_) => OutcomeCode::Refused,
            Self::Routed { .. } => OutcomeCode::Routed,
            Self::Unknown => OutcomeCode::Unknown,
        }
    }
}

/// How a station or an outbox has accepted a publication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Accepted {
    /// Nobody had subscribed, and the station does not keep the realm.
    NoSubscriber,
    /// The station has passed the publication on, or has stored it in a kept realm.
    Routed {
        /// The highest number of matching subscriptions at any one station.
        subscribers: u64,
    },
    /// The node's outbox has the publication on disk, and passes it to a station when it can.
    Stored,
}

/// Publications that no station is known to have accepted.
///
/// `Debug` writes the same message as `Display`, because `main` prints that form.
#[derive(Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct NotAccepted {
    /// The number of publications that a station has refused, or that the node could not send. No
    /// subscriber gets them.
    pub refused: u64,
    /// The number of publications without an answer. They may have arrived.
    pub unknown: u64,
    /// The reason for the last refusal by a station.
    pub reason: Option<PublishRefusal>,
    /// How many of the refused ones have never left the node, and why the last one has not.
    unsent: Option<(u64, Refusal)>,
}

impl NotAccepted {
    /// One submission that has failed before it was sent.
    pub(crate) const fn unsent(reason: Refusal) -> Self {
        Self {
            refused: 1,
            unknown: 0,
            reason: None,
            unsent: Some((1, reason)),
        }
    }

    /// Adds the publications that failed `later`.
    pub(crate) fn and(self, later: Self) -> Self {
        Self {
            refused: self.refused + later.refused,
            unknown: self.unknown + later.unknown,
            reason: later.reason.or(self.reason),
            unsent: match (self.unsent, later.unsent) {
                (Some((before, _)), Some((more, reason))) => Some((before + more, reason)),
                (before, more) => before.or(more),
            },
        }
    }
}

impl fmt::Display for NotAccepted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = |count| if count == 1 { "" } else { "s" };
        let unsent = self.unsent.map_or(0, |(count, _)| count);
        let (refused, unknown) = (self.refused.saturating_sub(unsent), self.unknown);
        if let Some(reason) = self.reason {
            let (s, code) = (plural(refused), reason.explain());
            write!(f, "a station refused {refused} publication{s}: ")?;
            let means = code.means.trim_end_matches("; local only");
            write!(f, "{means} ({reason}); {}", code.advice)?;
        }
        if let Some((_, reason)) = self.unsent {
            let (and, s) = (if refused > 0 { ". " } else { "" }, plural(unsent));
            write!(
                f,
                "{and}the node could not send {unsent} publication{s}: {reason}"
            )?;
        }
        if unknown > 0 {
            let (and, s) = (if self.refused > 0 { ". " } else { "" }, plural(unknown));
            write!(
                f,
                "{and}{unknown} publication{s} got no answer, and may or may not have "
            )?;
            f.write_str("arrived; check the stations")?;
        }
        Ok(())
    }
}

impl fmt::Debug for NotAccepted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl core::error::Error for NotAccepted {}
