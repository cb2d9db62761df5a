//! Names an open view of either kind, so that the driver can ask whether a station refuses it.

use tidings::Client;
use tidings::code::SubscribeRefusal::NotAllowed;
use tidings::latest::{self, Status, ViewId};
use tidings::presence::{self, PresenceId};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum OpenView {
    Latest(ViewId),
    Presence(PresenceId),
}

impl OpenView {
    pub(crate) fn lacks_membership(self, client: &Client) -> bool {
        match self {
            Self::Latest(id) => client.view(id).is_some_and(|view| {
                view.status() == Status::Refused
                    && view.obstacle() == Some(latest::Obstacle::Station(NotAllowed))
            }),
            Self::Presence(id) => client.presence(id).is_some_and(|view| {
                view.status() == Status::Refused
                    && view.obstacle() == Some(presence::Obstacle::Station(NotAllowed))
            }),
        }
    }
}
