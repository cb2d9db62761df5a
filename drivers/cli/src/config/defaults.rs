//! Adjusts defaults that would contradict a key in the file. Keys that the file sets never change.

use super::reading::Context;
use super::{NodePart, StationPart};

const DEFAULT_FRAME: usize = 1 << 20;
const MIN_FRAME: usize = 512;
const MAX_FRAME: usize = (1 << 24) - 1;
/// Bytes of a frame that are reserved for the fields around a publication.
const FRAME_OVERHEAD: usize = 128;
/// The largest table that the core accepts.
const MAX_ENTRIES: usize = 1 << 30;

pub(super) fn adjust_station(station: &mut StationPart, context: &Context<'_>) {
    let unset = |key: &str| !context.has_key(&format!("station.{key}"));
    let limits = &mut station.limits;
    let needed = limits.publication_bytes.saturating_add(FRAME_OVERHEAD);
    let fitting = frame(DEFAULT_FRAME.max(needed).min(limits.read_bytes));
    let max_frame = *station.max_frame.get_or_insert(fitting) as usize;
    if unset("limits.publication_bytes") {
        let room = max_frame
            .saturating_sub(FRAME_OVERHEAD)
            .min(limits.ring_bytes);
        limits.publication_bytes = room.clamp(MIN_FRAME - FRAME_OVERHEAD, limits.publication_bytes);
    }

    let doors = &mut station.doors;
    if unset("doors.handshakes_per_address") {
        let room = doors.handshakes.min(doors.links_per_address);
        doors.handshakes_per_address = room.clamp(1, doors.handshakes_per_address);
    }
    if unset("doors.handshakes") {
        doors.handshakes = doors.handshakes.max(doors.handshakes_per_address);
    }
    if unset("doors.links_per_address") {
        doors.links_per_address = doors.links_per_address.max(doors.handshakes_per_address);
    }
}

pub(super) fn adjust_node(node: &mut NodePart, context: &Context<'_>) {
    let unset = |key: &str| !context.has_key(&format!("node.limits.{key}"));
    let limits = &mut node.limits;
    let fitting = frame(DEFAULT_FRAME.min(limits.held_bytes / 4));
    node.max_frame.get_or_insert(fitting);
    if unset("links") {
        limits.links = limits.links.max(node.stations.len());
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
}

fn frame(bytes: usize) -> u32 {
    bytes.clamp(MIN_FRAME, MAX_FRAME) as u32
}
