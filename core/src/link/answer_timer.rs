//! Times a node's wait for a frame that a station owes, such as the answer to a request.
//!
//! A node must not blame its station for a delay of its own. So the timer counts only the time in
//! which the node reads the link, because during a pause the frame may already be in the socket.
//! And if a check runs more than `LATE` behind its schedule, the process was probably suspended, so
//! the wait gets at least `GRACE` from then on. That happens once per wait.
//!
//! The timer only computes. When `check` says that the time is up, its owner decides what fails.

use crate::base::time::{Duration, Instant};

/// How long a station may owe a frame before the client closes the link, unless that has grown.
pub(crate) const STATION_TIMEOUT: Duration = Duration::from_secs(30);

/// A timer that fires later than this indicates that the process was not running.
const LATE: Duration = Duration::from_secs(1);

/// The time allowed after a late timer. It exceeds the 10 s between `progress` frames, because the
/// station may have been suspended too.
const GRACE: Duration = Duration::from_secs(15);

/// The current time, with the pauses of one link.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadClock {
    pub(crate) now: Instant,
    pub(crate) paused_total: Duration,
    pub(crate) is_paused: bool,
}

/// One wait. Its owner schedules a check, and restarts the wait without moving that check.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AnswerTimer {
    start: ReadClock,
    had_grace: bool,
}

impl AnswerTimer {
    pub(crate) fn start(start: ReadClock) -> Self {
        Self {
            start,
            had_grace: false,
        }
    }

    /// Adds time to the wait.
    #[cfg(feature = "alloc")]
    pub(super) fn postpone(&mut self, by: Duration) {
        self.start.now = self.start.now.saturating_add(by);
    }

    /// Runs the check scheduled for `due`. Returns the next one, or `None` if `timeout` has passed.
    pub(crate) fn check(
        &mut self,
        clock: ReadClock,
        due: Instant,
        timeout: Duration,
    ) -> Option<Instant> {
        let paused = clock.paused_total.saturating_sub(self.start.paused_total);
        let waited = clock
            .now
            .saturating_since(self.start.now)
            .saturating_sub(paused);
        let mut left = timeout.saturating_sub(waited);
        if clock.is_paused {
            // The remainder does not shrink during a pause, so a short one would cause a busy loop.
            left = left.max(LATE);
        } else if left < GRACE && clock.now.saturating_since(due) > LATE && !self.had_grace {
            (left, self.had_grace) = (GRACE, true);
        }
        (!left.is_zero()).then(|| clock.now.saturating_add(left))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Instant {
        Instant::from_millis(millis)
    }

    fn clock(millis: u64, paused_ms: u64, is_paused: bool) -> ReadClock {
        ReadClock {
            now: at(millis),
            paused_total: Duration::from_millis(paused_ms),
            is_paused,
        }
    }

    #[test]
    fn a_late_timer_gets_one_grace_period() {
        let mut timer = AnswerTimer::start(clock(0, 0, false));
        let mut check = |now, due| timer.check(clock(now, 0, false), at(due), STATION_TIMEOUT);
        assert_eq!(check(100_000, 30_000), Some(at(115_000)));
        assert_eq!(check(200_000, 115_000), None);
    }

    #[test]
    fn a_pause_just_before_the_deadline_causes_no_busy_loop() {
        let mut timer = AnswerTimer::start(clock(0, 0, false));
        let mut check = |clock: ReadClock| timer.check(clock, clock.now, STATION_TIMEOUT);
        assert_eq!(check(clock(30_000, 1, true)), Some(at(31_000)));
        assert_eq!(check(clock(31_000, 1001, false)), Some(at(31_001)));
        assert_eq!(check(clock(31_001, 1001, false)), None);
    }
}
