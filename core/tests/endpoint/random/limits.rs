//! Limits so small that a run of a few dozen facts reaches them.

use std::fmt;

use tidings::{ClientLimits, StationLimits};

/// A change of the limits `L`.
#[derive(Clone)]
pub(super) struct Limit<L> {
    text: &'static str,
    set: fn(&mut L),
}

macro_rules! limit {
    ($($name:ident: $value:literal),+) => {
        Limit {
            text: stringify!($($name: $value),+),
            set: |limits| {
                $(limits.$name = $value;)+
            },
        }
    };
}

pub(super) const OF_NODES: [Limit<ClientLimits>; 10] = [
    limit!(publish_window: 2),
    limit!(tickets: 4),
    limit!(counters: 2),
    limit!(answers: 1),
    limit!(queue_capacity: 4),
    limit!(order_max_buffer: 2),
    limit!(order_max_buffer: 4, dedup_entries: 16),
    limit!(recent_facts: 4),
    limit!(lanes: 4),
    limit!(resting_lanes: 2),
];

pub(super) const OF_STATIONS: [Limit<StationLimits>; 6] = [
    limit!(publish_window: 2),
    limit!(answers: 2),
    limit!(ring_items: 4),
    limit!(peer_ring_items: 2),
    limit!(dedup_entries: 64),
    // A kept log then has room in memory for only a few entries.
    limit!(ring_bytes: 32_768, publication_bytes: 16_384),
];

/// The default limits with these changes.
pub(super) fn apply<L: Default>(changes: &[Limit<L>]) -> L {
    let mut limits = L::default();
    for change in changes {
        (change.set)(&mut limits);
    }
    limits
}

impl<L> fmt::Debug for Limit<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text)
    }
}
