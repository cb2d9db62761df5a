//! The timeouts and retry delays for received publications (*facts*) that wait for a decryption key
//! or a membership lookup whose request has failed. They let a subscription outlast a short outage
//! without a loss. The time for which a reader waits for history from another station is here too.
//!
//! Before it delivers a fact, a client may have to *pull* (fetch) the key from the node that
//! distributes it, or look up the publisher at a station. If that fails for a temporary reason, the
//! facts can wait only in a subscription that withholds credit (flow control), because its stations
//! then stop sending. Any other subscription reports them as lost at once.

use crate::base::rng::Rng;
use crate::base::time::{Duration, Instant};
use crate::code::DropReason;
use crate::keyring::{MAX_ROTATION_MS, backoff, jittered};

/// After this time, a wait ends in a notice.
pub const PATIENCE: Duration = Duration::from_secs(300);

/// How long a reader that ends after the history waits for a peer's part of it.
pub const PEER_PATIENCE: Duration = Duration::from_secs(10);

/// The time between a failed lookup of a publisher and its repetition.
pub(crate) const RETRY_AFTER: Duration = Duration::from_secs(2);

/// The longest time between two requests for a key, while a publication waits for it. So it
/// is for a fact, at the start of an outage.
pub(crate) const LONGEST_RETRY: Duration = Duration::from_secs(8);

/// Spaces the retries of a key pull by the keyring's [`backoff`], with jitter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PullRetries {
    failures: u32,
}

impl PullRetries {
    /// Counts a failure, and returns the time of the retry.
    pub(crate) fn next(&mut self, now: Instant, longest: Duration, rng: &mut Rng) -> Instant {
        self.failures = self.failures.saturating_add(1);
        let wait = backoff(self.failures, MAX_ROTATION_MS).min(longest);
        now.saturating_add(jittered(wait, rng))
    }
}

/// The state of the lookup that checks a publisher again, after its facts have waited for a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Review {
    /// The publisher needs no lookup, or the lookup has given a verdict.
    Done,
    /// The facts wait for a verdict.
    Pending,
    /// No verdict came in time, so the facts are dropped.
    Failed(DropReason),
}

/// A failure that facts are waiting out.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Delay {
    pub(crate) reason: &'static str,
    /// The time of the first failure.
    pub(crate) since: Instant,
}
