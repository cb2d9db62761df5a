//! Decides how often a driver automatically saves a reader's *position*, the record of how far it
//! has read, from which it resumes after a restart.
//!
//! A position grows with the number of publishers and topics that the reader follows. Larger
//! positions are saved less often, which limits the load on the disk, but repeats more publications
//! after a crash.

use crate::Duration;
use crate::wire::PositionsLayout;

/// Without a commit, only the stations' progress changes. A position then waits one interval for
/// each this many bytes, so that an idle reader does not wear its disk out.
const IDLE_BYTES: usize = 1024;
/// After a commit, a position in the packed layout, which large ones have, waits one interval for
/// each this many bytes. Any other position is saved in every interval.
const BUSY_BYTES: usize = 64 * 1024;
/// The longest wait after a commit, which limits what a reader repeats after a crash.
const LONGEST_AFTER_COMMIT: Duration = Duration::from_secs(60);

/// The time between two automatic saves, which depends on the size of the position.
///
/// A driver also saves when its reader starts, reports a loss as an error, or closes.
#[derive(Clone, Copy, Debug, Default)]
pub struct SavePace {
    after_commit: Duration,
    while_idle: Duration,
}

impl SavePace {
    /// How often a driver asks [`is_due`](Self::is_due). This leaves the disk half a second, so
    /// that a commit is stored within one.
    pub const INTERVAL: Duration = Duration::from_millis(500);

    /// The pace after a save of `position`.
    pub fn after(position: &[u8]) -> Self {
        // The driver's own interval is the first one.
        let wait =
            |bytes| Self::INTERVAL * u32::try_from(position.len() / bytes).unwrap_or(u32::MAX);
        Self {
            after_commit: match PositionsLayout::of(position) {
                PositionsLayout::Listed => Duration::ZERO,
                PositionsLayout::Packed => wait(BUSY_BYTES).min(LONGEST_AFTER_COMMIT),
            },
            while_idle: wait(IDLE_BYTES),
        }
    }

    /// Whether to save now, when the last save was `waited` ago. `is_stale` says that the reader
    /// has committed since then, or that the save has failed.
    pub fn is_due(self, waited: Duration, is_stale: bool) -> bool {
        match is_stale {
            true => waited >= self.after_commit,
            false => waited >= self.while_idle,
        }
    }
}
