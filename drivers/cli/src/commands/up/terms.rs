//! What the renewal of terms learns from the station in the same process.

use std::time::Duration;

use tidings::WallMs;
use tidings::record::Record;
use tidings_tokio::StationHandle;

use super::folder::{Folder, Realm};
use crate::commands::membership::Terms;
use crate::terminal::exit::Failure;
use crate::terminal::format;
use crate::terminal::stderr::log;

/// Lists the terms that a restored folder lacks, so that they are renewed.
pub(super) fn adopt(realm: &Realm, station: &StationHandle) -> Result<(), Failure> {
    Terms::of(&realm.issuer).map_or(Ok(()), |terms| terms.adopt(held(realm, station)))
}

pub(super) fn warn_if_file_is_lost(folder: &Folder, realm: &Realm, station: &StationHandle) {
    if Terms::of(&realm.issuer).is_none() && !held(realm, station).is_empty() {
        log(format_args!(
            "warning: the station has terms, but {folder} lacks realm.key.terms, so they lapse within 30 days. start again with --terms"
        ));
    }
}

fn held(realm: &Realm, station: &StationHandle) -> Vec<Record> {
    let is_own_term = |record: &&Record| {
        record.term().is_some() && (record.realm(), record.signer()) == realm.issuer.trust()
    };
    station.with(|station, _| {
        station
            .stored_records()
            .filter(is_own_term)
            .cloned()
            .collect()
    })
}

/// The time before which the realm has no facts. It is 0 if `log_age` is unknown.
///
/// The log's oldest entry counts too, because the clock may be wrong.
pub(super) fn horizon(realm: &Realm, station: &StationHandle, log_age: Option<Duration>) -> WallMs {
    let age = log_age.and_then(|age| u64::try_from(age.as_millis()).ok());
    let by_age = WallMs::new(format::now().saturating_sub(age.unwrap_or(u64::MAX)));
    let kept = station.with(|station, _| station.status().kept);
    let kept = kept
        .iter()
        .filter(|kept| kept.realm == realm.issuer.realm());
    kept.filter_map(|kept| kept.extent.oldest_at)
        .fold(by_age, WallMs::min)
}
