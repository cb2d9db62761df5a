//! Lengthens a node's timeouts for a station (server) after they have expired, so that it can
//! connect over a very slow network.
//!
//! A timeout that is too short for a network ends every attempt, so the node would never get
//! through. Each time that a timeout ends an attempt, it therefore triples for that station, up to
//! `LONGEST`. It returns to its default once a link has worked for `SUCCESS`.

use crate::base::time::Duration;

/// With this, a node still notices a dead link within two minutes of a request.
pub(crate) const LONGEST: Duration = Duration::from_secs(90);
/// How long a link must work before the timeouts return to their defaults.
pub(crate) const SUCCESS: Duration = Duration::from_secs(5 * 60);
const FACTOR: u32 = 3;

/// How often a timeout has ended an attempt since the last success.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Growth(u8);

impl Growth {
    pub(crate) const ONCE: Self = Self(1);

    pub(crate) fn grow(&mut self) {
        self.0 = self.0.saturating_add(1);
    }

    pub(crate) fn has_grown(self) -> bool {
        self.0 > 0
    }

    /// The present value of a timeout. A default above `LONGEST` stays as it is.
    pub(crate) fn apply(self, default: Duration) -> Duration {
        let grown = default.saturating_mul(FACTOR.saturating_pow(self.0.into()));
        grown.min(LONGEST).max(default)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_triples_up_to_ninety_seconds() {
        let mut growth = Growth::default();
        for expected in [10, 30].into_iter().chain([90; 300]) {
            assert_eq!(growth.apply(Duration::from_secs(10)).as_secs(), expected);
            assert_eq!(growth.apply(Duration::from_secs(600)).as_secs(), 600);
            growth.grow();
        }
    }
}
