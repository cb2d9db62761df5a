//! Conformance cases that check how a client program handles unusual frames from its server
//! (WIRE.md sections 1 to 3).
//!
//! The program must answer pings, skip frames of unknown types and read frames up to its size
//! limit. It must end the connection at an invalid or oversized frame.

use serde_json::Value;
use tidings::wire::{Frame, Progress};

use crate::establish::establish;
use crate::noise::Seed;
use crate::raw::{self, Map};
use crate::rig::Rig;
use crate::rules::Blame;
use crate::vectors::{self, name, text};
use crate::wait::{Case, Checked};

pub(crate) const ALL: &[Case<Rig>] = &[
    ("probes", probes),
    ("unknown_frames", unknown_frames),
    ("large_frames", large_frames),
    ("frame_checks", frame_checks),
    ("unknown_ids", unknown_ids),
];

/// One entry of `frames.json` for each check of WIRE.md section 3.2, and for each kind of value.
const INVALID: &[&str] = &[
    "body_empty",
    "trailing_byte",
    "keys_out_of_order",
    "duplicate_key",
    "long_head",
    "unknown_type_with_null",
    "body_is_array",
    "frame_type_is_absent",
    "ping_version_2",
    "unknown_type_version_2",
    "unexpected_hello_after_the_handshake",
    "event_with_another_key",
    "published_with_another_key",
    "subscribed_position_with_another_key",
    "progress_without_behind_ms",
    "progress_offset_2_53",
    "ping_nonce_one_byte_short",
    "subscribed_resume_unknown_outcome",
    "subscribed_resume_resumed_without_count",
    "tie_skipped_from_below_to",
    "tie_published_refused_without_reason",
    "closed_10.5_unknown_is_local",
    "closed_10.7_not_other",
];
/// The seed chooses this many further entries.
const DRAWN: usize = 6;
/// The names of the entries about frames that a station sends to the smallest node.
const FOR_NODES: [&str; 7] = [
    "subscribed_",
    "refused_",
    "published_",
    "event_",
    "progress_",
    "skipped_",
    "ping_",
];

/// This case and the next two have no noise, so that each fails for its own reason alone.
fn probes(rig: &mut Rig) -> Checked {
    rig.seed = Seed::default();
    let mut connection = establish(rig)?;
    connection.queue(&Frame::Pong(&[7; 16]));
    let numbers = [u128::MAX, 1 << 64, 1];
    for number in numbers {
        connection.queue_ping(number);
    }
    numbers
        .into_iter()
        .try_for_each(|number| connection.expect_pong(number))
}

fn unknown_frames(rig: &mut Rig) -> Checked {
    rig.seed = Seed::default();
    let mut bodies = Vec::new();
    for entry in vectors::entries("frames")? {
        if entry["expect"]["known"] == false {
            bodies.push((name(&entry).to_owned(), vectors::bytes(&entry["hex"])?));
        }
    }
    // A publisher may wait only seconds for its answer, so it starts once the entries are read.
    rig.restart_program()?;
    let mut connection = establish(rig)?;
    let nested = Map::default().with("list", [0x82, 0x01, 0x80]).encode();
    let future = raw::frame("from_the_future")
        .with("id", raw::uint(connection.unused_id()))
        .with("nested", nested);
    connection.queue_body(&future.encode());
    connection.settle()?;
    for (name, body) in bodies {
        if connection.would_skip(&body) {
            connection.queue_body(&body);
            let scene = format!("after the entry {name} of frames.json:");
            connection.settle().context(scene)?;
        }
    }
    Ok(())
}

fn large_frames(rig: &mut Rig) -> Checked {
    rig.seed = Seed::default();
    let mut connection = establish(rig)?;
    let limit = connection.peer_max_frame;
    connection.queue_body(&raw::unknown_frame(limit));
    let scene = format!("after an unknown frame of the announced {limit} bytes:");
    connection.settle().context(scene)?;
    // The body never comes, so the program must decide from the length.
    connection.queue_bytes(&(limit + 1).to_be_bytes());
    connection
        .expect_protocol_error("frame_too_large")
        .under("frame_too_large")
}

fn frame_checks(rig: &mut Rig) -> Checked {
    let entries = vectors::entries("frames")?;
    let candidates = entries.iter().filter(|entry| {
        entry["phase"] == "open"
            && entry["capabilities"].is_null()
            && entry["refuse"].is_string()
            && FOR_NODES.iter().any(|start| name(entry).starts_with(start))
    });
    let drawn = rig.seed.rng().choose_multiple(candidates.map(name), DRAWN);
    let is_chosen = |entry: &Value| INVALID.contains(&name(entry)) || drawn.contains(&name(entry));
    vectors::play_each(rig, "frames", is_chosen, |rig, entry| {
        let (mut connection, body) = (establish(rig)?, vectors::bytes(&entry["hex"])?);
        connection.queue_body(&body);
        connection.expect_protocol_error(match body.len() > connection.peer_max_frame as usize {
            true => "frame_too_large",
            false => text(&entry["refuse"]),
        })
    })
}

fn unknown_ids(rig: &mut Rig) -> Checked {
    for kind in ["event", "progress", "published"] {
        rig.scene(&format!("`{kind}` with an unused id"), |rig| {
            let mut connection = establish(rig)?;
            let id = connection.unused_id();
            match kind {
                "event" => connection.queue_event(id, 2, &rig.facts.genuine(2)?),
                "published" => connection.queue_routed(id),
                _ => connection.queue(&Frame::Progress(Progress {
                    id,
                    offset: 2,
                    behind_ms: 0,
                })),
            }
            connection.expect_protocol_error("unknown_id")
        })?;
    }
    Ok(())
}
