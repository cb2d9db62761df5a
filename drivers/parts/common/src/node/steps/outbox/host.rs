//! The traits through which an outbox (a queue of unsent messages on disk) reaches its node. That
//! is a driver's node, or an endpoint, which a program drives from its own loop.
//!
//! The outbox's code is the same for both, but they reach their client differently. A driver's node
//! takes a lock, as implemented here. An `Endpoint` is borrowed for one call, as implemented in
//! `inline.rs`.

use tidings::{Client, Now, Publish, Refusal, Refused, outbox};

use crate::node::steps::{Context, Driver, wait};
use crate::{ClientRef, EpochFile, NodeError, requests};

/// Access to the client and the time, which is all that the outbox's worker needs.
pub(in crate::node::steps) trait Access {
    fn access<R>(&self, call: impl FnOnce(&mut Client, Now) -> R) -> R;
}

/// What the calls that append and drain need.
pub(in crate::node::steps) trait Host: Access {
    fn context(&self) -> &Context;

    fn is_closed(&self) -> bool;

    /// Explains why the node has no link. Returns `None` if it has one.
    fn unreachable(&self) -> Option<NodeError>;

    /// Takes an epoch from the client, as a publication on a new topic does.
    fn new_epoch(
        &self,
        epochs: Option<&EpochFile>,
        request: &Publish,
        after: u64,
    ) -> Result<u64, NodeError>;
}

impl Access for ClientRef {
    fn access<R>(&self, call: impl FnOnce(&mut Client, Now) -> R) -> R {
        self.with(call)
    }
}

impl<N: Driver> Access for N {
    #[inline]
    fn access<R>(&self, call: impl FnOnce(&mut Client, Now) -> R) -> R {
        self.poll_client(call)
    }
}

impl<N: Driver> Host for N {
    fn context(&self) -> &Context {
        Driver::context(self)
    }

    fn is_closed(&self) -> bool {
        Driver::is_closed(self)
    }

    fn unreachable(&self) -> Option<NodeError> {
        wait::unreachable(self)
    }

    fn new_epoch(
        &self,
        epochs: Option<&EpochFile>,
        request: &Publish,
        after: u64,
    ) -> Result<u64, NodeError> {
        let attempt = |request, kept: Option<u64>| {
            self.poll_client(|client, now| {
                kept.into_iter().for_each(|upto| client.epochs_kept(upto));
                outbox::new_epoch(client, now, after).map_err(|reason| Refused { reason, request })
            })
        };
        let epoch = requests::publish_with_epochs(self, epochs, request.clone(), attempt);
        epoch.map_err(|refused| epoch_error(self, epochs, refused.reason))
    }
}

/// Finds out why the epoch file cannot be used.
fn epoch_error(node: &impl Driver, epochs: Option<&EpochFile>, refusal: Refusal) -> NodeError {
    let cause = epochs.and_then(|epochs| {
        let unwritable = || epochs.check().map_err(|error| epochs.describe(error));
        requests::claim_late(node, epochs)
            .and_then(|()| unwritable())
            .err()
    });
    cause.map_or(NodeError::Refused(refusal), NodeError::from)
}
