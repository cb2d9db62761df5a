//! Decides what happens when the program drops the last handle of a node without closing it.
//!
//! A node with unanswered submissions finishes. The program may be about to exit, so the drop
//! blocks for that. In tokio, a timeout around the node's owner drops it too, and cannot cancel the
//! drop. So that driver blocks only while the node makes progress, and lets it finish afterwards.

use std::time::Duration;

use tidings::internal::is_advancing;
use tidings::{Client, Now};

use super::Warning;
use crate::ClientRef;

/// How long a drop blocks without an accepted publication, unless a slow link is transferring.
const STALLED: Duration = Duration::from_secs(5);
/// The interval at which a drop looks for progress.
const CHECK: Duration = Duration::from_millis(100);

/// Lets a node whose last handle is gone finish, if it has unanswered submissions. Returns false if
/// the driver should close it at once. A panic that unwinds must not wait for stations.
pub fn finish_dropped(client: &mut Client, now: Now) -> bool {
    let finishes = client.open_submissions() > 0 && !std::thread::panicking();
    if finishes {
        client.finish(now, None, false);
        // A `finish` that was cancelled may still wait for its outbox.
        client.resume_finish(now);
    }
    finishes
}

/// Blocks after [`finish_dropped`] until the node has finished, or has stalled. `finishes_within`
/// waits for the former.
///
/// # Errors
/// The node has stalled. There is a warning unless it only awaits the answers to its replies. The
/// driver logs that now, because the process may end before the node can report its failures.
pub fn await_dropped(
    client: &ClientRef,
    mut finishes_within: impl FnMut(Duration) -> bool,
) -> Result<(), Option<Warning>> {
    let (mut left, mut accepted_at) = client.with(|client, now| (unaccepted(client), now.mono));
    while !finishes_within(CHECK) {
        let is_stalled = client.with(|client, now| {
            let before = std::mem::replace(&mut left, unaccepted(client));
            if left < before {
                accepted_at = now.mono;
            }
            now.mono.saturating_since(accepted_at) >= STALLED && !is_advancing(client, now.mono)
        });
        if is_stalled {
            return Err((left > 0).then_some(Warning::Unfinished(left)));
        }
    }
    Ok(())
}

/// The submissions that are open, or whose failure no flush has returned.
fn unaccepted(client: &Client) -> u64 {
    let (_, failed) = client.submissions();
    client.open_submissions() as u64 + failed.map_or(0, |it| it.refused + it.unknown)
}
