//! Compares the times that a driver passes, and the sleeps that it takes, with the bed's clock.

use super::duties::Breach;
use crate::{Duration, Instant, Now};

/// How far a driver's clock may be off, and its sleep may exceed the deadline.
const SLACK: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Timing {
    /// The bed's and the driver's monotonic time at the start, because any origin is allowed.
    origins: Option<(Instant, Instant)>,
    /// When the driver must poll again, by the bed's clock. It is `None` after any step but `Wait`,
    /// because a driver may block while it carries those out.
    deadline: Option<Instant>,
}

impl Timing {
    pub(super) fn check_time(&mut self, now: Now, passed: Now) -> Result<(), Breach> {
        self.origins.get_or_insert((now.mono, passed.mono));
        let error = (self.to_bed_time(passed.mono).as_micros()).abs_diff(now.mono.as_micros());
        match Duration::from_micros(error) > SLACK {
            true => Err(Breach::WrongMono),
            false => Ok(()),
        }
    }

    pub(super) fn handle_poll(&mut self) {
        self.deadline = None;
    }

    pub(super) fn handle_wait(&mut self, deadline: Instant) {
        self.deadline = Some(self.to_bed_time(deadline));
    }

    pub(super) fn check_sleep(&self, now: Instant, limit: Duration) -> Result<(), Breach> {
        let latest = self.deadline.map(|it| it.saturating_add(SLACK));
        match latest.is_some_and(|it| now.saturating_add(limit) > it && !limit.is_zero()) {
            true => Err(Breach::Overslept),
            false => Ok(()),
        }
    }

    fn to_bed_time(&self, time: Instant) -> Instant {
        let (bed, driver) = self.origins.unwrap_or_default();
        bed.saturating_add(time.saturating_since(driver))
    }
}
