//! Converts JetStream's stream configuration and state into the core's types, because the core
//! knows nothing of NATS. `Retention` has a log's limits, and `Extent` says which entries it holds.

use std::time::Duration;

use async_nats::jetstream::stream::{Config, DiscardPolicy, Info, State};
use tidings::WallMs;
use tidings::store::{Extent, Retention};

use crate::layout::MAX_AGE;

/// The size in the retention of a stream without a size limit.
pub(crate) const UNLIMITED: u64 = i64::MAX.unsigned_abs();

/// Without a leader, a replica may answer with an outdated state.
pub(crate) fn is_reliable(info: &Info) -> bool {
    let leader = info
        .cluster
        .as_ref()
        .and_then(|found| found.leader.as_ref());
    info.config.num_replicas <= 1 || leader.is_some()
}

pub(crate) fn retention(config: &Config) -> Retention {
    let mut retention = Retention::default();
    retention.age = match config.max_age {
        age if age.is_zero() || age >= MAX_AGE => Duration::MAX,
        age => age,
    };
    retention.bytes = match config.max_bytes {
        bytes @ 1.. => bytes.unsigned_abs(),
        _ => UNLIMITED,
    };
    retention.refuses_when_full = config.discard == DiscardPolicy::New;
    retention
}

/// The times are those at which NATS stored the messages, even if they were uploaded.
pub(crate) fn extent(state: &State) -> Extent {
    let wall = |nanos: i128| WallMs::new((nanos / 1_000_000).try_into().unwrap_or(0));
    let has_messages = state.messages > 0;
    Extent {
        removed: match has_messages {
            true => state.first_sequence.saturating_sub(1),
            false => state.last_sequence,
        },
        removed_at: WallMs::new(0),
        oldest_at: has_messages.then(|| wall(state.first_timestamp.unix_timestamp_nanos())),
        last: state.last_sequence,
        last_at: wall(state.last_timestamp.unix_timestamp_nanos()),
        bytes: state.bytes,
    }
}
