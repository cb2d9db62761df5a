//! The oracle's record of one subscription at one station over one link.
//!
//! The oracle is the simulator's account of the frames on the wire, and calls this record a *hold*.
//! It lists the publications that each station has accepted, or *admitted*, in order. A hold marks
//! the part of that list for which the station had the subscription, and notes what reached the
//! client. The checkers derive from both what the subscriber should have got.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::Range;

use tidings::Instant;

use super::timing_bounds::TimeBounds;

/// One subscription at one station over one link.
#[derive(Clone, Debug)]
pub(super) struct HeldSubscription {
    pub(super) upstream: usize,
    pub(super) run: usize,
    /// When the station added the subscription, with its admission count then. `to` is the removal.
    pub(super) from: Option<(Instant, usize)>,
    pub(super) to: Option<(Instant, usize)>,
    /// When the client received the acceptance.
    pub(super) accepted: Option<Instant>,
    /// When the client stopped counting this station as a carrier.
    pub(super) left: Option<Instant>,
    /// The time up to which the client knows that nothing is missing.
    pub(super) known: TimeBounds,
    /// The replay that the client has not read to its end.
    pub(super) replay: Option<Replay>,
    pub(super) arrived: Vec<(u32, Instant)>,
    pub(super) skipped: u64,
    /// Whether the station resumed from the client's position.
    pub(super) resumed: bool,
    pub(super) is_paced: bool,
    /// The latest time at which the station began the stream, unless it resumed. No `progress`
    /// moves the client's level below that, even if a clock step has inflated its age.
    pub(super) floor: Instant,
    /// The earlier admissions that the station may have retained and sent too. A paced stream has
    /// them after an expired position, and a resumed one inherits those that are still unread.
    pub(super) backlog: Range<usize>,
    /// The topics of the backlog that had events before the stream resumed.
    pub(super) begun: BTreeSet<u8>,
    /// The offset and admission count of each `progress` frame sent with no backlog.
    pub(super) marks: Vec<(u64, usize)>,
    /// The number of admissions that the client has received or seen reported.
    pub(super) read: usize,
}

/// What a station promised when it resumed a subscription.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replay {
    pub(super) until: u64,
    /// The promised publications that have not arrived.
    pub(super) count: u64,
    /// When the station sent the promise.
    pub(super) said: TimeBounds,
}

impl HeldSubscription {
    /// Advances `known`, unless a replay is outstanding.
    pub(super) fn reads(&mut self, said: TimeBounds) {
        if self.replay.is_none() {
            let high = said.high.max(self.floor);
            self.known = TimeBounds { high, ..said };
        }
    }

    /// Records the client's offset. The end of a replay proves the time of its promise.
    pub(super) fn reaches(&mut self, offset: u64) {
        let is_over = |replay: &mut Replay| offset >= replay.until || self.skipped >= replay.count;
        if let Some(replay) = self.replay.take_if(is_over) {
            self.reads(replay.said);
        }
    }

    /// Whether the client counts this station as a carrier.
    pub(super) fn is_carrier(&self) -> bool {
        self.accepted.is_some() && self.left.is_none()
    }

    /// Returns those of the station's admissions that happened while it held the subscription.
    pub(super) fn admitted<'a>(&self, all: &'a [(u32, Instant)]) -> &'a [(u32, Instant)] {
        let Some((_, from)) = self.from.filter(|_| self.accepted.is_some()) else {
            return &[];
        };
        let to = self.to.map_or(all.len(), |(_, to)| to);
        all.get(from..to).unwrap_or_default()
    }
}
