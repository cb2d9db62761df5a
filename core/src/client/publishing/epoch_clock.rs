//! Chooses the clock from which a client without a stored epoch takes its epochs.
//!
//! Only their epochs order the runs of a key. Without a stored one, a run whose clock is behind
//! would come before the previous run, so its facts would be late and no last values. The runs do
//! share their stations, and each handshake states a station's clock.
//!
//! A client therefore follows its stations if they all say that its own clock is wrong, by at most
//! five minutes. The choice must not depend on which station answers first, or stations whose
//! clocks differ would reorder the runs of a host with a steady clock. So a client that the first
//! station contradicts holds its publications until all have answered. It keeps its own clock if
//! they differ, or if one has not answered after `COMPARE_FOR`.

use crate::base::time::{Duration, Instant, Now, WallMs};
use crate::client::types::StationClocks;
use crate::wire::SKEW_MS;

/// Of several stations, those whose clocks differ by no more than this agree.
const AGREEMENT_MS: u64 = 1000;
/// How long publications wait for the other stations, after the first one has answered.
const COMPARE_FOR: Duration = Duration::from_secs(2);

impl StationClocks {
    /// Whether the stations agree with each other, and not with the `own` clock.
    fn outvote(&self, own: WallMs) -> bool {
        // A stated time is older than its arrival, so it cannot show a smaller difference.
        let margin = (self.sole_handshake).map_or(AGREEMENT_MS, |it| it.as_millis() as u64 + 1);
        let differs = |it: WallMs| (margin + 1..=SKEW_MS).contains(&it.since(own).unsigned_abs());
        self.latest <= self.earliest.saturating_add(AGREEMENT_MS)
            && differs(self.earliest)
            && differs(self.latest)
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum EpochClock {
    /// The client has had no link.
    Unknown,
    /// The client waits for its other stations until this time.
    Comparing(Instant),
    Own,
    /// The stations' clock showed this wall time at this instant.
    Stations(Now),
}

impl EpochClock {
    /// Whether no publication may leave, because its epoch can still change.
    pub(super) fn is_undecided(self) -> bool {
        matches!(self, Self::Unknown | Self::Comparing(_))
    }

    pub(super) fn poll_timeout(self) -> Option<Instant> {
        match self {
            Self::Comparing(until) => Some(until),
            _ => None,
        }
    }

    /// The choice after a handshake. Only a client that resends `may_wait`.
    pub(super) fn after_handshake(self, now: Now, clocks: StationClocks, may_wait: bool) -> Self {
        let are_followed =
            clocks.outvote(now.wall) && (may_wait || clocks.sole_handshake.is_some());
        match self {
            _ if clocks.is_complete && are_followed => {
                Self::Stations(Now::new(now.mono, clocks.latest))
            }
            Self::Stations(_) | Self::Own if !clocks.is_complete => self,
            _ if !are_followed || clocks.has_failure => Self::Own,
            Self::Unknown => Self::Comparing(now.mono.saturating_add(COMPARE_FOR)),
            _ => self,
        }
    }

    /// The time for a new epoch.
    #[inline]
    pub(super) fn read(self, now: Now) -> WallMs {
        let Self::Stations(stated) = self else {
            return now.wall;
        };
        let age = now.mono.saturating_since(stated.mono).as_millis() as u64;
        let wall = stated.wall.saturating_add(age);
        // After a suspend, the monotonic clock may have missed any time.
        match wall.since(now.wall).unsigned_abs() <= SKEW_MS {
            true => wall,
            false => now.wall,
        }
    }
}
