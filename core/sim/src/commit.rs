//! The point of a stream at which its reader committed.

use tidings::Instant;

/// A commit made by a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Commit {
    pub(super) sub: usize,
    /// The number of stream items that the commit covers.
    pub(super) place: usize,
    pub(super) at: Instant,
}
