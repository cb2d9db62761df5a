//! Keeps a restarted publisher from reusing the numbers of an earlier run, because subscribers
//! would drop its new publications as copies.
//!
//! Each publication carries an *epoch*, a number near the wall time that tells the publisher's runs
//! apart. A publisher reserves epochs in blocks, and this file chooses the next block, so that the
//! blocks never overlap among the runs and processes of one key.

use crate::WallMs;
use crate::rules::epoch_spread::spread;
pub use crate::rules::epoch_spread::{LEAST_SPREAD, SPREAD, WRONG_CLOCK};

/// The epochs in a block, which are 4 ms of the clock.
pub const BLOCK: u64 = 4_000;
/// The exclusive upper bound of epochs.
pub const LIMIT: u64 = 1 << 53;

/// Returns the end of a new block, which begins after `stored` and no earlier than `needed`.
///
/// The block also skips a `random` number of epochs, so that a run from a snapshot gets another.
pub fn next_block(stored: u64, needed: u64, wall: WallMs, random: u64) -> u64 {
    let clock = wall.as_millis().saturating_mul(1000);
    let used = stored.max(needed).max(clock);
    let offset = random % spread(used, wall);
    used.saturating_add(offset + BLOCK).min(LIMIT - 1)
}
