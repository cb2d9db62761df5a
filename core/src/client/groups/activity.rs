//! Records how an application publishes to a group of encrypted topics, so that an idle member can
//! stop refreshing the group's keys and save that traffic.
//!
//! A publishing call that cannot wait needs a current key at any moment, so the member must check
//! its distributor (the key service) and refresh its keys on timers. A call that can wait does both
//! on demand, so the member may be *quiet* in between. One non-blocking call ends that for as long
//! as the group is joined, and a member whose kind of calls is unknown is not quiet either.
//! `joined/upkeep.rs` makes those decisions from this record.

use crate::{Duration, Instant};

/// A publisher refreshes its keys for this long after its last publication. Within the default
/// rotation, that covers the time from the request for the next key to its first use.
const ACTIVE_FOR: Duration = Duration::from_secs(300);

/// The kinds of calls that an application has made. The greatest one counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CallKind {
    #[default]
    Unknown,
    Waiting,
    NonBlocking,
}

#[derive(Debug, Default)]
pub(super) struct Activity {
    calls: CallKind,
    /// When a publication last asked for the key.
    pub(super) sealed_at: Option<Instant>,
}

impl Activity {
    /// Records a call. Returns whether its kind is greater than that of every earlier one.
    #[inline]
    pub(super) fn record(&mut self, kind: CallKind) -> bool {
        let is_new = kind > self.calls;
        self.calls = self.calls.max(kind);
        is_new
    }

    /// Whether every publication can wait for a check and for its key.
    #[inline]
    pub(super) fn can_wait(&self) -> bool {
        self.calls == CallKind::Waiting
    }

    /// Whether a publication has asked for the key within `ACTIVE_FOR`.
    #[inline]
    pub(super) fn is_sealing(&self, now: Instant) -> bool {
        self.sealed_at
            .is_some_and(|at| now < at.saturating_add(ACTIVE_FOR))
    }
}
