//! The types in which a presence view tells the application who is connected: a member and its
//! state, a change of the view, and the reason why a station sends no list of members.

use alloc::string::String;
use core::fmt;

use crate::code::SubscribeRefusal;
use crate::latest::Status;
use crate::wire::Absence;
use crate::{NodeId, WallMs};

/// Identifies a [`View`](super::View) within its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PresenceId(pub(crate) u64);

/// One member of a realm, as the node's stations describe it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// The id of its key.
    pub id: NodeId,
    /// The [name](crate::record::Term::name) under which it was invited.
    pub name: Option<String>,
    /// Whether it is connected.
    pub state: State,
    /// When that state began, by this node's clock.
    pub since: WallMs,
    /// Why it is offline. `None` in the other states.
    pub reason: Option<Absence>,
}

impl Member {
    /// Whether the state is [`State::Online`].
    pub fn is_online(&self) -> bool {
        self.state == State::Online
    }
}

/// What the stations had last seen of a member when a view loaded their lists, which tells why
/// the member is silent. Its times are by this node's clock.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Activity {
    /// Whether a station has accepted a fact of the member since that station started. Calls and
    /// tallies are no facts.
    pub has_published: bool,
    /// When a station accepted its last fact. Without one, this is when the last of the stations
    /// started, or learned of the member.
    pub silent_since: WallMs,
    /// As in [`MemberStatus`](crate::MemberStatus::clock_offset_ms), from the station that has the
    /// member's newest link.
    pub clock_offset_ms: Option<i64>,
    /// When a station last refused a publication or a subscription of it, and the reason's code.
    pub last_refusal: Option<(WallMs, String)>,
    /// As in [`MemberStatus`](crate::MemberStatus::refused_topic). Escape it before printing.
    pub refused_topic: Option<String>,
}

/// Whether a member is connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum State {
    /// It has a link to one of this node's stations. A link that broke has 10 s to return.
    Online,
    /// It has no link to any station that answers.
    Offline,
    /// It had a link to a station that no longer answers, or that has just restarted, and no other
    /// station has seen it leave since.
    Unknown,
}

impl State {
    /// The name in lower case, such as `online`.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Online => "online",
            Self::Offline => "offline",
            Self::Unknown => "unknown",
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.text())
    }
}

/// Why a view gets no list from a station to which its node has a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Obstacle {
    /// The station refuses the request.
    Station(SubscribeRefusal),
    /// The station lacks the capability `presence`.
    NotSupported,
    /// The station lists more members than the client's [`lanes`](crate::ClientLimits::lanes).
    TooManyMembers,
}

impl Obstacle {
    /// The code of the reason, such as `not_supported`.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Station(reason) => reason.text(),
            Self::NotSupported => "not_supported",
            Self::TooManyMembers => "too_many_members",
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, advice) = match self {
            Self::NotSupported => (
                "not supported by the station",
                "use a station with the capability `presence`",
            ),
            Self::TooManyMembers => ("too large for this node", "raise limits.lanes"),
            Self::Station(SubscribeRefusal::NotAllowed) => (
                "only for the members of a private realm",
                "check the realm's name and the membership",
            ),
            Self::Station(SubscribeRefusal::NotPermitted) => (
                "not shown to this node",
                "the station's --presence must include it, and a pass must name REALM/_presence",
            ),
            Self::Station(reason) => ("refused by the station", reason.explain().advice),
        };
        write!(f, "presence is {what} ({}); {advice}", self.text())
    }
}

/// How a view differs from what its earlier changes have described.
///
/// The first members are changes too. A member that has changed several times appears once, in its
/// newest state.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// A member is new, or has changed.
    Set(Member),
    /// A membership has ended. This holds the member as the view last had it.
    Removed(Member),
    /// The view has a new status. This follows the changes of the members that the status covers.
    Status(Status),
}
