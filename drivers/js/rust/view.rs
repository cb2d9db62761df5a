//! Lets JavaScript's two live views recover when a station refuses the node as no member. `Latest`
//! holds the last value of each topic, and `Presence` shows which members are connected.
//!
//! Open views are registered with the driver, so that a refusal makes it ask for a new invitation.
//! A view's first load waits for that invitation instead of failing.

use tidings::code::SubscribeRefusal::NotAllowed;
use tidings::presence;
use tidings_common::NodeError;

use crate::driver::Driver;
use crate::step::until;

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
