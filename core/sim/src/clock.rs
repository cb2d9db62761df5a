//! The monotonic and wall clocks of one host. Both can deviate from the simulator's true time.

use alloc::vec::Vec;

pub(super) use tidings::internal::fakes::START;
use tidings::{Duration, Instant, Now, WallMs};

/// The clocks of one host.
#[derive(Debug)]
pub(super) struct Clock {
    /// The total time for which the monotonic clock was stopped.
    stood: Duration,
    /// Wall clock offsets in milliseconds, each with its start time. Sorted and never empty.
    walls: Vec<(Instant, i64)>,
    /// The start of the current suspend, and whether it stops the monotonic clock.
    asleep: Option<(Instant, bool)>,
    /// The start and end of each earlier suspend.
    slept: Vec<(Instant, Instant)>,
}

impl Default for Clock {
    fn default() -> Self {
        Self {
            stood: Duration::ZERO,
            walls: alloc::vec![(Instant::ORIGIN, 0)],
            asleep: None,
            slept: Vec::new(),
        }
    }
}

impl Clock {
    /// Reads both clocks.
    pub(super) fn now(&self, true_time: Instant) -> Now {
        let stood = self.stood.as_micros() as u64;
        let mono = Instant::from_micros(true_time.as_micros().saturating_sub(stood));
        Now::new(mono, self.wall(true_time))
    }

    /// Returns the wall time at a current or past true time.
    pub(super) fn wall(&self, true_time: Instant) -> WallMs {
        let mut before = self.walls.iter().rev();
        let found = before.find(|(since, _)| *since <= true_time);
        shown(true_time, found.map_or(0, |(_, ahead)| *ahead))
    }

    /// Returns the true time at which the monotonic clock shows `mono`.
    pub(super) fn true_time(&self, mono: Instant) -> Instant {
        mono.saturating_add(self.stood)
    }

    pub(super) fn step_wall(&mut self, true_time: Instant, millis: i64) {
        let (since, ahead) = self.walls[self.walls.len() - 1];
        let ahead = ahead.saturating_add(millis);
        if since == true_time {
            self.walls.pop();
        }
        self.walls.push((true_time, ahead));
    }

    pub(super) fn is_asleep(&self) -> bool {
        self.asleep.is_some()
    }

    pub(super) fn sleep(&mut self, true_time: Instant, mono_stands: bool) {
        self.asleep.get_or_insert((true_time, mono_stands));
    }

    pub(super) fn wake(&mut self, true_time: Instant) {
        if let Some((since, mono_stands)) = self.asleep.take() {
            self.slept.push((since, true_time));
            if mono_stands {
                self.stood += true_time.saturating_since(since);
            }
        }
    }

    /// Returns the total time spent suspended since `then`.
    pub(super) fn slept_since(&self, then: Instant) -> Duration {
        let slept = self.slept.iter();
        let slept = slept.map(|(from, to)| to.saturating_since(then.max(*from)));
        slept.fold(Duration::ZERO, |all, one| all + one)
    }

    /// Whether the wall clock was ever stepped.
    pub(super) fn was_stepped(&self) -> bool {
        self.walls.len() > 1
    }

    /// Returns the sum of all forward steps of the wall clock.
    pub(super) fn forward_steps(&self) -> Duration {
        let steps = self
            .walls
            .windows(2)
            .map(|two| two[1].1.saturating_sub(two[0].1));
        Duration::from_millis(steps.map(|step| step.max(0).unsigned_abs()).sum())
    }

    /// Returns the range of true times that a reported wall time can mean, in milliseconds since
    /// the start. The clock may have been stepped between the event and its report.
    pub(super) fn true_range(&self, wall: WallMs, true_time: Instant) -> (i64, i64) {
        let told = self.walls.iter().filter(|(since, _)| *since <= true_time);
        let at = told.map(|(_, ahead)| wall.since(START).saturating_sub(*ahead));
        at.fold((i64::MAX, i64::MIN), |(low, high), at| {
            (low.min(at), high.max(at))
        })
    }
}

fn shown(true_time: Instant, ahead: i64) -> WallMs {
    let elapsed = true_time.as_micros() / 1000;
    WallMs::new(
        START
            .as_millis()
            .saturating_add(elapsed)
            .saturating_add_signed(ahead),
    )
}
