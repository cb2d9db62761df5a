//! Adjusts defaults that would contradict a key in the file. Keys that the file sets never change.

use tidings::{ClientLimits, StationLimits};
use tidings_tokio::ConnectionLimits;

use crate::files::tomlfile::Context;

const DEFAULT_FRAME: usize = 1 << 20;
const MIN_FRAME: usize = 512;
const MAX_FRAME: usize = (1 << 24) - 1;
/// Bytes of a frame that are reserved for the fields around a publication.
const FRAME_OVERHEAD: usize = 128;
/// The largest table that the core accepts.
const MAX_ENTRIES: usize = 1 << 30;

/// Adjusts a station's limits, and returns its `max_frame`.
pub(super) fn adjust_station(
    limits: &mut StationLimits,
    max_frame: Option<u32>,
    context: &Context<'_>,
) -> u32 {
    let unset = |key: &str| !context.has_key(&format!("station.{key}"));
    let needed = limits.publication_bytes.saturating_add(FRAME_OVERHEAD);
    let fitting = frame(DEFAULT_FRAME.max(needed).min(limits.read_bytes));
    let max_frame = max_frame.unwrap_or(fitting);
    if unset("limits.publication_bytes") {
        let room = (max_frame as usize)
            .saturating_sub(FRAME_OVERHEAD)
            .min(limits.ring_bytes);
        limits.publication_bytes = room.clamp(MIN_FRAME - FRAME_OVERHEAD, limits.publication_bytes);
    }
    max_frame
}

/// Adjusts the connection limits that the file gives in `table`.
pub(super) fn adjust_connections(
    limits: &mut ConnectionLimits,
    table: &str,
    context: &Context<'_>,
) {
    let unset = |key: &str| !context.has_key(&format!("{table}.{key}"));
    if unset("handshakes_per_address") {
        let room = limits.handshakes.min(limits.links_per_address);
        limits.handshakes_per_address = room.clamp(1, limits.handshakes_per_address);
    }
    if unset("handshakes") {
        limits.handshakes = limits.handshakes.max(limits.handshakes_per_address);
    }
    if unset("links_per_address") {
        limits.links_per_address = limits.links_per_address.max(limits.handshakes_per_address);
    }
}

/// Adjusts a node's limits, and returns its `max_frame`.
pub(super) fn adjust_node(
    limits: &mut ClientLimits,
    max_frame: Option<u32>,
    stations: usize,
    context: &Context<'_>,
) -> u32 {
    let unset = |key: &str| !context.has_key(&format!("node.limits.{key}"));
    let fitting = frame(DEFAULT_FRAME.min(limits.held_bytes / 4));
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

fn frame(bytes: usize) -> u32 {
    bytes.clamp(MIN_FRAME, MAX_FRAME) as u32
}
