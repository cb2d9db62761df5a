//! Decides which link (connection) to keep when a *peer*, another station of the mesh, opens a
//! second one (WIRE.md section 9.6).
//!
//! The second link comes from a restart, from a peer that has lost the first link, or from a copy
//! of the peer. A copy must not replace the original, because the two logs would then report each
//! other's entries as lost. So the new link stays unread until the old one proves dead or alive.
//!
//! The new link, the *rival*, wins if the old one ends or is silent for `SILENCE`. It loses if the
//! peer answers a fresh `feed_sync` on the old link, and the operator then gets `key_in_use`. If
//! neither happens within `MAX_WAIT`, the station closes the rival, and the peer can dial again.

use crate::LinkId;
use crate::base::time::{Duration, Instant};

/// The time between two checks. Simultaneous dials are settled before the first.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// A running peer sends a `feed_sync` every 5 s, so a link with this much silence is dead.
const SILENCE: Duration = Duration::from_secs(10);
/// The longest wait for a verdict.
const MAX_WAIT: Duration = Duration::from_secs(20);
/// If a peer leaves a link unread for this long and then ends it as `replaced`, the link has lost
/// as a rival there. Another running station therefore has this station's key.
pub(in crate::station) const REFUSED_AFTER: Duration = Duration::from_millis(1500);

/// What becomes of a rival link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::station) enum Verdict {
    /// The old link is gone or silent.
    Wins,
    /// The peer answers on the old link.
    Loses,
    /// The old link has proved neither.
    Undecided,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Rival {
    pub(super) link: LinkId,
    since: Instant,
    pub(super) check_at: Instant,
}

impl Rival {
    pub(super) fn new(now: Instant, link: LinkId) -> Self {
        Self {
            link,
            since: now,
            check_at: now.saturating_add(CHECK_EVERY),
        }
    }

    /// Returns the verdict, or schedules the next check. `silence` is that of the old link, and
    /// `asked_at` is when the last `feed_sync` left that was answered there.
    pub(super) fn check(
        &mut self,
        now: Instant,
        silence: Duration,
        asked_at: Instant,
    ) -> Option<Verdict> {
        self.check_at = now.saturating_add(CHECK_EVERY);
        if is_dead(silence) {
            Some(Verdict::Wins)
        } else if asked_at >= self.since.saturating_add(CHECK_EVERY) {
            Some(Verdict::Loses)
        } else {
            (now.saturating_since(self.since) >= MAX_WAIT).then_some(Verdict::Undecided)
        }
    }
}

pub(super) fn is_dead(silence: Duration) -> bool {
    silence >= SILENCE
}
