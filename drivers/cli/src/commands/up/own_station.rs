//! What the renewal learns from the station in the same process.

use std::time::Duration;

use tidings::record::Record;
use tidings::{Station, WallMs};
use tidings_tokio::StationHandle;

use super::folder::{Folder, Realm};
use crate::commands::membership::{Terms, adopt};
use crate::terminal::exit::Failure;
use crate::terminal::format;
use crate::terminal::stderr::log;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Copy)]
pub(super) struct OwnStation<'a> {
    pub(super) realm: &'a Realm,
    pub(super) station: &'a StationHandle,
}

impl OwnStation<'_> {
    /// Adopts the station's records whenever they change. The renewal reports a failure.
    pub(super) async fn follow(self) {
        let mut seen = None;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            // A station lists its records in the order of their arrival.
            let newest = self.station.with(|station, _| {
                let (count, newest) = self.issued(station).enumerate().last()?;
                Some((count, newest.clone()))
            });
            if newest != seen {
                seen = newest;
                self.adopt().ok();
            }
        }
    }

    /// Lists what other hosts have issued, or what a restored folder has lost.
    pub(super) fn adopt(self) -> Result<(), Failure> {
        let held = self
            .station
            .with(|station, _| Vec::from_iter(self.issued(station).cloned()));
        let of_realm = adopt(&self.realm.issuer, &held);
        adopt(&self.realm.org_issuer, &held).and(of_realm)
    }

    pub(super) fn warn_if_terms_are_lost(self, folder: &Folder) {
        let has_terms = self
            .station
            .with(|station, _| self.issued(station).any(|record| record.term().is_some()));
        if has_terms && Terms::of(&self.realm.issuer).is_none() {
            log(format_args!(
                "warning: the station has terms, but {folder} lacks realm.key.terms, so they lapse within 30 days. start again with --terms"
            ));
        }
    }

    /// The time before which the realm has no facts. It is 0 if `log_age` is unknown.
    ///
    /// The log's oldest entry counts too, because the clock may be wrong.
    pub(super) fn horizon(self, log_age: Option<Duration>) -> WallMs {
        let age = log_age.and_then(|age| u64::try_from(age.as_millis()).ok());
        let by_age = WallMs::new(format::now().saturating_sub(age.unwrap_or(u64::MAX)));
        let kept = self.station.with(|station, _| station.status().kept);
        let kept = kept
            .iter()
            .filter(|kept| kept.realm == self.realm.issuer.realm());
        kept.filter_map(|kept| kept.extent.oldest_at)
            .fold(by_age, WallMs::min)
    }

    /// The station's records from the folder's two keys.
    fn issued<'s>(&'s self, station: &'s Station) -> impl Iterator<Item = &'s Record> {
        let Realm {
            issuer, org_issuer, ..
        } = self.realm;
        let records = station.stored_records();
        records.filter(|record| issuer.has_signed(record) || org_issuer.has_signed(record))
    }
}
