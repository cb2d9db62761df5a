//! How long the facts of a subscription wait for a key or a lookup whose request has failed,
//! and how long a reader waits for a peer.

use crate::base::time::{Duration, Instant};

/// After this time, a wait ends in a notice.
pub const PATIENCE: Duration = Duration::from_secs(300);

/// How long a reader that ends after the history waits for a peer's part of it.
pub const PEER_PATIENCE: Duration = Duration::from_secs(10);

/// The time between a failed request and its repetition.
pub(crate) const RETRY_AFTER: Duration = Duration::from_secs(2);

/// What a subscription does about a failure that may pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Patience {
    /// It cannot stop its stations, so it reports the facts as lost at once.
    None,
    /// It reports them as lost after [`PATIENCE`].
    Limited,
    /// It keeps them, and reports the delay.
    Unlimited,
}

impl Patience {
    /// Whether facts still wait after failures that began at `since`.
    pub(crate) fn lasts(self, now: Instant, since: Instant) -> bool {
        match self {
            Self::None => false,
            Self::Limited => now.saturating_since(since) < PATIENCE,
            Self::Unlimited => true,
        }
    }
}

/// A failure that facts are waiting out.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Delay {
    pub(crate) reason: &'static str,
    /// The time of the first failure.
    pub(crate) since: Instant,
}
