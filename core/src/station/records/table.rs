//! The in-memory table of signed membership records, one per slot, from which a station answers
//! lookups and decides on access.
//!
//! A *slot* is a record's lookup key together with its signer. A record replaces the one in its
//! slot only if it supersedes it, so replaying an old record cannot undo a revocation. The caller
//! has verified the signatures. A record stops being valid when either clock says so, but it is
//! removed only when both say that its retention has ended. A jump of the wall clock must first
//! settle, so that a briefly wrong clock does not delete a revocation (*tombstone*).
//!
//! The table never evicts a record to make room, and refuses the new one as `StoreFull` instead. A
//! lower `Priority` reaches that point sooner, so strangers always leave some room for the realms
//! whose keys the station trusts.

use sha2::{Digest, Sha256};

use crate::api::limits::MemoryReport;
use crate::base::deadlines::Deadlines;
use crate::base::settled_clock::SettledClock;
use crate::base::time::{Instant, Now, WallMs};
use crate::code::RecordRefusal;
use crate::collections::btree::{BTreeSet, LargeMap};
use crate::record::{
    self, Inviter, MAX_PER_KEY, MAX_RECORD, Record, RecordKey, RecordSlot, Statement, Subject, Term,
};
use crate::station::types::prefix;
use crate::{KeyId, RealmId};

/// The estimated memory for a record with its index entries, in bytes.
const RECORD_COST: usize = 1280;
/// The most records of services that the table holds beyond its limit.
const RESERVED_RECORDS: usize = 64;

/// How full the table may be for a record to enter. Up to `RealmKey`, the value is in sixteenths of
/// the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Priority {
    Other = 4,
    /// The record's realm is pinned or has subscribers.
    Served = 8,
    /// A distributor of a trusted realm signed the record.
    Distributor = 13,
    /// An organisation of a trusted realm signed the record.
    OrgKey = 14,
    /// A trusted realm key signed the record.
    RealmKey = 16,
    /// The station acknowledged the record before a restart, so it is kept even if the limit is now
    /// lower.
    Acknowledged,
    /// A trusted realm's service needs the record, which found no other room.
    Reserved,
}

/// The hash of an encoded record.
type Fingerprint = [u8; 32];
/// A realm, the id of an organisation's key or of a distributor, and the record's serial number.
type Appointment = (RealmId, [u8; 32], u64);
/// A term's `name_key`, the expiry of its node's member record, and the term's serial number.
type NameEntry = (u64, WallMs, u64);

#[derive(Debug)]
struct Entry {
    record: Record,
    /// The record's expiry on the monotonic clock.
    expires: Instant,
    removal: Option<Instant>,
}

/// What has become of a record whose retention was due to end.
pub(super) enum Expiry {
    Removed(RecordSlot),
    /// A tombstone stays only because the wall clock has not settled.
    Held,
}

/// Each inserted record gets the next *serial* number, starting at 1.
#[derive(Debug)]
pub(super) struct Table {
    entries: LargeMap<u64, Entry>,
    slots: LargeMap<RecordSlot, u64>,
    fingerprints: LargeMap<Fingerprint, u64>,
    /// The directories and the delegations of distributors.
    appointments: BTreeSet<Appointment>,
    /// The named terms whose nodes have a member record. A revocation removes the entry, and a
    /// lookup starts behind the expired ones, so the former holders of a name cost no time.
    names: BTreeSet<NameEntry>,
    /// The slots that use the reserved room.
    reserved: BTreeSet<RecordSlot>,
    removals: Deadlines<u64>,
    clock: SettledClock,
    last_serial: u64,
    bytes: usize,
    /// The part of `bytes` that terms take.
    term_bytes: usize,
    max_bytes: usize,
}

impl Table {
    pub(super) fn new(now: Now, max_bytes: usize) -> Self {
        Self {
            entries: LargeMap::new(),
            slots: LargeMap::new(),
            fingerprints: LargeMap::new(),
            appointments: BTreeSet::new(),
            names: BTreeSet::new(),
            reserved: BTreeSet::new(),
            removals: Deadlines::default(),
            // Storage does not say when the station stopped.
            clock: SettledClock::new(now, WallMs::new(0)),
            last_serial: 0,
            bytes: 0,
            term_bytes: 0,
            max_bytes,
        }
    }

    /// Inserts a record, or replaces the one that it supersedes. A replacement needs room only
    /// for its growth.
    pub(super) fn insert(
        &mut self,
        now: Now,
        record: Record,
        priority: Priority,
    ) -> Result<(), RecordRefusal> {
        let slot = record.slot();
        match self.get(&slot) {
            Some(held) if !record.supersedes(held) => return Err(RecordRefusal::Superseded),
            held if !self.has_room(&record, held, priority) => {
                return Err(RecordRefusal::StoreFull);
            }
            _ => self.remove(&slot),
        }
        self.last_serial += 1;
        let serial = self.last_serial;
        let removal = instant_of(now, record.retain_until());
        self.bytes += cost(&record);
        self.term_bytes += term_cost(&record);
        self.slots.insert(slot, serial);
        self.appointments.extend(appointment(&record, serial));
        if priority == Priority::Reserved {
            self.reserved.insert(slot);
        }
        self.fingerprints
            .insert(fingerprint(record.as_bytes()), serial);
        self.removals.insert(removal, serial);
        let expires = instant_of(now, record.expires_at());
        self.entries.insert(
            serial,
            Entry {
                record,
                expires,
                removal: Some(removal),
            },
        );
        self.names.extend(self.name_entry(&slot));
        Ok(())
    }

    fn has_room(&self, record: &Record, held: Option<&Record>, priority: Priority) -> bool {
        let limit = match priority {
            Priority::Acknowledged => usize::MAX,
            Priority::Reserved if self.reserved.len() < RESERVED_RECORDS => usize::MAX,
            Priority::Reserved => 0,
            _ => self.max_bytes / 16 * priority as usize,
        };
        let growth = cost(record).saturating_sub(held.map_or(0, cost));
        // Terms outlast memberships, so they get only half of the room. The rest stays free for the
        // records of present members.
        let fits_terms = record.term().is_none() || self.term_bytes + growth <= limit / 2;
        growth == 0
            || self.bytes + growth <= limit
                && fits_terms
                && self.under(&record.key()).count() < MAX_PER_KEY
    }

    /// Whether to warn the operator. The threshold lies below the share of a distributor, so the
    /// warning comes before a trusted realm's records are refused.
    pub(super) fn is_nearly_full(&self) -> bool {
        let threshold = self.max_bytes / 5 * 4;
        self.bytes > threshold || self.term_bytes > threshold / 2
    }

    fn remove(&mut self, slot: &RecordSlot) {
        if let Some(name) = self.name_entry(slot) {
            self.names.remove(&name);
        }
        if let Some(serial) = self.slots.remove(slot)
            && let Some(entry) = self.entries.remove(&serial)
        {
            self.bytes -= cost(&entry.record);
            self.term_bytes -= term_cost(&entry.record);
            self.fingerprints
                .remove(&fingerprint(entry.record.as_bytes()));
            self.removals.cancel(entry.removal, serial);
            if let Some(appointment) = appointment(&entry.record, serial) {
                self.appointments.remove(&appointment);
            }
        }
    }

    /// The entry of `names` that depends on the term or the member record in this slot.
    fn name_entry(&self, slot: &RecordSlot) -> Option<NameEntry> {
        let record = self.get(slot)?;
        let (Subject::Member(node) | Subject::Term(node)) = record.statement().subject() else {
            return None;
        };
        let (realm, signer) = (record.realm(), record.signer());
        let slot_of = |subject: Subject| record::slot(&subject.key(realm, signer), signer);
        let serial = self.slots.get(&slot_of(Subject::Term(node)))?;
        let name = self.record(serial)?.term()?.name.as_deref()?;
        let member = self.get(&slot_of(Subject::Member(node)))?;
        (!member.is_tombstone()).then(|| (name_key(signer, name), member.expires_at(), *serial))
    }

    fn record(&self, serial: &u64) -> Option<&Record> {
        Some(&self.entries.get(serial)?.record)
    }

    pub(super) fn get(&self, slot: &RecordSlot) -> Option<&Record> {
        self.record(self.slots.get(slot)?)
    }

    /// Returns the held record with exactly these bytes, which then need no verification.
    pub(super) fn find_copy(&self, bytes: &[u8]) -> Option<&Record> {
        if bytes.len() > MAX_RECORD {
            return None;
        }
        self.record(self.fingerprints.get(&fingerprint(bytes))?)
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &Record> {
        self.entries.values().map(|entry| &entry.record)
    }

    pub(super) fn under(&self, key: &RecordKey) -> impl Iterator<Item = &Record> {
        let [first, last] = [0, 0xff].map(|byte| record::slot(key, KeyId::new([byte; 32])));
        self.slots
            .range(first..=last)
            .filter_map(|(_, serial)| self.record(serial))
    }

    /// The records that name `id` as an organisation's key or as a distributor, from any signer.
    pub(super) fn appointments(
        &self,
        realm: RealmId,
        id: [u8; 32],
    ) -> impl Iterator<Item = &Record> {
        self.appointments
            .range((realm, id, 0)..=(realm, id, u64::MAX))
            .filter_map(|(.., serial)| self.record(serial))
    }

    /// The terms with this name that a key has signed for a realm, each with its record. This omits
    /// the nodes whose member record is missing, revoked, or expired at `now`.
    pub(super) fn named(
        &self,
        now: WallMs,
        realm: RealmId,
        signer: KeyId,
        name: &str,
    ) -> impl Iterator<Item = (&Record, &Term)> {
        let key = name_key(signer, name);
        self.names
            .range((key, now, u64::MAX)..=(key, WallMs::new(u64::MAX), u64::MAX))
            .filter_map(move |(.., serial)| {
                let record = self.record(serial)?;
                let term = record.term()?;
                let found = (record.realm(), record.signer(), term.name.as_deref()?);
                (found == (realm, signer, name)).then_some((record, term))
            })
    }

    /// Returns the first record whose serial is at least `serial`.
    pub(super) fn at_or_after(&self, serial: u64) -> Option<(u64, &Record)> {
        let (serial, entry) = self.entries.range(serial..).next()?;
        Some((*serial, &entry.record))
    }

    /// Returns the expiry of the statement in a slot, if both clocks say that it holds now.
    pub(super) fn valid_until(&self, now: Now, slot: &RecordSlot) -> Option<Now> {
        let Entry {
            record, expires, ..
        } = self.entries.get(self.slots.get(slot)?)?;
        let holds = !record.is_tombstone() && record.check_time(now.wall).is_ok();
        let end = instant_of(now, record.expires_at()).min(*expires);
        (holds && now.mono < end).then(|| Now::new(end, record.expires_at()))
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.removals.next()
    }

    /// Removes one record if both clocks say that its retention has ended.
    pub(super) fn handle_timeout(&mut self, now: Now) -> Option<Expiry> {
        let serial = self.removals.pop_due(now.mono)?;
        let entry = self.entries.get_mut(&serial)?;
        let (slot, until) = (entry.record.slot(), entry.record.retain_until());
        self.clock.advance(now);
        if let Some(at) = self.clock.wait_for(until) {
            self.removals.set(serial, &mut entry.removal, Some(at));
            return (entry.record.is_tombstone() && until <= now.wall).then_some(Expiry::Held);
        }
        self.remove(&slot);
        self.reserved.remove(&slot);
        Some(Expiry::Removed(slot))
    }

    pub(super) fn capacity(&self) -> usize {
        self.max_bytes / RECORD_COST + self.reserved.len()
    }

    pub(super) fn report_memory(&self, report: &mut MemoryReport) {
        report.add("records", self.entries.len(), self.capacity(), self.bytes);
    }
}

fn appointment(record: &Record, serial: u64) -> Option<Appointment> {
    let id = match record.statement() {
        Statement::Directory { org_key, .. } => org_key.as_bytes(),
        Statement::Delegation {
            node,
            distributor: true,
            ..
        } => node.as_bytes(),
        _ => return None,
    };
    Some((record.realm(), *id, serial))
}

fn name_key(signer: KeyId, name: &str) -> u64 {
    let hash = Sha256::new_with_prefix(signer.as_bytes()).chain_update(name);
    prefix(&hash.finalize().into())
}

/// The bytes charged for a record. Apart from terms, all records of a slot cost the same.
fn cost(record: &Record) -> usize {
    let subject = record.statement().subject();
    let of_term = record.term().map_or(0, |term| {
        size_of_val(&term.spans[..])
            + term.inviter.as_ref().map_or(0, Inviter::memory)
            + term.name.as_ref().map_or(0, |name| name.len())
    });
    let one = RECORD_COST + 2 * (subject.org().map_or(0, str::len) + of_term);
    match subject {
        Subject::Advertisement(_) => 3 * one,
        _ => one,
    }
}

fn term_cost(record: &Record) -> usize {
    record.term().map_or(0, |_| cost(record))
}

fn fingerprint(bytes: &[u8]) -> Fingerprint {
    Sha256::digest(bytes).into()
}

/// Converts a wall time to the monotonic clock. A past time becomes `now`.
pub(super) fn instant_of(now: Now, wall: WallMs) -> Instant {
    let remaining = wall.as_millis().saturating_sub(now.wall.as_millis());
    now.mono.saturating_add_millis(remaining)
}
