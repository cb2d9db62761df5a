//! Remembers the newest *hole* of a kept (persistent) log for the subscribers that read last values
//! (WIRE.md section 9.12).
//!
//! A hole is an entry which records that publications may be missing. A replay passes that entry,
//! but a load of last values does not, and a value can outlast it. One of the missing publications
//! may have replaced any value from before the hole. The log therefore stores a `Doubt` in its
//! state, and a load reports one gap before the first such value. A topic that is written again has
//! a value from after the hole, which gives no gap.

use super::KeptLog;
use crate::WallMs;
use crate::station::cursor::Cursor;
use crate::station::logs::losses::{age, elapsed};
use crate::station::logs::output::Output;
use crate::wire::{ANY_PEER, LOST_ENTRIES};

/// Which last values a lost publication may have replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Doubt {
    /// The number of the last entry before the newest hole.
    pub(super) through: u64,
    /// The start of the earliest hole.
    pub(super) from: WallMs,
    /// The end of the newest hole.
    pub(super) until: WallMs,
    /// Whether the newest hole is in this station's own publications, and not in a peer's.
    pub(super) is_own: bool,
}

impl Doubt {
    /// Writes the `skipped` frame that precedes a doubtful value.
    pub(super) fn write(&self, to: &Cursor, out: &mut Output<'_>) {
        let peer = if self.is_own { LOST_ENTRIES } else { ANY_PEER };
        let now = out.now.wall;
        out.hole(to, peer, age(now, self.from), elapsed(now, self.until));
    }
}

impl KeptLog {
    /// Doubts all present entries if a loss was found since the last call. Call it before an
    /// append, because a publication that arrives after the loss can share the hole's commit.
    #[inline]
    pub(super) fn update_doubt(&mut self, now: WallMs) {
        // A drill has no peers, which gives holes although the original has lost nothing.
        if let Some(loss) = self.sources.holes.take_loss().filter(|_| !self.is_drill) {
            self.doubt = Some(Doubt {
                through: self.appends.last(),
                from: self.doubt.map_or(loss.from, |old| old.from.min(loss.from)),
                until: now,
                is_own: loss.is_own,
            });
        }
    }
}
