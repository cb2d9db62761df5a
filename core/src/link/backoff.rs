//! The delay before a station is dialled again, or a refused subscription is requested again.
//!
//! Each delay is random, so that nodes which have lost a station together do not return together.
//! Its upper bound grows with the previous delay, up to `MAX_DELAY`. A link resets the backoff only
//! if it has lasted as long as the delay before it, so a station that accepts links and drops them
//! at once is not dialled at full speed.

use core::time::Duration;

use crate::base::rng::Rng;

const MIN_DELAY: Duration = Duration::from_millis(250);
/// The shortest delay if the station is full or draining and another station is connected.
const MIN_DELAY_UNAVAILABLE: Duration = Duration::from_secs(5);
const MAX_DELAY: Duration = Duration::from_secs(30);
/// The largest ratio between a delay and the previous one.
const GROWTH: u64 = 3;

/// The longest delay that can follow an outage of this length.
#[cfg(feature = "alloc")]
pub(crate) fn longest_after(outage: Duration) -> Duration {
    outage.saturating_mul(GROWTH as u32).min(MAX_DELAY)
}

/// Backoff with decorrelated jitter. Each station has its own random generator.
#[derive(Clone, Debug)]
pub(crate) struct Backoff {
    jitter: Rng,
    wait: Duration,
}

impl Backoff {
    pub(crate) const fn new(jitter: Rng) -> Self {
        Self {
            jitter,
            wait: MIN_DELAY,
        }
    }

    /// Returns the next delay. `uptime` is how long the last link was established, or zero.
    ///
    /// An uptime at least as long as the previous delay resets the backoff.
    pub(crate) fn after(&mut self, uptime: Duration, prefer_others: bool) -> Duration {
        if uptime >= self.wait {
            self.wait = MIN_DELAY;
        }
        let least = if prefer_others {
            MIN_DELAY_UNAVAILABLE
        } else {
            MIN_DELAY
        };
        let most = (self.wait.max(least).as_millis() as u64).saturating_mul(GROWTH);
        let wait = self.jitter.between(least.as_millis() as u64, most);
        self.wait = Duration::from_millis(wait).min(MAX_DELAY);
        self.wait
    }
}
