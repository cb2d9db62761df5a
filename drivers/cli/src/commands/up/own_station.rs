//! Passes what the station of `tidings up` knows to the *renewal*, the service that signs
//! membership records again before they expire. It also words a warning for the operator if members
//! queue at the station for their keys.
//!
//! The renewal works from the folder's lists of issued records. The station may have records from
//! the same keys that those lists lack, because another host has issued them, or because the folder
//! was restored from a backup. *Adopting* merges them into the lists, so the renewal knows of
//! those members and revocations.
//!
//! An adoption reads every record, so it runs only if the station's newest record has changed, or
//! once in each `PERIOD_MS`. If it fails, the renewal's next round repeats it and logs the error.

use std::cell::RefCell;
use std::time::Duration;

use tidings::internal::issuer::horizon;
use tidings::record::Record;
use tidings::{NodeId, Station};
use tidings_tokio::StationHandle;

use super::issuers::Realm;
use crate::commands::membership::{Surroundings, now};
use crate::terminal::exit::Failure;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How often the records are adopted without a sign of change. A list may have been replaced.
const PERIOD_MS: u64 = 600_000;
/// If this many records arrive between two checks, more are probably on their way.
const BURST: usize = 16;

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

    /// Returns a message for the operator if members queue at the station for the keys of
    /// `distributor`.
    pub(super) fn overload(&self, distributor: NodeId) -> Option<String> {
        let is_slow = self
            .station
            .with(|station, now| tidings::internal::is_slow_responder(station, now, distributor));
        is_slow.then(|| {
            "the distributor is overloaded, so members wait for their keys. give this process more CPU time".to_owned()
        })
    }

    /// Adopts the station's records whenever they change. The renewal reports a failure.
    ///
    /// An adoption reads every record, so it waits for the end of a burst, or for the next round.
    pub(super) async fn follow(&self) {
        let mut before = self.newest(BURST);
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let newest = self.newest(BURST);
            if newest.iter().filter(|it| !before.contains(it)).count() < BURST {
                self.adopt(false).ok();
            }
            before = newest;
        }
    }

    /// Adds to the folder's lists what other hosts have issued, or what a restored folder has lost.
    ///
    /// It does nothing while the station is unchanged, unless it `retries` after a failure.
    pub(super) fn adopt(&self, retries: bool) -> Result<(), Failure> {
        let sight = (self.newest(1).pop(), now().as_millis() / PERIOD_MS);
        let is_done =
            |(seen, succeeded): &(Sight, bool)| *seen == sight && (*succeeded || !retries);
        if self.adopted.borrow().as_ref().is_some_and(is_done) {
            return Ok(());
        }
        let held = self.held();
        let of_realm = self.realm.issuer.rules().adopt(now(), &held);
        let result = self
            .realm
            .org_issuer
            .rules()
            .adopt(now(), &held)
            .and(of_realm);
        self.adopted.replace(Some((sight, result.is_ok())));
        result
    }

    /// What the station can tell a round of the renewal. It keeps facts for `log_age`.
    pub(super) fn surroundings(&self, log_age: Option<Duration>) -> Surroundings {
        let kept = self.station.with(|station, _| station.status().kept);
        let kept = (kept.iter()).filter(|kept| kept.realm == self.realm.issuer.realm());
        let oldest = kept.filter_map(|kept| kept.extent.oldest_at).min();
        Surroundings {
            horizon: horizon(now(), log_age, oldest),
            held: self.held(),
        }
    }

    /// The `count` records from the folder's keys that the station has received last, newest first.
    fn newest(&self, count: usize) -> Vec<Record> {
        (self.station).with(|station, _| self.issued(station).rev().take(count).cloned().collect())
    }

    fn held(&self) -> Vec<Record> {
        (self.station).with(|station, _| self.issued(station).cloned().collect())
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
