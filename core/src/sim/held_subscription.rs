//! The oracle's record of one subscription at one station over one link.

use alloc::vec::Vec;

use super::timing_bounds::TimeBounds;
use crate::Instant;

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
    /// The offset at which the replay ends.
    pub(super) until: u64,
    pub(super) arrived: Vec<(u32, Instant)>,
    pub(super) skipped: u64,
    /// Whether the station resumed from the client's position.
    pub(super) resumed: bool,
    pub(super) is_paced: bool,
    /// Set if the position had expired and the station sends what it retains. The client has
    /// reported a gap up to this time.
    pub(super) rewound: Option<TimeBounds>,
    /// The offset and admission count of each `progress` frame sent with no backlog.
    pub(super) marks: Vec<(u64, usize)>,
    /// The number of admissions that the client has received or seen reported.
    pub(super) read: usize,
}

impl HeldSubscription {
    /// Advances `known`. `whole` means that no replay is outstanding.
    pub(super) fn reads(&mut self, said: TimeBounds, whole: bool) {
        let said = self.rewound.map_or(said, |floor| TimeBounds {
            high: said.high.max(floor.high),
            ..said
        });
        let low = if whole {
            said.low
        } else {
            self.known.low.min(said.low)
        };
        self.known = TimeBounds { low, ..said };
    }

    /// Whether the client counts this station as a carrier.
    pub(super) fn is_carrier(&self) -> bool {
        self.accepted.is_some() && self.left.is_none()
    }

    /// Returns the earlier admissions that the station may have retained and sent too.
    pub(super) fn retained<'a>(&self, all: &'a [(u32, Instant)]) -> &'a [(u32, Instant)] {
        let from = self.from.filter(|_| self.rewound.is_some());
        &all[..from.map_or(0, |(_, from)| from)]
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
