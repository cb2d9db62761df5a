//! Finds the settings that have changed in a reloaded configuration but need a restart, so that the
//! station can warn about them.

use tidings::StationConfig;

use super::{CONNECTION_LIMITS, STATION_LIMITS, StationTable};
use crate::formats::readers::{Limit, placeholder_key};

/// The keys in which `new` differs from `old`, apart from the access rules. `own` has the host's
/// further keys, and whether each differs.
pub fn changed_keys(
    old: &StationTable,
    new: &StationTable,
    own: &[(&'static str, bool)],
) -> Vec<String> {
    let ages = |part: &StationTable| {
        let realms = part.keep.realms().into_iter();
        Vec::from_iter(realms.map(|(name, age)| (name.to_owned(), age)))
    };
    let connections = [old.connection_limits, new.connection_limits];
    let plain = [
        ("listen", old.listen_or_default() != new.listen_or_default()),
        ("key", old.key != new.key),
        ("websocket", old.websocket.address != new.websocket.address),
        (
            "websocket_origins",
            old.websocket.origins != new.websocket.origins,
        ),
        (
            "trusted_proxies",
            old.websocket.proxies != new.websocket.proxies,
        ),
        ("data", old.admission.data != new.admission.data),
        ("keep", ages(old) != ages(new)),
        ("keep_bytes", old.keep.bytes() != new.keep.bytes()),
        (
            "keep_full",
            old.keep.refuses_when_full() != new.keep.refuses_when_full(),
        ),
        ("keep_quota", old.keep.quota() != new.keep.quota()),
        ("keep_last", old.keep.keep_last != new.keep.keep_last),
        (
            "connection_limits.bound_loopback",
            connections[0].bound_loopback != connections[1].bound_loopback,
        ),
    ];
    let plain = plain.into_iter().chain(own.iter().copied());
    let plain = plain.filter(|(_, differs)| *differs);
    let default = || StationConfig::new(placeholder_key());
    let keys = plain
        .map(|(key, _)| key)
        .chain(old.core.differences(&new.core, default));
    let limits = [old.limits.clone(), new.limits.clone()];
    keys.map(str::to_owned)
        .chain(changed_limits("limits", STATION_LIMITS, limits))
        .chain(changed_limits(
            "connection_limits",
            CONNECTION_LIMITS,
            connections,
        ))
        .map(|key| format!("station.{key}"))
        .collect()
}

fn changed_limits<L>(table: &str, known: &[Limit<L>], [mut old, mut new]: [L; 2]) -> Vec<String> {
    let changed = known
        .iter()
        .filter(|(_, field)| field(&mut old) != field(&mut new));
    changed.map(|(key, _)| format!("{table}.{key}")).collect()
}
