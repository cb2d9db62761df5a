//! Variants of the publishing steps for a driver, such as tokio's, whose callers must not block on
//! a sync to disk. A step is a closure that the driver repeats until it returns `Some`.
//!
//! These steps never use the epoch file, which records the *epochs* that tell a publisher's runs
//! apart. If the client needs a new epoch, they return the refusal `EpochNotKept` and keep their
//! request. The driver calls [`reserve_epochs`](crate::requests::reserve_epochs) on another thread,
//! and then continues with the same step.

use tidings::{Publish, Refused};

use super::sending::{offer, submit_with};
use super::{Driver, Outbox};
use crate::NodeError;

/// Like [`enqueue`](super::enqueue). `attempt` offers the request to the client once.
pub fn enqueue<T>(
    node: &impl Driver,
    request: Publish,
    attempt: impl Fn(Publish) -> Result<T, Refused<Publish>>,
) -> impl FnMut() -> Option<Result<T, NodeError>> {
    offer::<false, _>(node, request, attempt)
}

/// Like [`submit`](super::submit).
pub fn submit(
    node: &impl Driver,
    request: Publish,
) -> impl FnMut() -> Option<Result<(), NodeError>> {
    submit_with::<false>(node, request)
}

/// Returns the blocking work that the first fact in an outbox would otherwise do itself. Only the
/// first call returns it.
#[inline]
pub fn take_outbox_preparation(node: &impl Driver) -> Option<Box<dyn FnOnce() + Send>> {
    let outbox = node.context().outbox.as_ref();
    outbox.and_then(Outbox::take_preparation)
}
