//! Bounds the memory of a client's lanes when many of them are active, by making them wait less for
//! missing messages. A *lane* reorders the messages (*facts*) of one publisher on one topic.
//!
//! An active lane takes about twenty times the memory of an idle one, so the lanes of thousands
//! of publishers cannot all be active. Flow control would not help, because only further input
//! closes a gap.
//!
//! `Lanes` keeps the counts here, and saves memory in three steps as they grow. First, lanes with
//! nothing pending shrink at once. Then a new lane starts at its first fact instead of waiting for
//! earlier ones, which are delivered as late if they come. Finally, a lane with a new gap reports
//! it as `Skipped` without waiting for the order timeout.

use crate::api::limits::ClientLimits;

/// The number of active lanes from which they save memory in ways that lose nothing.
const CROWDED: usize = 1024;
/// The most lanes that wait for missing numbers.
const MAX_WAITING: usize = 4096;
/// This many lanes may wait however low `ClientLimits::lanes` is.
const MIN_WAITING: usize = 1024;

/// The active lanes of all subscriptions.
#[derive(Debug, Default)]
pub(super) struct Crowding {
    pub(super) active: usize,
    /// Those that wait for earlier numbers.
    pub(super) waiting: usize,
}

impl Crowding {
    /// Whether a lane with nothing pending becomes idle even while it watches two epochs.
    pub(super) fn is_crowded(&self) -> bool {
        self.active > CROWDED
    }

    /// Whether a lane joins a running sequence at its first fact. `gives_way` says that the lane
    /// can then make room for another.
    pub(super) fn must_join(&self, limits: &ClientLimits, gives_way: bool) -> bool {
        self.waiting >= CROWDED || gives_way && self.waiting >= limits.lanes / 2
    }

    /// Whether a further lane reports its missing numbers without waiting for them.
    pub(super) fn must_skip(&self, limits: &ClientLimits, gives_way: bool) -> bool {
        let share = (limits.lanes / 3 * 2).max(MIN_WAITING);
        self.waiting >= MAX_WAITING || gives_way && self.waiting >= share
    }
}
