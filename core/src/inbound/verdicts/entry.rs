//! The cached verdict on whether a subscriber accepts one publisher, with its expiry and any
//! membership lookup in progress.
//!
//! An entry of the `VerdictCache` starts with a lookup and no verdict, and the answer makes it
//! `Admitted` or `Refused`. An admission can have a lookup too, which refreshes it. Once it is seen
//! to have ended, it becomes `Expired`, so that setting the wall clock back cannot revive it.

use crate::base::time::{Instant, Now, WallMs};
use crate::code::SourceRefusal;

/// The end of a verdict. It expires as soon as either clock reaches its value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Expiry {
    pub(super) mono: Instant,
    pub(super) wall: WallMs,
}

impl Expiry {
    /// Expires after `millis`, or at `until` if that is earlier.
    pub(super) fn after(now: Now, millis: u64, until: WallMs) -> Self {
        let left = until.as_millis().saturating_sub(now.wall.as_millis());
        Self {
            mono: now.mono.saturating_add_millis(millis.min(left)),
            wall: now.wall.saturating_add(millis).min(until),
        }
    }

    #[inline]
    pub(super) fn is_expired(&self, now: Now) -> bool {
        self.is_within(now, 0)
    }

    /// Whether at most `millis` remain.
    #[inline]
    pub(super) fn is_within(&self, now: Now, millis: u64) -> bool {
        now.mono.saturating_add_millis(millis) >= self.mono
            || now.wall.saturating_add(millis) >= self.wall
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Verdict {
    Admitted(Expiry),
    /// The admission has expired. The publisher counts as known until this time.
    Expired(Instant),
    None,
    Refused(Expiry, SourceRefusal),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PendingLookup {
    pub(super) turn: u32,
    pub(super) deadline: Instant,
    /// Whether the deadline applies.
    pub(super) timed: bool,
    /// The number of facts that wait for the lookup.
    pub(super) held: u32,
}

/// The state of one publisher. Every entry is in at least one list: admissions, refusals or pending
/// lookups.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) verdict: Verdict,
    pub(super) lookup: Option<PendingLookup>,
    /// The earliest time for the next refresh.
    pub(super) next_refresh: Instant,
}

impl Entry {
    pub(super) const NEW: Self = Self {
        verdict: Verdict::None,
        lookup: None,
        next_refresh: Instant::ORIGIN,
    };

    /// Whether the entry no longer affects any decision.
    pub(super) fn is_obsolete(&self, now: Now, known_for: u64) -> bool {
        let expired = match self.verdict {
            Verdict::Admitted(end) => end.mono.saturating_add_millis(known_for) <= now.mono,
            Verdict::Expired(until) => until <= now.mono,
            Verdict::Refused(end, _) => end.is_expired(now),
            Verdict::None => true,
        };
        expired && self.lookup.is_none()
    }

    /// Marks an admission as expired for good. The publisher stays known for `known_for` ms.
    pub(super) fn expire(&mut self, known_for: u64) {
        if let Verdict::Admitted(end) = self.verdict {
            let until = end.mono.saturating_add_millis(known_for);
            self.verdict = Verdict::Expired(until);
        }
    }
}
