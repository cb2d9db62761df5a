//! Computes when a member requests the next encryption key of a group of topics, and how long it
//! waits after a failed request.
//!
//! The next key should arrive before the current one stops encrypting. The times have random
//! jitter, so that the members do not all call the key distributor at once.

use super::KeyPeriod;
use crate::base::time::{Duration, WallMs};

/// The timeout of a key request. A client that pulls its keys allows this time for each step.
pub const PULL_PATIENCE: Duration = Duration::from_secs(15);
/// The wait after a first failure.
const FIRST_BACKOFF_MS: u64 = 1000;

/// Returns the time to request the next period, within the last third of `newest` and before its
/// end.
///
/// `draw` is a random number that spreads the members' requests over that window.
pub fn repull_at(newest: &KeyPeriod, draw: u64) -> WallMs {
    repull_between(newest.issued_at, newest.publish_until, draw)
}

pub(super) fn repull_between(issued_at: WallMs, publish_until: WallMs, draw: u64) -> WallMs {
    let rotation = u64::try_from(publish_until.since(issued_at)).unwrap_or(0);
    let window = rotation / 3;
    let into = ((u128::from(window) * u128::from(draw)) >> 64) as u64;
    publish_until.saturating_sub(window).saturating_add(into)
}

/// Returns the minimum delay between an answer and the next request: a tenth of the refresh window.
///
/// A distributor with a slow clock does not have the next period yet. The delay prevents a busy
/// loop.
pub fn shortest_wait(rotation_ms: u64) -> Duration {
    Duration::from_millis(rotation_ms / 30)
}

/// Returns the retry delay. It starts at 1 s and doubles with each failure, up to a third of the
/// rotation.
pub fn backoff(failures: u32, rotation_ms: u64) -> Duration {
    let most = (rotation_ms / 3).max(FIRST_BACKOFF_MS);
    let doubled = 1u64.checked_shl(failures.saturating_sub(1));
    let waits = doubled.map_or(u64::MAX, |doubled| doubled.saturating_mul(FIRST_BACKOFF_MS));
    Duration::from_millis(waits.min(most))
}

/// Shortens a wait by up to half, so that members which have failed together retry apart.
#[cfg(feature = "alloc")]
pub(crate) fn jittered(wait: Duration, rng: &mut crate::base::rng::Rng) -> Duration {
    let millis = wait.as_millis() as u64;
    Duration::from_millis(rng.between(millis / 2, millis))
}
