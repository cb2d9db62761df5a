//! Decides which age and size limits a starting station applies to the shared NATS streams.
//!
//! Each host of `tidings up` has its own saved settings, and those may be out of date. So they can
//! only widen a stream's limits. Narrowing them takes a flag of this run.

use bytesize::ByteSize;
use tidings::RealmId;
use tidings::store::{KeptRealm, Retention};
use tidings_nats::Backbone;
use tidings_nats::internal::{evict_by_default, keep_bytes_at_least};

use crate::settings::backbone::Host;
use crate::settings::keep::{KeepSettings, age_text};
use crate::startup::logs::how_long;
use crate::terminal::stderr::log;

pub(super) fn apply(mut backbone: Backbone, keep: &KeepSettings, host: Option<&Host>) -> Backbone {
    if let Some(bytes) = keep.bytes() {
        backbone = match host.is_none_or(|host| host.states_size) {
            true => backbone.keep_bytes(bytes),
            false => keep_bytes_at_least(backbone, bytes),
        };
    }
    if let Some(refuses) = keep.refuses_when_full() {
        backbone = match refuses || host.is_none_or(|host| host.states_policy) {
            true => backbone.refuse_when_full(refuses),
            false => evict_by_default(backbone),
        };
    }
    for (name, age) in keep.realms() {
        let realm = RealmId::of_name(name);
        backbone = match age {
            Some(age) if host.is_none_or(|host| host.stated_ages.contains(name)) => {
                backbone.keep(realm, age)
            }
            Some(age) => backbone.keep_at_least(realm, age),
            None => backbone.keep_at_least(realm, Retention::default().age),
        };
    }
    backbone
}

/// Names each saved limit that a stream has not taken.
pub(super) fn warn_of_narrower(keep: &KeepSettings, host: &Host, streams: &[KeptRealm]) {
    let file = host.folder.join("station.toml");
    for (name, age) in keep.realms() {
        let stream = streams
            .iter()
            .find(|kept| kept.realm == RealmId::of_name(name));
        let Some(KeptRealm { retention, .. }) = stream else {
            continue;
        };
        let warn = |how: &str, flag: &str| {
            log(format_args!(
                "warning: the backbone keeps realm {name:?} {how}, although {} says less. correct that file, or start with {flag}, which can remove history for all hosts",
                file.display()
            ));
        };
        if let Some(age) =
            age.filter(|age| *age < retention.age && !host.stated_ages.contains(name))
        {
            warn(
                &how_long(retention.age),
                &format!("--keep {name}={}", age_text(age)),
            );
        }
        if let Some(bytes) = keep.bytes().filter(|bytes| *bytes < retention.bytes) {
            warn(
                &format!("beyond {}", ByteSize(bytes)),
                &format!("--keep-bytes {bytes}"),
            );
        }
        if keep.refuses_when_full() == Some(false) && retention.refuses_when_full {
            warn("whole when it is full", "--keep-full evict");
        }
    }
}
