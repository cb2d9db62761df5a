//! How far a publisher with a stored epoch moves each new epoch ahead, at random.
//!
//! A snapshot turns back both the stored epoch and the clock. Without a random offset, the next run
//! would repeat an epoch, and subscribers would drop its publications as copies.

use crate::WallMs;

/// A new epoch lies at random within this many microseconds after the clock, if they are free.
pub const SPREAD: u64 = 1_000_000;
/// The spread that remains when other runs have taken those epochs.
pub const LEAST_SPREAD: u64 = 16_000;
/// A stored epoch that is this many microseconds ahead shows that a clock is or was wrong.
pub const WRONG_CLOCK: u64 = 3_600_000_000;

/// The exclusive bound of the offset to add to `epoch`, which is at most `SPREAD`. The offsets of
/// quick runs add up, so they shrink as the epoch gets ahead of the clock.
pub(crate) fn spread(epoch: u64, wall: WallMs) -> u64 {
    match epoch.saturating_sub(wall.as_millis().saturating_mul(1000)) {
        WRONG_CLOCK.. => SPREAD,
        lead => SPREAD.saturating_sub(lead).max(LEAST_SPREAD),
    }
}
