//! One entry of a key's *list*, the driver's store of the membership records that the key has
//! signed. The issuer reads the list to know who has access and what to renew.
//!
//! The list has the latest record about each subject, such as a member or a delegation. Beside the
//! record, an entry notes whether the periodic renewal extends it before it expires, as it does for
//! a member but not for a temporary guest. Drivers add entries with `merge`, so an older record
//! cannot replace a newer one.

use alloc::collections::BTreeMap;

use crate::record::{Record, RecordKey, Subject};
use crate::{NodeId, WallMs};

/// An older record is not renewed.
const MAX_AGE_MS: i64 = 30 * 86_400_000;

/// The latest record about one subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issued {
    /// The signed record.
    pub record: Record,
    /// Whether the renewal extends it.
    pub renew: bool,
    /// The latest date of any record about the subject. A clock that is behind cannot lower it.
    pub latest: WallMs,
}

/// Whether a node has access.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// It is a member or a guest.
    Active,
    /// It is a member, but the operator must renew its record or its grant.
    Lapsed,
    /// A tombstone has withdrawn its record.
    Revoked,
    /// It was a guest, and its time is over.
    Ended,
}

impl Issued {
    /// Creates the entry for a record.
    pub fn new(record: Record, renew: bool) -> Self {
        let latest = record.issued_at();
        Self {
            record,
            renew,
            latest,
        }
    }

    /// Whether the record is renewable, or has not yet expired.
    pub fn lasts(&self, now: WallMs) -> bool {
        self.renew || now < self.record.expires_at()
    }

    /// Whether this membership stands in the way of inviting `node`, or a new key, in its place. A
    /// guest may be invited again under its own id.
    pub fn blocks(&self, now: WallMs, node: Option<NodeId>) -> bool {
        self.lasts(now) && (self.renew || member(&self.record) != node)
    }

    /// Whether this is a term with one of the names, which are in ascending order.
    pub fn has_name_among(&self, names: &[&str]) -> bool {
        let name = self.record.term().and_then(|term| term.name.as_deref());
        name.is_some_and(|name| names.binary_search(&name).is_ok())
    }

    /// Whether only the operator may extend the record, because the stations may have forgotten a
    /// tombstone for it.
    pub fn is_too_old(&self, now: WallMs) -> bool {
        self.is_lasting() && now.since(self.latest) >= MAX_AGE_MS
    }

    /// A node's standing, and when its access ends or has ended. `grant_end` is the end of its
    /// grant, unless the distributor extends that.
    pub fn standing(&self, now: WallMs, grant_end: Option<WallMs>) -> (Standing, Option<WallMs>) {
        let (record, end) = (&self.record, self.record.expires_at());
        if record.is_tombstone() {
            // A renewal moves a tombstone's date, but keeps the time in its version.
            let revoked_at = record.issued_at().min(WallMs::new(record.version()));
            return (Standing::Revoked, Some(revoked_at));
        }
        match self.renew {
            false if now < end => (Standing::Active, Some(end)),
            false => (Standing::Ended, Some(end)),
            true if self.is_too_old(now) => (Standing::Lapsed, Some(end)),
            true if grant_end.is_some_and(|end| end <= now) => (Standing::Lapsed, grant_end),
            true => (Standing::Active, grant_end),
        }
    }

    /// Whether the record grants something, and the renewal extends it.
    pub(super) fn is_lasting(&self) -> bool {
        self.renew && !self.record.is_tombstone()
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
    pub(super) fn may_be_renewed_elsewhere(&self) -> bool {
        !self.renew && !self.record.is_tombstone() && has_full_life(&self.record)
    }

    /// Whether another host has issued and renewed this record, and it is now about to lapse.
    pub(super) fn is_abandoned(&self, now: WallMs) -> bool {
        let end = self.record.expires_at();
        self.may_be_renewed_elsewhere() && end.since(now) < end.since(self.record.issued_at()) / 3
    }
}

/// Records by their key.
pub type Listed = BTreeMap<RecordKey, Issued>;

/// Lists `new` unless the listed record about its subject takes precedence. Returns whether it did.
pub fn merge(all: &mut Listed, mut new: Issued) -> bool {
    let key = new.record.key();
    let old = all.get(&key);
    let is_newer = old.is_none_or(|old| new.replaces(old));
    if is_newer {
        new.latest = old.map_or(new.latest, |old| old.latest.max(new.latest));
        all.insert(key, new);
    }
    is_newer
}

/// Whether a record lasts as long as one of its type can, as every renewable record does.
pub(super) fn has_full_life(record: &Record) -> bool {
    record.renewal(record.issued_at()).expires_at == record.expires_at()
}

/// The node whose membership a record grants or withdraws.
pub fn member(record: &Record) -> Option<NodeId> {
    match record.statement().subject() {
        Subject::Member(node) => Some(node),
        _ => None,
    }
}
