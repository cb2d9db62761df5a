//! Corrects a wrong clock with the date of a fresh invitation, if a station agrees.
//!
//! Neither suffices alone. An invitation may come from a cache, and a station that could set the
//! clock could pass old facts off as new.
//!
//! An invitation whose date is more than `AGREEMENT_MS` from the node's time therefore only
//! *proposes* an offset, which takes effect when a station's clock *confirms* it. Until then the
//! node keeps its time. If the host sleeps or its clock is set, the proposal is discarded. The
//! monotonic clock is never changed.

use tidings::{Now, WallMs};

/// Two clocks agree if they differ by at most this many milliseconds.
const AGREEMENT_MS: u64 = 60_000;
/// The host's two clocks drift apart by more than this only in a sleep or a step.
const SLEEP_MS: u64 = 10_000;

/// Its methods take the time of the host's clocks.
#[derive(Debug)]
pub(crate) struct Correction {
    /// The milliseconds to add to the host's wall clock.
    offset: i64,
    /// The offset that waits for a station's agreement.
    proposed: Option<i64>,
    last: Now,
}

impl Correction {
    pub(crate) fn new(host: Now) -> Self {
        Self {
            offset: 0,
            proposed: None,
            last: host,
        }
    }

    pub(crate) fn apply(&self, host: Now) -> Now {
        Now::new(host.mono, shifted(host.wall, self.offset_at(host)))
    }

    /// If the host's clock jumps by about the offset, it has been set right, and needs no offset
    /// any more. Keeping the old one until the next invitation would make the time wrong, and keys
    /// would expire.
    fn offset_at(&self, host: Now) -> i64 {
        match self.jump(host) {
            Some(jump) if jump.abs_diff(self.offset) <= AGREEMENT_MS => 0,
            _ => self.offset,
        }
    }

    /// How far the wall clock has moved apart from the monotonic one, since `has_slept`.
    fn jump(&self, host: Now) -> Option<i64> {
        let waited = host.mono.saturating_since(self.last.mono).as_millis() as i64;
        let jump = host.wall.since(self.last.wall).saturating_sub(waited);
        (jump.unsigned_abs() > SLEEP_MS).then_some(jump)
    }

    /// Takes the date of an invitation that has just arrived.
    pub(crate) fn propose(&mut self, host: Now, issued: WallMs) {
        // The host's clock is the more exact one, because an invitation takes time to arrive.
        let (is_right, needs_none) = (
            agree(issued, self.apply(host).wall),
            agree(issued, host.wall),
        );
        self.proposed = (!is_right).then(|| match needs_none {
            true => 0,
            false => issued.since(host.wall),
        });
    }

    /// Adopts the proposal if one of these clocks agrees with it. Returns whether it did.
    pub(crate) fn confirm(
        &mut self,
        host: Now,
        stations: impl IntoIterator<Item = WallMs>,
    ) -> bool {
        let confirmed = self.proposed.take_if(|offset| {
            let time = shifted(host.wall, *offset);
            stations.into_iter().any(|station| agree(station, time))
        });
        self.offset = confirmed.unwrap_or(self.offset);
        confirmed.is_some()
    }

    /// Whether the host has slept since the last call. A step of its wall clock looks the same.
    pub(crate) fn has_slept(&mut self, host: Now) -> bool {
        let has_slept = self.jump(host).is_some();
        (self.offset, self.last) = (self.offset_at(host), host);
        self.proposed.take_if(|_| has_slept);
        has_slept
    }
}

fn agree(one: WallMs, other: WallMs) -> bool {
    one.since(other).unsigned_abs() <= AGREEMENT_MS
}

fn shifted(wall: WallMs, offset: i64) -> WallMs {
    WallMs::new(wall.as_millis().saturating_add_signed(offset))
}

#[cfg(test)]
mod tests {
    use tidings::Instant;

    use super::*;

    const NOON: u64 = 43_200;

    fn wall(seconds: u64) -> WallMs {
        WallMs::new(seconds * 1000)
    }

    fn host(mono: u64, seconds: u64) -> Now {
        Now::new(Instant::from_millis(mono * 1000), wall(seconds))
    }

    #[test]
    fn the_time_is_that_of_the_invitation_only_if_a_station_agrees() {
        for (own, issued, station, expected) in [
            (NOON + 360, NOON, NOON + 60, NOON),
            (NOON - 18_000, NOON, NOON - 60, NOON),
            (NOON + 360, NOON, NOON + 61, NOON + 360),
            // The invitation comes from a cache.
            (NOON, NOON - 600, NOON, NOON),
            // The station alone is wrong.
            (NOON, NOON, NOON - 600, NOON),
            (NOON + 60, NOON, NOON, NOON + 60),
        ] {
            let (now, mut correction) = (host(0, own), Correction::new(host(0, own)));
            correction.propose(now, wall(issued));
            assert!(!correction.confirm(now, []));
            assert_eq!(correction.confirm(now, [wall(station)]), expected != own);
            assert!(!correction.confirm(now, [wall(station)]));
            assert_eq!(correction.apply(now).wall, wall(expected));
        }
    }

    #[test]
    fn a_clock_that_is_set_right_loses_its_correction() {
        let mut correction = Correction::new(host(0, NOON + 360));
        correction.propose(host(0, NOON + 360), wall(NOON));
        assert!(!correction.has_slept(host(5, NOON + 365)));
        assert!(correction.confirm(host(5, NOON + 365), [wall(NOON + 5)]));
        // A sleep of an hour changes nothing.
        assert!(correction.has_slept(host(6, NOON + 3965)));
        assert_eq!(
            correction.apply(host(6, NOON + 3965)).wall,
            wall(NOON + 3605)
        );
        let now = host(9, NOON + 3608);
        assert_eq!(correction.apply(now), now);
        assert!(correction.has_slept(now));
        assert_eq!(correction.apply(now), now);
    }

    #[test]
    fn a_proposal_ends_with_a_sleep() {
        let mut correction = Correction::new(host(0, NOON));
        correction.propose(host(0, NOON), wall(NOON - 600));
        assert!(correction.has_slept(host(1, NOON + 600)));
        assert!(!correction.confirm(host(1, NOON + 600), [wall(NOON)]));
    }
}
