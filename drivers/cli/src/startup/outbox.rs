//! Ends a run that has an *outbox*, the folder in which messages wait until a station accepts them.
//! It waits while they are being sent, and then syncs and closes the outbox, so that a later run
//! can send the rest.

use std::time::Duration;

use tidings_common::internal::drain_while_advancing;
use tidings_common::node::{self as steps, FINISH};
use tidings_tokio::{Node, NodeError};

use crate::terminal::exit::Failure;
use crate::terminal::signals::Shutdown;

/// Drains the outbox until a signal comes, or until it has stalled for `--wait` or its `default`.
/// Then it syncs and closes the outbox. Returns why facts were not sent, if any were not.
pub(crate) async fn drain(
    node: &Node,
    wait: Option<Duration>,
    default: Duration,
) -> Result<Option<NodeError>, Failure> {
    let step = drain_while_advancing(node, wait, default);
    let drained = match Shutdown::cancels(node.until(step)).await {
        Some(drained) => drained,
        None => node.drain(Duration::ZERO).await,
    };
    let synced = node.until(steps::leave(node, FINISH)).await;
    synced.map_err(|error| Failure::usage(error.to_string()))?;
    Ok(drained.err())
}
