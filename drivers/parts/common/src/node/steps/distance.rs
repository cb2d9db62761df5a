//! Fits the default timeouts to a slow or distant link.
//!
//! A timeout that suits a nearby station would expire on a satellite link although nothing is
//! wrong. The client measures its round trips and sees whether bytes still move. These functions
//! pass that knowledge to the waiting calls and to the command.

use std::time::Duration;

use tidings::internal::{self, Progress};

use super::Driver;
use crate::links_up;

/// Lengthens a timeout that suits a nearby station by `count` round trips of the node's links.
pub fn plus_round_trips(node: &impl Driver, timeout: Duration, count: u32) -> Duration {
    node.lock_client(|client| internal::plus_round_trips(client, timeout, count))
}

/// Whether a long frame or a backlog is advancing on one of the node's links.
pub fn is_advancing(node: &impl Driver) -> bool {
    node.poll_client(|client, now| internal::is_advancing(client, now.mono))
}

/// The step that waits until the node has a link, or until connecting has stalled for `timeout`.
pub fn first_link_while_advancing(
    node: &impl Driver,
    timeout: Duration,
) -> impl FnMut() -> Option<()> {
    let mut progress = node.poll_client(|client, now| Progress::new(client, now.mono));
    move || {
        node.poll_client(|client, now| {
            progress.update(client, now.mono);
            let has_stalled = progress.stalled_for(now.mono) >= progress.allowance(client, timeout);
            (links_up(client) > 0 || has_stalled).then_some(())
        })
    }
}
