//! Plumbing between the core and the drivers of this project. It is unstable, and not part of the
//! public interface.

pub mod backbone;
pub mod issuer;
pub mod kept_values;
pub mod node;
mod progress;
mod requests;

pub use self::progress::Progress;
pub use self::requests::{Coverage, coverage, needs_resolver};
pub use crate::collections::bulk::Bulk;
use crate::rules::patience::{PATIENCE, PEER_PATIENCE};
use crate::{Client, Duration, GroupId, Instant, NodeId, Now, Publish, Station, StationRef};

/// A link with a shorter round trip is taken to be fast.
const DISTANT: Duration = Duration::from_millis(250);

/// A stage of a dial that only the driver sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DialStage {
    /// The station's name has resolved.
    Resolved = 1,
    /// The TCP connection is up.
    Connected = 2,
}

/// Reports that a dial has completed a stage, which counts as [`Progress`].
pub fn handle_dial_stage(client: &mut Client, station: StationRef, stage: DialStage) {
    client.handle_dial_stage(station, stage as u8);
}

/// Whether a long frame or a backlog is advancing on one of the client's links.
pub fn is_advancing(client: &Client, now: Instant) -> bool {
    client.advancing_until().is_some_and(|until| now < until)
}

/// Lengthens a timeout that suits a nearby station by `count` round trips to the farthest one. It
/// adds whole seconds, so that the timeout stays as it is on a fast link.
pub fn plus_round_trips(client: &Client, timeout: Duration, count: u32) -> Duration {
    let extra = client.round_trip().saturating_mul(count);
    timeout.saturating_add(Duration::from_secs(extra.as_secs()))
}

/// How long a reader that ends after the history waits for a peer's part of it. On a distant link,
/// that part may be among the bytes that are still arriving.
pub fn peer_patience(client: &Client) -> Duration {
    match client.round_trip() >= DISTANT && client.advancing_until().is_some() {
        true => PATIENCE,
        false => PEER_PATIENCE,
    }
}

/// Promises that the caller repeats this request while it is refused as `GroupPending`. The member
/// may then check its distributor and fetch its key only when it publishes.
pub fn waiting(mut request: Publish) -> Publish {
    request.waits = true;
    request
}

/// Lets the joined groups be quiet before their first [`waiting`] publication. A publication that
/// does not wait ends this for its group.
pub fn expect_waiting_calls(client: &mut Client) {
    client.expect_waiting_calls();
}

/// Whether a request for a group's keys is advancing, or may still be in a distributor's queue.
pub fn expects_keys(client: &Client, group: GroupId) -> bool {
    client.expects_keys(group)
}

/// Whether calls for `node` have queued at a station throughout the last 15 s, because it serves
/// them more slowly than they come. The diagnostic `NearLimit` reports that as `slow_responder`.
pub fn is_slow_responder(station: &Station, now: Now, node: NodeId) -> bool {
    station.is_slow_responder(now, node)
}
