//! Reads the operating system's monotonic and wall clocks. The core reads no clock itself, so
//! drivers pass it these values with each call.

use std::time::Duration;

use tidings::{Instant, Now, WallMs};
use web_time::Instant as Host;

/// Monotonic time since the driver started, and wall time. Dates before 1970 read as 1970.
///
/// A driver of your own passes [`now`](Self::now) to every call of its
/// [`Pump`](tidings::pump::Pump), and sleeps for [`until`](Self::until) a deadline.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Host,
}

impl Clock {
    /// Starts counting now.
    pub fn start() -> Self {
        Self { start: Host::now() }
    }

    /// Both clocks, sampled together.
    pub fn now(&self) -> Now {
        Now::new(self.mono(), wall())
    }

    pub(crate) fn mono(&self) -> Instant {
        let micros = u64::try_from(self.start.elapsed().as_micros());
        Instant::from_micros(micros.unwrap_or(u64::MAX))
    }

    /// The time left until `deadline`, or zero if it has passed.
    pub fn until(&self, deadline: Instant) -> Duration {
        deadline.saturating_since(self.mono())
    }
}

#[allow(
    clippy::disallowed_types,
    reason = "the driver's one place that reads the host's date"
)]
pub(crate) fn wall() -> WallMs {
    let since = web_time::SystemTime::now().duration_since(web_time::UNIX_EPOCH);
    let millis = since.map(|since| since.as_millis()).unwrap_or_default();
    WallMs::new(u64::try_from(millis).unwrap_or(u64::MAX))
}
