//! The current value of each topic of a kept realm.
//!
//! A [`View`] holds what one station has as the last values of a filter, and follows their changes.
//! It lives inside its [`Client`](crate::Client), which keeps it up to date whether or not the
//! application takes the changes. The drivers' `latest` returns a handle to one.
//!
//! ```no_run
//! # use tidings::{Client, Now, RealmId, Refusal, Sources, latest::Change};
//! # fn f(client: &mut Client, now: Now) -> Result<(), Refusal> {
//! let realm = RealmId::of_name("demo");
//! let settings = client.open_view(now, realm, "demo/acme/settings/**", Sources::Invited)?;
//! // Later, after `Ready::View`:
//! while let Some(change) = client.poll_change(settings) {
//!     if let Change::Set(fact) = change {
//!         println!("{} has a new value", fact.topic());
//!     }
//! }
//! # Ok(()) }
//! ```

mod moves;
mod past;
mod refusals;
mod stall;
mod values;
mod view;
mod writers;

use alloc::boxed::Box;
use alloc::string::String;
use core::fmt;

pub(crate) use self::refusals::Refused;
pub use self::view::View;
pub(crate) use self::view::{Reading, Surroundings};
use crate::code::{SubscribeRefusal, UnopenedReason};
use crate::{Delivery, GroupId, Notice};

/// Identifies a [`View`] within its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ViewId(pub(crate) u64);

/// Whether a view is up to date. It keeps its values in every status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Status {
    /// The view is reading the last values, or newer values wait for a key or a lookup.
    Loading,
    /// The view has the station's last values, and gets each new one.
    Live,
    /// The node has no link to a station, or its station has been silent for 14 s. With a [probe
    /// interval](crate::ClientConfig::probe_every) above 30 s, that interval applies instead.
    Offline,
    /// The stations or the distributor refuse the node. The view keeps asking.
    Refused,
}

impl Status {
    /// The name in lower case, such as `live`.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Loading => "loading",
            Self::Live => "live",
            Self::Offline => "offline",
            Self::Refused => "refused",
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

/// What keeps a view from being live although its node has a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Obstacle {
    /// Every linked station refuses the subscription.
    Station(SubscribeRefusal),
    /// The distributor refuses the keys of this group.
    Keys(GroupId, UnopenedReason),
    /// Values wait for a key or a lookup whose request has failed with this code.
    Delayed(&'static str),
}

impl Obstacle {
    /// The code of the reason, such as `not_allowed`.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Station(reason) => reason.text(),
            Self::Keys(_, reason) => reason.text(),
            Self::Delayed(reason) => reason,
        }
    }
}

/// How a view differs from what its earlier changes have described.
///
/// The first values are changes too. A topic that has changed several times appears once, with its
/// newest value.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Change {
    /// The fact is the new value of its topic.
    Set(Delivery),
    /// This topic no longer has a value. The application has seen one, in a change or by reading
    /// the view.
    Removed(String),
    /// The view may lack a value, for example because the node cannot decrypt it. A
    /// [`Gap`](Notice::Gap) also says that a topic has gone back to an older state, as after a
    /// station's restore, or that a value has aged out of the log. A view keeps the newest 64 of
    /// these until they are taken.
    Loss(Box<Notice>),
    /// The view has a new status. This follows the changes of the values that the status covers.
    Status(Status),
}
