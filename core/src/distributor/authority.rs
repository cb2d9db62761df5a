//! A distributor's right to act for its organisation, and the advertisement that proves it.

use alloc::vec::Vec;

use super::NotReady;
use crate::code::{RecordRefusal, SourceRefusal};
use crate::crypto::Signer;
use crate::record::{Record, RecordDraft, RecordError, Statement};
use crate::{Duration, Instant, KeyId, Now};

/// How often the distributor checks its delegation and renews its advertisement.
const RENEW_EVERY: Duration = Duration::from_secs(60);
const RETRY_AFTER: Duration = Duration::from_secs(2);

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
    /// `None` while a renewal is in progress.
    pub(crate) renew_at: Option<Instant>,
    /// The result of the last renewal.
    pub(super) ready: Result<(), NotReady>,
}

impl Authority {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            lease: None,
            version: None,
            renew_at: Some(now),
            ready: Err(NotReady::Starting),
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
        let version = *self.version.get_or_insert(now.wall.as_millis());
        match found.and_then(|records| advertise(now, version, &records, signer)) {
            Ok((org_key, record)) => {
                let millis = record.expires_at().since(now.wall).unsigned_abs();
                let (start, length) = (now, Duration::from_millis(millis));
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
        // An earlier run's clock was ahead. The next version comes from a later time.
        let superseded = NotReady::Advertisement(RecordError::Refused(RecordRefusal::Superseded));
        self.version.take_if(|_| result == Err(superseded));
        let wait = match (&result, &self.lease) {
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
