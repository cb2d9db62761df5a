//! Decides whether a realm's stream refuses publications at its size, or removes its oldest
//! entries, and lets the stream remember that.
//!
//! A kept realm refuses unless somebody has chosen otherwise. The discard policy `old` does not
//! show such a choice, because release 0.1.9 and realms without history have it by default. NATS
//! 2.9 has no metadata for a stream, and stations refuse an unknown description. So a stream
//! *states* its policy by having a limit on its messages, which is too high ever to apply.
//!
//! Sealing a stream erases its age and its discard policy, but not that limit. So the limit also
//! *records* both, and a backup of a sealed stream reads them there:
//!
//! ```text
//! max_msgs = 10^12 + 2 × the age in seconds + ( 1 if the stream evicts )
//! ```

use std::time::Duration;

use async_nats::jetstream::stream::{Config, DiscardPolicy, Info};
use serde_json::{Value, json};

use crate::layout::{self, MAX_AGE, STATED, Wanted};
use crate::state;

/// A higher `max_msgs` is an operator's own.
const MAX_RECORD: i64 = STATED + 2 * MAX_AGE.as_secs().cast_signed() + 1;

/// How long NATS may take to remove an expired entry.
const EXPIRY_DELAY: Duration = Duration::from_secs(10);

const NOW_REFUSES: &str = "a kept realm's stream now refuses publications when it is full; to remove its oldest entries instead, set keep_full to evict";
const STILL_EVICTS: &str = "a kept realm's stream is full already, so it goes on removing its oldest entries; to refuse new ones instead, raise keep_bytes and set keep_full to refuse";

/// Whether the stream refuses once its realm is kept. One that does not state its policy goes on
/// evicting only if it is full already, because refusing would then stop its realm at once.
pub(crate) fn refuses_if_kept(found: &Info) -> bool {
    let limits = state::retention(&found.config);
    limits.refuses_when_full || !is_stated(&found.config) && !limits.is_full_at(found.state.bytes)
}

/// The changes that give an existing stream the policy that this station wants for it.
pub(crate) fn changes(wanted: &Wanted, found: &Info) -> Vec<(&'static str, Value)> {
    let (layout, config) = (wanted.layout(), &found.config);
    let refuses = match layout.refuses_when_full {
        _ if !wanted.is_log() => return Vec::new(),
        Some(refuses) => refuses,
        None if wanted.age.is_none() || is_stated(config) => return Vec::new(),
        None if config.discard == DiscardPolicy::New => true,
        None if layout.evicts_by_default => false,
        None => {
            let refuses = refuses_if_kept(found);
            let decision = if refuses { NOW_REFUSES } else { STILL_EVICTS };
            tracing::warn!(stream = config.name, "{decision}");
            refuses
        }
    };
    match is_stated(config) && config.discard == layout::discard(refuses) {
        true => Vec::new(),
        false => fields(config, refuses),
    }
}

/// The changes that give a stream this policy, and state it. An operator's `max_msgs` stays.
pub(crate) fn fields(found: &Config, refuses: bool) -> Vec<(&'static str, Value)> {
    let mut fields = vec![("discard", json!(layout::discard(refuses)))];
    fields.extend((!is_stated(found)).then(|| ("max_msgs", json!(STATED))));
    fields
}

/// The `max_msgs` that records a stream's present age and policy, if it needs another one.
pub(crate) fn new_record(config: &Config) -> Option<i64> {
    let limits = state::retention(config);
    let seconds = limits.age.min(MAX_AGE).as_millis().div_ceil(1000);
    let record = STATED + 2 * i64::try_from(seconds).ok()? + i64::from(!limits.refuses_when_full);
    let is_ours = (STATED..=MAX_RECORD).contains(&config.max_messages);
    (is_ours && !config.sealed && record != config.max_messages).then_some(record)
}

/// The configuration of a sealed stream with the age and the policy that it has recorded.
///
/// The record is outdated if somebody has raised the age while no station ran. It must not remove
/// history then, so it does not count if the entries span a longer time.
pub(crate) fn before_seal(Info { config, state, .. }: &Info) -> Option<Config> {
    let record = Some(config.max_messages).filter(|it| (STATED + 2..=MAX_RECORD).contains(it))?;
    let max_age = Duration::from_secs(((record - STATED) / 2).unsigned_abs());
    let span = (state.last_timestamp - state.first_timestamp).unsigned_abs();
    (state.messages == 0 || span <= max_age + EXPIRY_DELAY).then(|| Config {
        max_age,
        discard: layout::discard(record % 2 == 0),
        ..config.clone()
    })
}

fn is_stated(config: &Config) -> bool {
    config.max_messages > 0
}
