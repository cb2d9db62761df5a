//! What the stream of a realm does at its `max_bytes`: it evicts entries, or it refuses them.

use std::time::Duration;

use async_nats::jetstream::stream::{Config, DiscardPolicy, Info, State};
use tidings::RealmId;
use tidings::backbone::Event;
use tidings_tokio::StationHandle;
use tokio::time::sleep;

use crate::fault::{Fault, Kind};
use crate::stream::Stream;

/// An upper bound for what a stream stores besides a message's payload, in bytes.
pub(crate) const MESSAGE_OVERHEAD: i64 = 256;
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The last entry of a stream shows its server's time to within this many seconds.
const CLOCK_SLACK_SECONDS: i64 = 20;

pub(crate) fn evicts(config: &Config) -> bool {
    config.max_bytes > 0 && config.discard == DiscardPolicy::Old
}

/// The fault of a stream that refuses a message of `len` bytes because of its size, if it does.
pub(crate) fn refusal(info: &Info, len: usize) -> Option<Fault> {
    let is_refused = info.config.discard == DiscardPolicy::New && !has_room(info, len);
    is_refused.then(|| {
        Fault::lasting("it is full, and refuses publications; raise keep_bytes, or lower the age")
            .of_kind(Kind::Full)
    })
}

fn has_room(info: &Info, len: usize) -> bool {
    let needed = len as u64 + MESSAGE_OVERHEAD.unsigned_abs();
    let limit = u64::try_from(info.config.max_bytes).ok();
    let limit = limit.filter(|limit| *limit > 0);
    limit.is_none_or(|limit| info.state.bytes.saturating_add(needed) <= limit)
}

/// Tells the station when its stream removes entries before their age. This never returns.
pub(crate) async fn watch(station: StationHandle, realm: RealmId, stream: Stream) {
    let mut before = stream.opened_state();
    loop {
        sleep(CHECK_INTERVAL).await;
        let Ok(Some(info)) = stream.find().await else {
            continue;
        };
        if before.is_some_and(|before| has_evicted(&before, &info, stream.max_message(&info))) {
            station.with(|station, now| station.handle_backbone(now, Event::Evicted { realm }));
        }
        before = Some(info.state);
    }
}

/// Whether the oldest entry of `before` has gone too early, from a stream that is at its size.
fn has_evicted(before: &State, info: &Info, max_message: usize) -> bool {
    let (Info { config, state, .. }, is_empty) = (info, before.messages == 0);
    let (oldest, stored_at) = match is_empty {
        true => (before.last_sequence + 1, state.first_timestamp),
        false => (before.first_sequence, before.first_timestamp),
    };
    let age = (state.last_timestamp - stored_at).whole_seconds() + CLOCK_SLACK_SECONDS;
    let is_young = config.max_age.is_zero() || age.unsigned_abs() < config.max_age.as_secs();
    let has_gone = state.messages > 0 && state.first_sequence > oldest;
    evicts(config) && has_gone && is_young && !has_room(info, max_message)
}
