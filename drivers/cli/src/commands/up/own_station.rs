//! What the renewal learns from the station in the same process.

use std::cell::RefCell;
use std::time::Duration;

use tidings::record::Record;
use tidings::{NodeId, Station, WallMs};
use tidings_tokio::StationHandle;

use super::folder::{Folder, Realm};
use crate::commands::membership::{Terms, adopt};
use crate::terminal::exit::Failure;
use crate::terminal::format;
use crate::terminal::stderr::log;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How often the records are adopted without a sign of change. A list may have been replaced.
const PERIOD_MS: u64 = 600_000;

pub(super) struct OwnStation<'a> {
    pub(super) realm: &'a Realm,
    station: StationHandle,
    /// What the last adoption saw, and whether it succeeded.
    adopted: RefCell<Option<(Sight, bool)>>,
}

/// The station's newest record from the folder's keys, and the number of the present period.
type Sight = (Option<Record>, u64);

impl<'a> OwnStation<'a> {
    pub(super) fn new(realm: &'a Realm, station: StationHandle) -> Self {
        Self {
            realm,
            station,
            adopted: RefCell::default(),
        }
    }

    /// Says so if members queue at the station for the keys of `distributor`.
    pub(super) fn overload(&self, distributor: NodeId) -> Option<String> {
        let is_slow = self
            .station
            .with(|station, now| tidings::internal::is_slow_responder(station, now, distributor));
        is_slow.then(|| {
            "the distributor is overloaded, so members wait for their keys. give this process more CPU time".to_owned()
        })
    }

    /// Adopts the station's records whenever they change. The renewal reports a failure.
    pub(super) async fn follow(&self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.adopt(false).ok();
        }
    }

    /// Lists what other hosts have issued, or what a restored folder has lost.
    ///
    /// It does nothing while the station is unchanged, unless it `retries` after a failure.
    pub(super) fn adopt(&self, retries: bool) -> Result<(), Failure> {
        let newest = self
            .station
            .with(|station, _| self.issued(station).next_back().cloned());
        let sight = (newest, format::now() / PERIOD_MS);
        let is_done =
            |(seen, succeeded): &(Sight, bool)| *seen == sight && (*succeeded || !retries);
        if self.adopted.borrow().as_ref().is_some_and(is_done) {
            return Ok(());
        }
        let held = self
            .station
            .with(|station, _| Vec::from_iter(self.issued(station).cloned()));
        let of_realm = adopt(&self.realm.issuer, &held);
        let result = adopt(&self.realm.org_issuer, &held).and(of_realm);
        self.adopted.replace(Some((sight, result.is_ok())));
        result
    }

    pub(super) fn warn_if_terms_are_lost(&self, folder: &Folder) {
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
    pub(super) fn horizon(&self, log_age: Option<Duration>) -> WallMs {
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
    fn issued<'s>(&'s self, station: &'s Station) -> impl DoubleEndedIterator<Item = &'s Record> {
        let Realm {
            issuer, org_issuer, ..
        } = self.realm;
        let records = station.stored_records();
        records.filter(|record| issuer.has_signed(record) || org_issuer.has_signed(record))
    }
}
