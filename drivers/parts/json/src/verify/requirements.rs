//! What the caller requires an exported file of messages to prove: for which span of time, and for
//! which publishers, the verifier must find it complete.

use std::collections::BTreeSet;

use tidings::NodeId;
use tidings::tally::Demand;

#[derive(Default)]
pub(super) struct Requirements {
    pub(super) demand: Demand,
    /// The publishers that need a proof even if the file has nothing of them.
    pub(super) publishers: BTreeSet<NodeId>,
    /// The publishers that may have given up an outbox.
    pub(super) new_outboxes: BTreeSet<NodeId>,
}
