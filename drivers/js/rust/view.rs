//! Lets JavaScript's two live views recover when a station refuses the node as no member. `Latest`
//! holds the last value of each topic, and `Presence` shows which members are connected.
//!
//! Open views are registered with the driver, so that a refusal makes it ask for a new invitation.
//! A view's first load waits for that invitation instead of failing.

use tidings::Client;
use tidings::code::SubscribeRefusal::NotAllowed;
use tidings::latest::{self, Status, ViewId};
use tidings::presence::{self, PresenceId};
use tidings_common::NodeError;

use crate::driver::Driver;
use crate::step::until;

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

    pub(crate) fn register(self, node: &Driver) {
        node.lock().views.push(self);
    }

    pub(crate) fn unregister(self, node: &Driver) {
        node.lock().views.retain(|view| *view != self);
    }
}

/// Waits for a view's first load. If that is refused while an invitation is on its way, this waits
/// for the invitation, and tries again with a new step from `loaded`.
pub(crate) async fn load<S>(node: &Driver, loaded: impl Fn() -> S) -> Result<(), NodeError>
where
    S: FnMut() -> Option<Result<(), NodeError>>,
{
    loop {
        match until(loaded()).await {
            Err(
                NodeError::StationRefused(NotAllowed)
                | NodeError::NoPresence(presence::Obstacle::Station(NotAllowed)),
            ) if node.holds_calls() => until(|| (!node.holds_calls()).then_some(())).await,
            result => return result,
        }
    }
}
