//! A record in a key's list, with what the list notes about it.

use std::collections::BTreeMap;

use tidings::WallMs;
use tidings::record::{Record, RecordKey};

use crate::terminal::format;

/// An older record is not renewed.
const MAX_AGE_MS: i64 = 30 * 86_400_000;

/// The latest record about one subject.
#[derive(Clone, Debug)]
pub(crate) struct Issued {
    pub(crate) record: Record,
    /// Whether `tidings record renew` extends it.
    pub(crate) renew: bool,
    /// The latest date of any record about the subject. A clock that is behind cannot lower it.
    pub(super) latest: WallMs,
}

impl Issued {
    pub(super) fn new(record: Record, renew: bool) -> Self {
        let latest = record.issued_at();
        Self {
            record,
            renew,
            latest,
        }
    }

    /// Whether this takes the place of `old` in a list. One that is adopted from a station may turn
    /// out to be renewable.
    pub(super) fn replaces(&self, old: &Self) -> bool {
        self.record.supersedes(&old.record) || self.record == old.record && self.renew && !old.renew
    }

    /// Whether this is renewable, and `other` is its renewal by another host.
    pub(super) fn is_renewed_by(&self, other: &Record) -> bool {
        let at = self.record.issued_at();
        self.renew && other.renewal(at) == self.record.renewal(at)
    }

    /// Whether this is not renewable here, but has the full life of a renewable record.
    pub(crate) fn may_be_renewed_elsewhere(&self) -> bool {
        let full = self.record.renewal(self.record.issued_at());
        !self.renew && !self.record.is_tombstone() && full.expires_at == self.record.expires_at()
    }

    /// Whether the record is renewable, or has not yet expired.
    pub(crate) fn lasts(&self, now: WallMs) -> bool {
        self.renew || now < self.record.expires_at()
    }

    /// Whether the record must be issued again, because the stations may have forgotten a tombstone
    /// for it.
    pub(crate) fn is_too_old(&self) -> bool {
        let age = WallMs::new(format::now()).since(self.latest);
        self.renew && !self.record.is_tombstone() && age >= MAX_AGE_MS
    }
}

/// Records by their key.
pub(crate) type Listed = BTreeMap<RecordKey, Issued>;

/// Returns whether `new` is now the listed record about its subject.
pub(super) fn merge(all: &mut Listed, mut new: Issued) -> bool {
    let key = new.record.key();
    let old = all.get(&key);
    let is_newer = old.is_none_or(|old| new.replaces(old));
    if is_newer {
        new.latest = old.map_or(new.latest, |old| old.latest.max(new.latest));
        all.insert(key, new);
    }
    is_newer
}
