//! Ends a run that has an *outbox*, the folder in which messages wait until a station accepts them.
//! It waits while they are being sent, and then syncs and closes the outbox, so that a later run
//! can send the rest.

use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use tidings_common::internal::drain_while_advancing;
use tidings_common::node::{self as steps, FINISH, outbox};
use tidings_tokio::{Node, NodeError};

use super::node::is_connected;
use crate::terminal::exit::Failure;
use crate::terminal::signals::Shutdown;

/// Drains the outbox in `folder` until shortly after a signal, or until it has stalled for `--wait`
/// or its `default`. Then it syncs and closes the outbox. Returns why facts were not sent, if any
/// were not.
pub(crate) async fn drain(
    node: &Node,
    folder: &Path,
    wait: Option<Duration>,
    default: Duration,
) -> Result<Option<NodeError>, Failure> {
    let mut draining = pin!(node.until(drain_while_advancing(node, wait, default)));
    let mut drained = Shutdown::cancels(&mut draining).await;
    if drained.is_none() && is_connected(node) {
        drained = Shutdown::last_answers(draining).await;
    }
    let drained = match drained {
        Some(drained) => drained,
        None => node.drain(Duration::ZERO).await,
    };
    let synced = node.until(steps::leave(node, FINISH)).await;
    synced.map_err(|error| Failure::usage(error.to_string()))?;
    Ok(drained.err().and_then(|left| recount(left, folder)))
}

/// Corrects what a drain has `left`, because an outbox still records answers while it closes.
fn recount(mut left: NodeError, folder: &Path) -> Option<NodeError> {
    if let NodeError::NotDrained {
        waiting, set_aside, ..
    } = &mut left
        && let Ok(status) = outbox::status(folder)
    {
        let stored: u64 = status.topics.iter().map(|topic| topic.waiting).sum();
        // Another process may have stored further facts.
        *waiting = stored.min(*waiting);
        if stored == 0 && *set_aside == 0 {
            return None;
        }
    }
    Some(left)
}
