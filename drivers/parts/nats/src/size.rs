//! Detects the effects of a stream's `max_bytes`, so that the station can report them: evicted
//! entries, or refused appends.
//!
//! A station stops appending before a refusing stream is full. NATS 2.9 leaves its own overhead out
//! when it decides whether a message fits, and then deletes the oldest message to make up for that.

use async_nats::jetstream::stream::{Config, DiscardPolicy, Info};

use crate::fault::{Fault, Kind};

/// An upper bound for what a stream stores besides a message's payload, in bytes.
pub(crate) const MESSAGE_OVERHEAD: i64 = 256;
/// No entry may use the last part of a refusing stream, which is its size divided by this. The core
/// stops publications at twice that distance, so only empty entries get this far.
const MARGIN_DIVISOR: i64 = 256;
/// Within this part of the size, a station asks for the stream's state before each append.
const CHECKED_DIVISOR: i64 = 16;
/// The last entry of a stream shows its server's time to within this many seconds.
const CLOCK_SLACK_SECONDS: i64 = 20;
const RARE_HEARTBEAT_SECONDS: i64 = 60;

pub(crate) fn evicts(config: &Config) -> bool {
    config.max_bytes > 0 && config.discard == DiscardPolicy::Old
}

/// The bytes that a stream can gain before each append needs a check of its [`refusal`].
pub(crate) fn unchecked_room(Info { config, state, .. }: &Info) -> i64 {
    match config.max_bytes {
        size @ 1.. if config.discard == DiscardPolicy::New => {
            (size - size / CHECKED_DIVISOR).saturating_sub_unsigned(state.bytes)
        }
        _ => i64::MAX,
    }
}

/// The fault of a stream that must not get a message of `len` bytes because of its size, if any.
pub(crate) fn refusal(info: &Info, len: usize) -> Option<Fault> {
    let is_refused = info.config.discard == DiscardPolicy::New && !has_room(info, len);
    is_refused.then(|| {
        Fault::permanent("it is full, and refuses publications; raise keep_bytes, or lower the age")
            .of_kind(Kind::Full)
    })
}

fn has_room(info: &Info, len: usize) -> bool {
    let needed = len as u64 + MESSAGE_OVERHEAD.unsigned_abs();
    let size = info.config.max_bytes;
    let limit = u64::try_from(size - size / MARGIN_DIVISOR).ok();
    let limit = limit.filter(|limit| *limit > 0);
    limit.is_none_or(|limit| info.state.bytes.saturating_add(needed) <= limit)
}

/// The entries of `before` that have gone too early, from a stream that is at its size. That can
/// happen under either discard policy.
pub(crate) fn evicted(
    earlier: &Info,
    info: &Info,
    max_message: usize,
    has_rare_heartbeats: bool,
) -> u64 {
    let slack = CLOCK_SLACK_SECONDS + i64::from(has_rare_heartbeats) * RARE_HEARTBEAT_SECONDS;
    let before = &earlier.state;
    let (Info { config, state, .. }, is_empty) = (info, before.messages == 0);
    let (oldest, stored_at) = match is_empty {
        true => (before.last_sequence + 1, state.first_timestamp),
        false => (before.first_sequence, before.first_timestamp),
    };
    let age = (state.last_timestamp - stored_at).whole_seconds() + slack;
    let is_young = config.max_age.is_zero() || age.unsigned_abs() < config.max_age.as_secs();
    // Without a new entry, a refusing stream does not show the time, so expiry would look early.
    let has_grown = earlier.created == info.created && state.last_sequence > before.last_sequence;
    let may_evict = evicts(config) || has_grown;
    match may_evict && state.messages > 0 && is_young && !has_room(info, max_message) {
        true => state.first_sequence.saturating_sub(oldest),
        false => 0,
    }
}
