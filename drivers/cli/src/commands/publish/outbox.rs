//! Sends publications with back-pressure, and records their outcomes in the ledger.

use std::collections::VecDeque;
use std::time::Duration;

use tidings::{Publish, Refusal};
use tidings_tokio::{Node, Pending};

use super::ledger::{Ledger, add_one};
use crate::settings::node_args::NodeArgs;
use crate::startup::node::{self, ready};
use crate::terminal::exit::Failure;
use crate::terminal::signals::Shutdown;

/// The most publications whose outcomes are not in the ledger yet.
const MAX_PENDING: usize = 4096;
/// How long to wait for outstanding outcomes after a signal.
const SETTLE_AFTER_SIGNAL: Duration = Duration::from_secs(2);

/// Why a publication was not sent.
#[derive(Debug)]
pub(crate) enum Unsent {
    NoStation(Failure),
    Refused(Refusal),
}

/// Publications that await their outcomes.
pub(crate) struct Outbox<'a> {
    node: &'a Node,
    args: &'a NodeArgs,
    ledger: &'a Ledger,
    pending: VecDeque<Pending>,
}

impl<'a> Outbox<'a> {
    pub(crate) fn new(node: &'a Node, args: &'a NodeArgs, ledger: &'a Ledger) -> Self {
        Self {
            node,
            args,
            ledger,
            pending: VecDeque::new(),
        }
    }

    /// Publishes `request`, waiting for room in the window and through an outage. Cancel safe.
    pub(crate) async fn send(&mut self, mut request: Publish) -> Result<(), Unsent> {
        loop {
            while ready(self.settle_next()) == Some(true) {}
            if self.pending.len() >= MAX_PENDING {
                self.settle_next().await;
            }
            let refused = match self.node.try_publish(request) {
                Ok(pending) => {
                    add_one(&self.ledger.published);
                    self.pending.push_back(pending);
                    return Ok(());
                }
                Err(refused) => refused,
            };
            match refused.reason {
                Refusal::WouldBlock | Refusal::GroupPending { .. } => {
                    self.node.ready_to_publish().await
                }
                Refusal::NoStation => node::reconnected(self.node, self.args)
                    .await
                    .map_err(Unsent::NoStation)?,
                other => return Err(Unsent::Refused(other)),
            }
            request = refused.request;
        }
    }

    /// Waits for all outcomes. A signal shortens the wait.
    pub(crate) async fn settle_all(&mut self) {
        let mut all = std::pin::pin!(async { while self.settle_next().await {} });
        if Shutdown::cancels(&mut all).await.is_none() {
            tokio::select! {
                _ = tokio::time::timeout(SETTLE_AFTER_SIGNAL, all) => {}
                () = Shutdown::urgent() => {}
            }
        }
    }

    /// Waits for the oldest outcome and records it. Returns false if none is due. Cancel safe.
    pub(super) async fn settle_next(&mut self) -> bool {
        let Some(oldest) = self.pending.front_mut() else {
            return false;
        };
        self.ledger.settle(oldest.await);
        self.pending.pop_front();
        true
    }
}
