//! Decides which last values a lost publication may have replaced, for a log on disk and for one on
//! a backbone (WIRE.md section 9.11).
//!
//! A *hole* is an entry which records that publications may be missing. A replay passes that entry,
//! but a load of last values does not, and a value can outlast it. A value is *in doubt* if a
//! station may have accepted it before the end of a hole. A load reports one gap before the first
//! such value. A topic that is written again has a later value, which gives no gap.
//!
//! The order of the log usually shows that. The exception is the *backlog* that a station of a mesh
//! copies from its peers, which can follow a hole although it is older.

use super::losses::{age, elapsed};
use super::output::Output;
use crate::WallMs;
use crate::station::cursor::Cursor;
use crate::wire::{ANY_PEER, LOST_ENTRIES};

/// What all holes of a log amount to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Doubt {
    /// The number of the last entry before the end of the newest hole.
    pub(super) through: u64,
    /// The start of the earliest hole.
    pub(super) from: WallMs,
    /// The end of the newest hole.
    pub(super) until: WallMs,
    /// Whether the newest hole is in this log's own publications, and not in a peer's.
    pub(super) is_own: bool,
    /// The end of the newest hole that older backlog can follow, or 0.
    pub(super) backlog_until: WallMs,
}

impl Doubt {
    /// Adds the holes of an `earlier` doubt to this newer one.
    pub(super) fn after(self, earlier: Option<Self>) -> Self {
        let earlier = earlier.unwrap_or(self);
        Self {
            through: self.through.max(earlier.through),
            from: self.from.min(earlier.from),
            backlog_until: self.backlog_until.max(earlier.backlog_until),
            ..self
        }
    }

    /// Whether the value in entry `number` is in doubt. If it is backlog, `accepted` returns the
    /// earliest time at which a peer can have accepted it.
    pub(super) fn covers(&self, number: u64, accepted: impl FnOnce() -> Option<WallMs>) -> bool {
        number <= self.through || accepted().is_some_and(|time| time < self.backlog_until)
    }

    /// Writes the `skipped` frame that precedes a value in doubt.
    pub(super) fn write(&self, to: &Cursor, out: &mut Output<'_>) {
        let peer = if self.is_own { LOST_ENTRIES } else { ANY_PEER };
        let now = out.now.wall;
        out.hole(to, peer, age(now, self.from), elapsed(now, self.until));
    }
}
