//! The two forms of a *lane*, which orders the messages (*facts*) of one publisher on one topic.
//!
//! In both forms it has one ledger for each epoch (run) of that publisher. Only an *active* lane
//! also has a reorder buffer.

use alloc::boxed::Box;

use crate::base::time::Instant;
use crate::client::subscriptions::active_lane::ActiveLane;
use crate::collections::list::{HeapList, List};
use crate::inbound::lane::REST_AFTER;
use crate::inbound::ledger::{self, Span};

pub(super) type Ledger = ledger::Ledger<HeapList<Span>>;
pub(super) type Ledgers = ledger::Ledgers<HeapList<Ledger>>;

/// When the last fact of an idle lane arrived, or why that no longer matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Seen(pub(super) Instant);

impl Seen {
    /// The lane rests, so its ledgers can be evicted.
    pub(super) const SILENT: Self = Self(Instant::from_micros(u64::MAX - 1));
    /// The lane rests, but belongs to a saved position, which has its own limit.
    pub(super) const SAVED: Self = Self(Instant::from_micros(u64::MAX));

    pub(super) fn recently(self) -> Option<Instant> {
        (self < Self::SILENT).then_some(self.0)
    }
}

#[derive(Debug)]
pub(super) enum LaneState {
    Idle(Ledgers, Seen),
    Active(Box<ActiveLane>),
}

const _: () = assert!(size_of::<LaneState>() <= 80);

impl LaneState {
    pub(super) fn active(&self) -> Option<&ActiveLane> {
        match self {
            Self::Idle(..) => None,
            Self::Active(lane) => Some(lane),
        }
    }

    #[inline]
    pub(super) fn ledgers(&self) -> &Ledgers {
        match self {
            Self::Idle(ledgers, _) => ledgers,
            Self::Active(lane) => &lane.machine.ledgers,
        }
    }

    pub(super) fn ledgers_mut(&mut self) -> &mut Ledgers {
        match self {
            Self::Idle(ledgers, _) => ledgers,
            Self::Active(lane) => &mut lane.machine.ledgers,
        }
    }

    pub(super) fn all_ledgers(&self) -> impl Iterator<Item = &Ledger> {
        self.ledgers().up_to(u64::MAX)
    }

    /// Whether it does not count against `ClientLimits::lanes`.
    #[inline]
    pub(super) fn rests(&self) -> bool {
        matches!(self, Self::Idle(_, seen) if seen.recently().is_none())
    }

    /// When it may rest. `None` while it has anything pending, or rests already.
    pub(super) fn rest_at(&self) -> Option<Instant> {
        match self {
            Self::Idle(_, seen) => Some(seen.recently()?.saturating_add(REST_AFTER)),
            Self::Active(lane) => lane.machine.rest_at(),
        }
    }

    /// Whether the ledger of `epoch` counts against `ClientLimits::resting_lanes`.
    pub(super) fn may_evict(&self, epoch: u64) -> bool {
        match self {
            Self::Idle(_, Seen::SAVED) => false,
            Self::Idle(ledgers, seen) => *seen == Seen::SILENT || epoch != ledgers.leader,
            Self::Active(lane) => !lane.machine.needs(epoch),
        }
    }

    /// The number of those ledgers.
    pub(super) fn evictable(&self) -> usize {
        let all = self.ledgers().list.count();
        match self {
            Self::Idle(_, Seen::SAVED) => 0,
            Self::Idle(_, Seen::SILENT) => all,
            Self::Idle(ledgers, _) => all - usize::from(ledgers.leader != 0),
            Self::Active(lane) => all - lane.machine.needed(),
        }
    }

    /// The allocated bytes.
    pub(super) fn memory(&self) -> usize {
        let ranges: usize = self.all_ledgers().map(Ledger::memory).sum();
        ranges + self.ledgers().list.memory() + self.active().map_or(0, ActiveLane::memory)
    }
}
