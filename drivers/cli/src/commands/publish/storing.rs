//! `tidings pub` with an *outbox*, a folder in which publications outlast an outage or a restart.
//! It stores each unit of the input there, and at the end waits while the outbox sends them.

use std::path::Path;

use tidings::Publish;
use tidings_common::node::{self as steps, STALLED, TICK};
use tidings_tokio::{Node, NodeError};

use crate::settings::node_args::NodeArgs;
use crate::startup::outbox;
use crate::terminal::exit::Failure;
use crate::terminal::format::program;
use crate::terminal::stderr::log;

/// Stores a publication. With `pauses`, it waits while the outbox is full.
pub(super) async fn store(node: &Node, request: Publish, pauses: bool) -> Result<(), NodeError> {
    let mut is_paused = false;
    loop {
        match node.until(steps::submit(node, request.clone())).await {
            Err(full @ NodeError::OutboxFull(_)) if pauses => {
                if !std::mem::replace(&mut is_paused, true) {
                    log(format_args!("pausing the input: {full}"));
                }
                tokio::time::sleep(TICK).await;
            }
            result => return result,
        }
    }
}

/// Drains the outbox while that makes progress. What is left is no error.
pub(super) async fn finish(node: &Node, folder: &Path, args: &NodeArgs) -> Result<(), Failure> {
    let left = outbox::drain(node, folder, args.wait, STALLED).await?;
    if let Some(left @ NodeError::NotDrained { waiting: 1.., .. }) = left {
        let program = program();
        log(format_args!(
            "{left}. those facts wait in the outbox for the next run, or for {program} outbox send"
        ));
    }
    Ok(())
}
