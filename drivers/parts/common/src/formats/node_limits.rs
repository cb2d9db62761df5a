//! Reads a node's limits from the tables `[node.limits]` and `[node.limits.sources]` of its
//! configuration file.

use tidings::{ClientLimits, StationLimits};

use super::readers::{DEFAULT_FRAME, Limit, bounds, limits, nearest_frame};
use super::tomlfile::{Context, Section};

/// The largest table that the core accepts.
const MAX_ENTRIES: usize = 1 << 30;

pub const NODE_LIMITS: &[Limit<ClientLimits>] = limits![
    answers,
    batch_window,
    counters,
    dedup_entries,
    group_periods,
    group_publishers,
    group_pulls,
    groups,
    held_bytes,
    lane_epochs,
    lanes,
    links,
    open_publishers,
    order_max_buffer,
    pending_verifications,
    publish_window,
    publishers,
    queue_capacity,
    recent_facts,
    resting_lanes,
    subscriptions,
    tickets
];

/// A key of `node.limits.sources` and a setter for its field.
pub type SourceLimit = (&'static str, fn(&mut ClientLimits, u64));

pub const SOURCE_LIMITS: &[SourceLimit] = &[
    ("cache_ttl_ms", |limits, ms| {
        limits.sources.cache_ttl_ms = ms
    }),
    ("held_per_key", |limits, count| {
        limits.sources.held_per_key = count.try_into().unwrap_or(u32::MAX)
    }),
    ("lookup_timeout_ms", |limits, ms| {
        limits.sources.lookup_timeout_ms = ms
    }),
    ("lookups_per_window", |limits, count| {
        limits.sources.lookups_per_window = count.try_into().unwrap_or(u32::MAX)
    }),
    ("max_publishers", |limits, count| {
        limits.sources.max_publishers = count.try_into().unwrap_or(usize::MAX)
    }),
    ("refresh_margin_ms", |limits, ms| {
        limits.sources.refresh_margin_ms = ms
    }),
    ("refusal_ttl_ms", |limits, ms| {
        limits.sources.refusal_ttl_ms = ms
    }),
    ("window_ms", |limits, ms| limits.sources.window_ms = ms),
];

/// The default limits of a configured node.
///
/// A station lets a subscriber fall half a ring behind before it slows publishers down. A station
/// that has just started has no backlog, so its events can be that far ahead. The reorder buffer
/// must hold them until the slower station catches up.
pub(crate) fn default_limits() -> ClientLimits {
    let mut limits = ClientLimits::default();
    limits.order_max_buffer = StationLimits::default().ring_items;
    limits.held_bytes = 256 << 20;
    limits
}

/// Reads `node.limits` and `node.limits.sources`.
pub(crate) fn read(mut table: Option<Section<'_>>, context: &mut Context<'_>) -> ClientLimits {
    let mut limits = default_limits();
    let inner = table
        .as_mut()
        .and_then(|table| table.section("sources", context));
    if let Some(mut inner) = inner {
        for (name, set) in SOURCE_LIMITS {
            if let Some(bound) = inner.number(name, context) {
                set(&mut limits, bound as u64);
            }
        }
        inner.end(context);
    }
    bounds(table, context, limits, NODE_LIMITS)
}

/// Adjusts the defaults that would contradict a key in the file, and returns `max_frame`.
pub(crate) fn adjust(
    limits: &mut ClientLimits,
    max_frame: Option<u32>,
    stations: usize,
    context: &Context<'_>,
) -> u32 {
    let unset = |key: &str| !context.has_key(&format!("node.limits.{key}"));
    let fitting = nearest_frame(DEFAULT_FRAME.min(limits.held_bytes / 4));
    if unset("links") {
        limits.links = limits.links.max(stations);
    }
    if unset("order_max_buffer") {
        limits.order_max_buffer = (limits.dedup_entries / 2).clamp(1, limits.order_max_buffer);
    }
    if unset("dedup_entries") {
        let needed = limits.order_max_buffer.saturating_mul(2);
        limits.dedup_entries = needed.clamp(limits.dedup_entries, MAX_ENTRIES);
    }

    let sources = &mut limits.sources;
    // `cache_ttl_ms` never follows: raising it would admit a revoked publisher for longer.
    if unset("sources.refresh_margin_ms") && sources.refresh_margin_ms >= sources.cache_ttl_ms {
        // The defaults have the same ratio.
        sources.refresh_margin_ms = sources.cache_ttl_ms / 10;
    }
    max_frame.unwrap_or(fitting)
}
