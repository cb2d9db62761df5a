//! A wall clock that distrusts sudden jumps, so that a wrong time cannot expire stored data early.
//!
//! A wall clock that has jumped may be wrong, and a wrong clock at startup looks like a long
//! downtime. A new time is therefore *trusted* only after it has run steadily for an hour. Until
//! then, `SettledClock` continues the last trusted time with the monotonic clock.

use crate::base::time::{Duration, Instant, Now, WallMs};

/// The reason in the diagnostic which reports that an untrusted time has postponed an expiry.
pub(crate) const EXPIRY_HELD: &str = "expiry_held";

const SETTLE_AFTER: Duration = Duration::from_secs(3600);
/// A step of the wall clock up to this size is trusted at once, in milliseconds.
const TOLERANCE_MS: u64 = 10_000;

#[derive(Clone, Copy, Debug)]
pub(crate) struct SettledClock {
    /// The trusted time at the last reading.
    settled: Now,
    /// The wall clock at the last reading.
    wall: WallMs,
    /// When the wall clock will be trusted again, unless it jumps. `None` while it is trusted.
    settles_at: Option<Instant>,
}

impl SettledClock {
    /// `known` is a time that has certainly passed, such as the last trusted one before a restart.
    pub(crate) fn new(now: Now, known: WallMs) -> Self {
        let mut clock = Self {
            settled: Now::new(now.mono, known),
            wall: known,
            settles_at: None,
        };
        clock.advance(now);
        clock
    }

    /// Takes a reading of both clocks. The hour starts at the first reading that shows a jump.
    #[inline]
    pub(crate) fn advance(&mut self, now: Now) {
        // Round each instant instead of their difference, so that frequent readings lose no time.
        let millis = |at: Instant| at.as_micros() / 1000;
        let elapsed = millis(now.mono).saturating_sub(millis(self.settled.mono));
        let continues = |earlier: WallMs| {
            let step = now.wall.since(earlier.saturating_add(elapsed));
            step.unsigned_abs() <= TOLERANCE_MS
        };
        self.settles_at = match self.settles_at {
            _ if continues(self.settled.wall) => None,
            Some(at) if continues(self.wall) => (now.mono < at).then_some(at),
            _ => Some(now.mono.saturating_add(SETTLE_AFTER)),
        };
        let wall = match self.settles_at {
            Some(_) => self.settled.wall.saturating_add(elapsed),
            None => now.wall,
        };
        (self.settled, self.wall) = (Now::new(now.mono, wall), now.wall);
    }

    /// Whether the wall clock is trusted.
    pub(crate) fn is_settled(&self) -> bool {
        self.settles_at.is_none()
    }

    /// The trusted time.
    pub(crate) fn time(&self) -> WallMs {
        self.settled.wall
    }

    /// The wall clock at the last reading, trusted or not.
    pub(crate) fn wall(&self) -> WallMs {
        self.wall
    }

    /// The earlier of the trusted time and the wall clock. It has passed whichever of them is
    /// right, so use it to decide what to delete.
    pub(crate) fn passed(&self) -> WallMs {
        self.settled.wall.min(self.wall)
    }

    /// When to check again whether `time` has passed. `None` if it has.
    pub(crate) fn wait_for(&self, time: WallMs) -> Option<Instant> {
        let wait = u64::try_from(time.since(self.passed())).ok()?;
        let at = self.settled.mono.saturating_add_millis(wait);
        (wait > 0).then(|| self.settles_at.map_or(at, |settles_at| settles_at.min(at)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;
    const START: u64 = 1000 * HOUR;

    /// Returns the time that has passed, after a reading whose wall clock is `ahead` of the truth.
    fn read(clock: &mut SettledClock, elapsed: u64, ahead: i64) -> u64 {
        let wall = WallMs::new((START + elapsed).strict_add_signed(ahead));
        clock.advance(Now::new(Instant::from_millis(elapsed), wall));
        clock.passed().as_millis()
    }

    fn started(known: u64) -> SettledClock {
        let now = Now::new(Instant::ORIGIN, WallMs::new(START));
        SettledClock::new(now, WallMs::new(known))
    }

    #[test]
    fn a_jump_counts_only_after_it_has_held_for_an_hour() {
        let (clock, ahead) = (&mut started(START), 100 * HOUR);
        assert_eq!(read(clock, 1, ahead as i64), START + 1);
        assert_eq!(read(clock, 2, 0), START + 2);
        assert!(clock.is_settled());
        assert_eq!(read(clock, 3, ahead as i64), START + 3);
        // A second jump starts the hour again.
        assert_eq!(read(clock, HOUR, 2 * ahead as i64), START + HOUR);
        assert_eq!(
            read(clock, 2 * HOUR - 1, 2 * ahead as i64),
            START + 2 * HOUR - 1
        );
        assert_eq!(
            read(clock, 2 * HOUR, 2 * ahead as i64),
            START + 2 * HOUR + 2 * ahead
        );
    }

    #[test]
    fn a_clock_that_goes_back_delays_deletion_at_once() {
        let clock = &mut started(START);
        assert_eq!(read(clock, 5, -(HOUR as i64)), START + 5 - HOUR);
        assert_eq!(clock.time().as_millis(), START + 5);
    }

    #[test]
    fn a_long_stop_is_a_jump() {
        let clock = &mut started(START - 50 * HOUR);
        let wait = clock.wait_for(WallMs::new(START));
        assert_eq!(wait, Some(Instant::from_millis(HOUR)));
        assert_eq!(read(clock, HOUR - 1, 0), START - 49 * HOUR - 1);
        assert_eq!(read(clock, HOUR, 0), START + HOUR);
        assert_eq!(clock.wait_for(WallMs::new(START + HOUR)), None);
    }
}
