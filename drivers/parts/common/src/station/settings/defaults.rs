//! Adjusts a station's default frame sizes and connection limits where they would contradict a key
//! in the configuration file, so that an operator can set one limit without the related ones. Keys
//! that the file sets never change.

use tidings::StationLimits;
use tidings::wire::MIN_MAX_FRAME;

use crate::ConnectionLimits;
use crate::formats::readers::{DEFAULT_FRAME, nearest_frame};
use crate::formats::tomlfile::Context;

const MIN_FRAME: usize = MIN_MAX_FRAME as usize;
/// Bytes of a frame that are reserved for the fields around a publication.
const FRAME_OVERHEAD: usize = 128;

/// Adjusts a station's limits, and returns its `max_frame`.
pub(super) fn adjust_station(
    limits: &mut StationLimits,
    max_frame: Option<u32>,
    context: &Context<'_>,
) -> u32 {
    let unset = |key: &str| !context.has_key(&format!("station.{key}"));
    let needed = limits.publication_bytes.saturating_add(FRAME_OVERHEAD);
    let fitting = nearest_frame(DEFAULT_FRAME.max(needed).min(limits.read_bytes));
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
