//! Compares the times that a driver passes, and the sleeps that it takes, with the bed's clock.
//!
//! A test may pause a driver or set its wall clock, and both look like a mistake of the driver. So
//! a late poll and a slow wall clock count only if they happen several times in a row.

use super::duties::Breach;
use crate::{Duration, Instant, Now, WallMs};

/// How far a driver's clock may be off, and its sleep may exceed the deadline.
const SLACK: Duration = Duration::from_secs(1);
/// How often in a row a poll is late, or the wall clock is slow, before that is a breach.
const REPEATS: usize = 3;
/// The least time over which the pace of the wall clock is measured, in milliseconds.
const PACE_SPAN_MS: i64 = 2_000;

#[derive(Debug, Default)]
pub(super) struct Timing {
    /// The bed's and the driver's monotonic time at the start, because any origin is allowed.
    origins: Option<(Instant, Instant)>,
    /// It is `None` after any step but `Wait`, because a driver may block while it carries those
    /// out.
    wait: Option<Wait>,
    late_polls: usize,
    /// The bed's clocks and the driver's wall clock, when the pace was last measured.
    sample: Option<(Now, WallMs)>,
    slow_spans: usize,
}

/// The times are those of the bed's clock.
#[derive(Debug)]
struct Wait {
    since: Instant,
    deadline: Instant,
    /// Whether a call has given the endpoint work since, so that the deadline no longer holds.
    is_outdated: bool,
}

/// The driver's clocks.
impl Timing {
    pub(super) fn check_time(&mut self, now: Now, passed: Now) -> Result<(), Breach> {
        self.origins.get_or_insert((now.mono, passed.mono));
        let error = (self.to_bed_time(passed.mono).as_micros()).abs_diff(now.mono.as_micros());
        if Duration::from_micros(error) > SLACK {
            return Err(Breach::WrongMono);
        }
        self.check_wall_pace(now, passed.wall)
    }

    /// The date itself may be wrong, as on a device that boots in 1970.
    fn check_wall_pace(&mut self, now: Now, wall: WallMs) -> Result<(), Breach> {
        let (then, earlier_wall) = *self.sample.get_or_insert((now, wall));
        let awake_ms = now.mono.saturating_since(then.mono).as_millis() as i64;
        let span_ms = awake_ms.min(now.wall.since(then.wall).abs());
        if span_ms < PACE_SPAN_MS {
            return Ok(());
        }
        self.sample = Some((now, wall));
        let is_slow = (0..span_ms / 2).contains(&wall.since(earlier_wall));
        match repeats(&mut self.slow_spans, is_slow) {
            true => Err(Breach::SlowWall),
            false => Ok(()),
        }
    }

    fn to_bed_time(&self, time: Instant) -> Instant {
        let (bed, driver) = self.origins.unwrap_or_default();
        bed.saturating_add(time.saturating_since(driver))
    }
}

/// The driver's sleeps.
impl Timing {
    pub(super) fn handle_wait(&mut self, now: Instant, deadline: Instant) {
        self.wait = Some(Wait {
            since: now,
            deadline: self.to_bed_time(deadline),
            is_outdated: false,
        });
    }

    /// Notes a call that may have given the endpoint work.
    pub(super) fn handle_input(&mut self) {
        if let Some(wait) = &mut self.wait {
            wait.is_outdated = true;
        }
    }

    /// Judges a call of `Testbed::wait`, which lasts for at most `limit`.
    pub(super) fn check_sleep(&self, now: Instant, limit: Duration) -> Result<(), Breach> {
        match &self.wait {
            Some(wait) if wait.is_outdated && limit > SLACK => Err(Breach::NoPoll),
            Some(wait) if limit > wait.deadline.saturating_since(now).saturating_add(SLACK) => {
                Err(Breach::Overslept)
            }
            _ => Ok(()),
        }
    }

    /// Finds a driver that oversleeps by other means, such as `Testbed::run_for`.
    pub(super) fn check_poll(&mut self, now: Instant) -> Result<(), Breach> {
        let Some(wait) = self.wait.take().filter(|wait| wait.since < now) else {
            return Ok(());
        };
        let is_late = now.saturating_since(wait.deadline) > SLACK;
        match repeats(&mut self.late_polls, is_late) {
            true => Err(Breach::Overslept),
            false => Ok(()),
        }
    }
}

/// Counts how often in a row something has happened, and returns whether that is a breach.
fn repeats(count: &mut usize, has_happened: bool) -> bool {
    *count = if has_happened { *count + 1 } else { 0 };
    *count >= REPEATS
}
