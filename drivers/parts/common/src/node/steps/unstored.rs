//! The step that stores a fact in an outbox, for a driver such as tokio's, whose callers must not
//! block on a sync to disk. A step is a closure that the driver repeats until it returns `Some`.
//!
//! It never uses the epoch file, which records the *epochs* that tell a publisher's runs apart. If
//! the outbox needs a new epoch, the step returns the refusal `EpochNotKept` and keeps its request.
//! The driver calls [`reserve_epochs`](crate::requests::reserve_epochs) on another thread, and then
//! continues with the same step.

use tidings::Publish;

use super::sending::append;
use super::{Driver, Outbox};
use crate::NodeError;

/// Like [`submit`](super::submit).
pub fn submit(
    node: &impl Driver,
    request: Publish,
) -> impl FnMut() -> Option<Result<(), NodeError>> {
    append(node, None, request)
}

/// Returns the blocking work that the first fact in an outbox would otherwise do itself. Only the
/// first call returns it.
#[inline]
pub fn take_outbox_preparation(node: &impl Driver) -> Option<Box<dyn FnOnce() + Send>> {
    let outbox = node.context().outbox.as_ref();
    outbox.and_then(Outbox::take_preparation)
}
