//! Keeps renewing the right of a distributor (key service) to act for its organisation, and the
//! advertisement that proves it, so that a revoked distributor stops serving keys.
//!
//! Members find a distributor through its *advertisement*, a record that expires. In each
//! *renewal*, the client looks up the organisation's delegation to this node, `handle_lookup` signs
//! a new advertisement, and the client stores that at the stations. One renewal runs at a time.
//!
//! A successful lookup gives a *lease*, without which the distributor refuses every pull (request
//! for keys). A denial ends the lease at once. After any other failure, the lease lasts until its
//! advertisement expires, so a short outage of the lookups does not end it. A failed renewal is
//! repeated after `RETRY_AFTER`, and the distributor's status shows its reason as `NotReady`.

use alloc::vec::Vec;

use super::NotReady;
use crate::base::time::soonest;
use crate::code::SourceRefusal;
use crate::crypto::Signer;
use crate::record::{Record, RecordDraft, RecordError, RecordKey, Statement};
use crate::{Duration, Instant, KeyId, NodeId, Now};

/// How often the distributor checks its delegation and renews its advertisement.
const RENEW_EVERY: Duration = Duration::from_secs(60);
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// How many renewals come early for a station that does not know the organisation yet.
const EARLY_RENEWALS: u8 = 15;
/// How often an idle distributor reads the clocks. After a sleep, members cannot find it until it
/// has noticed that.
const WAKE_EVERY: Duration = Duration::from_secs(1);

/// The result of the last successful check. It lasts as long as the advertisement.
#[derive(Debug)]
struct Lease {
    org_key: KeyId,
    start: Now,
    length: Duration,
}

#[derive(Debug)]
pub(crate) struct Authority {
    lease: Option<Lease>,
    /// The version of this run's advertisements. Members pull again when it changes.
    version: Option<u64>,
    /// Where stations store this node's advertisement.
    pub(crate) key: Option<RecordKey>,
    /// `None` while a renewal is in progress.
    renew_at: Option<Instant>,
    /// Whether a renewal was requested after the last advertisement had been signed.
    is_outdated: bool,
    /// How many of the [`EARLY_RENEWALS`] are left.
    early_renewals: u8,
    wake_at: Instant,
    /// The result of the last renewal.
    ready: Result<(), NotReady>,
}

impl Authority {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            lease: None,
            version: None,
            key: None,
            renew_at: Some(now),
            is_outdated: false,
            early_renewals: EARLY_RENEWALS,
            wake_at: now,
            ready: Err(NotReady::Starting),
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        soonest(self.renew_at, Some(self.wake_at))
    }

    /// Returns whether a renewal is due.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> bool {
        self.wake_at = now.saturating_add(WAKE_EVERY);
        self.renew_at.take_if(|at| *at <= now).is_some()
    }

    /// Brings the next renewal forward. If one is in progress and has already signed its
    /// advertisement, another follows it at once.
    pub(crate) fn renew_soon(&mut self, now: Instant) {
        self.is_outdated = true;
        self.early_renewals = EARLY_RENEWALS;
        self.renew_at = self.renew_at.map(|at| at.min(now));
    }

    /// Brings the next renewal forward after the lookup of a member has failed. If all lookups
    /// fail, that renewal fails too, and the status then shows it.
    pub(super) fn check_soon(&mut self, now: Instant) {
        self.renew_at = self
            .renew_at
            .map(|at| at.min(now.saturating_add(RETRY_AFTER)));
    }

    /// Follows a renewal that one station has refused for lack of the organisation's records. A new
    /// station gets those within seconds, and its members cannot use the other stations' copies.
    pub(crate) fn handle_unprepared_station(&mut self, now: Instant) {
        if let Some(left) = self.early_renewals.checked_sub(1) {
            self.early_renewals = left;
            self.check_soon(now);
        }
    }

    /// The result of the last renewal, unless its lease has ended while the next one is under way.
    pub(super) fn readiness(&self, now: Now) -> Result<(), NotReady> {
        self.ready.clone()?;
        match self.org_key(now) {
            Some(_) => Ok(()),
            None => Err(NotReady::Delegation(RecordError::Unanswered)),
        }
    }

    /// Advertises a new version, so that members pull again.
    pub(super) fn announce_change(&mut self, now: Instant) {
        self.version = self.version.map(|version| version + 1);
        self.renew_soon(now);
    }

    /// Raises the version above that of this node's advertisement among those that stations hold.
    /// Versions start from the wall clock, so an earlier run whose clock was ahead can have left
    /// one that this run would not supersede.
    pub(crate) fn outrank(&mut self, now: Instant, node: NodeId, held: &[Record]) {
        if let Some(own) = held.iter().find(|record| record.signer_node() == node)
            && self.version <= Some(own.version())
        {
            self.version = Some(own.version() + 1);
            self.renew_soon(now);
        }
    }

    /// The organisation's key, while this node may act for it.
    pub(super) fn org_key(&self, now: Now) -> Option<KeyId> {
        let lease = self.lease.as_ref()?;
        (now.longest_since(lease.start) < lease.length).then_some(lease.org_key)
    }

    /// Handles the lookup of the directory and the delegation. Returns the advertisement to store.
    pub(crate) fn handle_lookup(
        &mut self,
        now: Now,
        found: Result<Vec<Record>, RecordError>,
        signer: &dyn Signer,
    ) -> Option<Record> {
        self.is_outdated = false;
        let version = *self.version.get_or_insert(now.wall.as_millis());
        match found.and_then(|records| advertise(now, version, &records, signer)) {
            Ok((org_key, record)) => {
                let millis = record.expires_at().since(now.wall).unsigned_abs();
                let (start, length) = (now, Duration::from_millis(millis));
                self.key = Some(record.key());
                self.lease = Some(Lease {
                    org_key,
                    start,
                    length,
                });
                Some(record)
            }
            Err(error) => {
                self.lease
                    .take_if(|_| matches!(error, RecordError::Denied(_)));
                self.finish_renewal(now.mono, Err(NotReady::Delegation(error)));
                None
            }
        }
    }

    pub(crate) fn finish_renewal(&mut self, now: Instant, result: Result<(), NotReady>) {
        let wait = match (&result, &self.lease) {
            _ if self.is_outdated => Duration::ZERO,
            (Ok(()), Some(lease)) => (lease.length / 3).clamp(RETRY_AFTER, RENEW_EVERY),
            _ => RETRY_AFTER,
        };
        self.renew_at = Some(now.saturating_add(wait));
        self.ready = result;
    }
}

fn advertise(
    now: Now,
    version: u64,
    records: &[Record],
    signer: &dyn Signer,
) -> Result<(KeyId, Record), RecordError> {
    if let [directory, delegation] = records
        && let Statement::Delegation {
            org,
            distributor: true,
            ..
        } = delegation.statement()
    {
        let statement = Statement::Advertisement {
            org: org.clone(),
            directory: directory.clone(),
            delegation: delegation.clone(),
        };
        let mut draft = RecordDraft::new(directory.realm(), statement, now.wall);
        draft.version = version;
        return Ok((delegation.signer(), draft.sign(signer)?));
    }
    Err(RecordError::Denied(SourceRefusal::NotDelegated))
}
