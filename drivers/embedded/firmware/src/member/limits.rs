//! The limits that fit a client into a microcontroller's heap. The defaults are for servers.

use tidings::{ClientConfig, ClientLimits};

/// A frame must hold the distributor's longest answer, which has 256 keys for history.
const MAX_FRAME: u32 = 32 * 1024;
/// The publishers that the device follows at once.
const PUBLISHERS: usize = 8;

pub(crate) fn apply(config: ClientConfig) -> ClientConfig {
    let mut limits = ClientLimits::default();
    limits.links = 1;

    // Reading. A longer backlog stays at the station.
    limits.held_bytes = 4 * MAX_FRAME as usize;
    limits.queue_capacity = 8;
    limits.order_max_buffer = 8;
    limits.dedup_entries = 64;
    limits.recent_facts = 16;
    limits.lanes = PUBLISHERS;
    limits.lane_epochs = 2;
    limits.resting_lanes = 4 * PUBLISHERS;
    limits.publishers = PUBLISHERS;
    limits.sources.max_publishers = PUBLISHERS;

    // Publishing.
    limits.publish_window = 8;
    limits.tickets = 8;
    limits.counters = 8;

    // The group's keys.
    limits.group_pulls = 8;
    limits.group_publishers = 2 * PUBLISHERS;
    config.limits(limits).max_frame(MAX_FRAME)
}
