//! Selects the realm (namespace of topics) of a run, which is the one given by a flag or else the
//! first segment of the topic. It also merges the realms' public keys from `--trust` with those of
//! the configuration file.

use std::collections::BTreeMap;

use tidings::{KeyId, RealmId};
pub(crate) use tidings_common::formats::realm::*;

use crate::terminal::exit::Failure;

/// The realm named, or the first segment of `topic`.
pub(crate) fn select(named: Option<&str>, topic: &str) -> Result<RealmId, Failure> {
    let name = name(named, topic);
    if named.is_none() && name.contains('*') {
        return Err(Failure::usage(format!(
            "cannot derive the realm of {topic:?}: its first segment is a wildcard. name it with --realm"
        )));
    }
    of_name(name).ok_or_else(|| {
        Failure::usage(format!(
            "cannot use a realm name of {} bytes: 1 to 255 are allowed. choose another with --realm",
            name.len()
        ))
    })
}

/// Adds the keys of `--trust` to those of the file. A flag replaces the file's key for its realm.
pub(crate) fn override_trust(
    file: &[(RealmId, KeyId)],
    flags: &[(RealmId, KeyId)],
) -> Result<Vec<(RealmId, KeyId)>, Failure> {
    check_trust(flags).map_err(|why| Failure::usage(format!("cannot use --trust: {why}")))?;
    let keys: BTreeMap<_, _> = file.iter().chain(flags).copied().collect();
    Ok(keys.into_iter().collect())
}
