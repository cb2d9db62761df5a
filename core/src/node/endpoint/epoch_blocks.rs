//! Keeps a restarted publisher from reusing the numbers of an earlier run, because subscribers
//! would drop its new publications as copies.
//!
//! Each publication carries an *epoch*, a number near the wall time that tells the publisher's runs
//! apart. A publisher reserves epochs in blocks, and this file chooses the next block, so that the
//! blocks never overlap among the runs and processes of one key.

use crate::WallMs;

/// The epochs in a block, which are 4 ms of the clock.
pub const BLOCK: u64 = 4_000;
/// A block begins at random within this many microseconds after the clock, if they are free.
pub const SPREAD: u64 = 1_000_000;
/// The spread that remains when other runs have taken those epochs.
pub const LEAST_SPREAD: u64 = 16_000;
/// A stored epoch that is this many microseconds ahead shows that a clock is or was wrong.
pub const WRONG_CLOCK: u64 = 3_600_000_000;
/// The exclusive upper bound of epochs.
pub const LIMIT: u64 = 1 << 53;

/// Returns the end of a new block, which begins after `stored` and no earlier than `needed`.
///
/// A snapshot turns back both the store and the clock, so the block also skips a `random`
/// number of epochs. A subscriber would otherwise take its publications for copies of an
/// earlier run's. The skips of quick runs add up, so they shrink as the store gets ahead of the
/// clock.
pub fn next_block(stored: u64, needed: u64, wall: WallMs, random: u64) -> u64 {
    let clock = wall.as_millis().saturating_mul(1000);
    let used = stored.max(needed).max(clock);
    let spread = match used - clock {
        WRONG_CLOCK.. => SPREAD,
        lead => SPREAD.saturating_sub(lead).max(LEAST_SPREAD),
    };
    used.saturating_add(random % spread + BLOCK).min(LIMIT - 1)
}
