//! How an application uses a group, which decides whether the member may be quiet.
//!
//! A call that cannot wait needs a checked key at any moment, so the member polls its distributor
//! and refreshes its keys. A waiting call can do both when it comes.

use crate::{Duration, Instant};

/// A publisher refreshes its keys for this long after its last publication. Within the default
/// rotation, that covers the time from the request for the next key to its first use.
const ACTIVE_FOR: Duration = Duration::from_secs(300);

/// The kinds of calls that an application has made. The greatest one counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Calls {
    #[default]
    Unknown,
    Waiting,
    NonBlocking,
}

#[derive(Debug, Default)]
pub(super) struct Activity {
    calls: Calls,
    /// When a publication last asked for the key.
    pub(super) sealed_at: Option<Instant>,
}

impl Activity {
    /// Records a call. Returns whether it is the first of its kind that counts.
    #[inline]
    pub(super) fn record(&mut self, kind: Calls) -> bool {
        let is_new = kind > self.calls;
        self.calls = self.calls.max(kind);
        is_new
    }

    /// Whether every publication can wait for a check and for its key.
    #[inline]
    pub(super) fn can_wait(&self) -> bool {
        self.calls == Calls::Waiting
    }

    #[inline]
    pub(super) fn is_sealing(&self, now: Instant) -> bool {
        self.sealed_at
            .is_some_and(|at| now < at.saturating_add(ACTIVE_FOR))
    }
}
