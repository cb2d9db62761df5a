//! The reasons why a *row*, a message in the publisher's disk queue (*outbox*), is not sent, with
//! the texts that a driver reports.
//!
//! After a `Cause`, the topic's rows stay in their queue, and the sender tries again. An
//! `Unsendable` row leaves its queue for good, so that the rows behind it can go on.

use core::fmt;

use crate::code::{PublishRefusal, UnopenedReason};
use crate::{Client, Outcome, Refusal};

/// Why the rows of a topic wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// The link was lost or fell silent while the oldest row, which is long, was in transit.
    Cut,
    /// A row's signature is too young to be replaced, but cannot be sent. A later row was signed
    /// less than ten minutes ago, the clock has gone back, or the store has kept only the dates.
    Expiring,
    /// The node has not got its first keys yet.
    KeysPending,
    /// The node cannot seal or sign.
    Local(Refusal),
    /// The node has not joined the group that a row records.
    NoGroup,
    NoSubscriber,
    Refused(PublishRefusal),
    /// The oldest row is so long that it has expired in transit.
    TooSlow,
    Unanswered,
}

impl Cause {
    pub(super) fn of_outcome(outcome: Outcome) -> Self {
        match outcome {
            Outcome::NoSubscriber => Self::NoSubscriber,
            Outcome::Refused(reason) => Self::Refused(reason),
            _ => Self::Unanswered,
        }
    }

    pub(super) fn of_refusal(refusal: Refusal) -> Self {
        match refusal {
            Refusal::BadGroup => Self::NoGroup,
            Refusal::GroupPending { .. } => Self::KeysPending,
            other => Self::Local(other),
        }
    }

    /// Whether the node lacks the membership or the permission to send the topic.
    pub(super) fn is_denial(self) -> bool {
        use UnopenedReason::{NotAMember, NotAuthorized};
        match self {
            Self::Refused(PublishRefusal::NotAllowed | PublishRefusal::NotPermitted) => true,
            Self::Local(Refusal::Group { reason, .. }) => {
                matches!(reason, NotAMember | NotAuthorized)
            }
            _ => false,
        }
    }

    /// Names this node's link or clock if that is why it gets no keys.
    pub(super) fn explained_by(self, client: &Client) -> Self {
        match self {
            Self::Local(refusal) => Self::Local(client.explain_refusal(refusal)),
            other => other,
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Cut => f.write_str(
                "the link was lost or fell silent in the middle of a long fact. other topics go \
                 first, and then it is sent again; if that repeats, publish smaller facts",
            ),
            Self::Expiring => f.write_str(
                "a fact that was sent without an answer must expire before it is signed again; \
                 wait up to ten minutes",
            ),
            Self::KeysPending => f.write_str("the group's keys have not arrived yet"),
            Self::Local(Refusal::Group { reason, .. }) => {
                let (means, advice) = (reason.explain().means, reason.explain().advice);
                write!(
                    f,
                    "cannot get the group's keys: {means} ({reason}); {advice}"
                )
            }
            Self::Local(refusal) => refusal.fmt(f),
            Self::NoGroup => f.write_str(
                "the sending node has not joined the group that must seal them; \
                 send them with the configuration that stored them",
            ),
            Self::NoSubscriber => f.write_str(
                "nobody has subscribed, and the station does not keep the realm (no_subscriber); \
                 start a subscriber, or keep the realm",
            ),
            Self::Refused(reason) => {
                let code = reason.explain();
                write!(f, "{} ({reason}); {}", code.means, code.advice)
            }
            Self::TooSlow => f.write_str(
                "the link is so slow that a long fact has expired in transit. it is tried again \
                 in an hour, and set aside after three attempts; use a faster link",
            ),
            Self::Unanswered => f.write_str("no station has answered; check the stations"),
        }
    }
}

/// Why a row is set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unsendable {
    Damaged,
    Expired,
    TooLarge,
    TooSlow,
}

impl fmt::Display for Unsendable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Damaged => "its row is damaged; check the disk",
            Self::Expired => "its ttl has passed",
            Self::TooLarge => "it is too large for the station (too_large)",
            Self::TooSlow => "it expires before this link can carry it; publish smaller facts",
        })
    }
}
