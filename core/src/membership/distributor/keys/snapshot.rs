//! Encodes and restores the state of a distributor, the node that hands out the encryption keys of
//! topic groups, so that its keys survive a restart. The stored form is CBOR:
//!
//! ```text
//! snapshot = [1, realm, [group, ...]] / [2, realm, keep_ms, [group, ...]]
//! group    = [prefix, creator, [[id, key, start, end], ...]]
//! ```
//!
//! Only a distributor that keeps keys for history writes the second form.
//!
//! A distributor with a secret adds its notes about the clock. They have the shape of a last group
//! without periods, which releases up to 0.1.3 accept and then drop. Each field has 8 bytes, and
//! numbers are big-endian.
//!
//! ```text
//! notes = ["_clock/" ‖ org, settled ‖ fingerprint ‖ served_at ‖ has_fallen_back, []]
//! ```

use alloc::boxed::Box;
use alloc::vec::Vec;

use zeroize::Zeroizing;

use super::{FOREVER_MS, Group, GroupKeys, Period};
use crate::base::settled_clock::SettledClock;
use crate::distributor::derived::ClockNotes;
use crate::keyring::{MAX_ROTATION_MS, MIN_ROTATION_MS, OPENS_MS};
use crate::wire::NUMBER_LIMIT;
use crate::wire::cbor::{Reader, Writer};
use crate::{NodeId, Now, RealmId, WallMs};

/// Holds a period, or the fixed part of a group or of the snapshot.
const ITEM_BYTES: usize = 64;
/// No member can join a group under this prefix.
const NOTES_PREFIX: &str = "_clock/";

impl GroupKeys {
    /// Encodes the keys that have not been wiped, and the notes of an organisation's distributor.
    pub(in crate::membership::distributor) fn encode(
        &self,
        realm: RealmId,
        notes: Option<(&str, ClockNotes)>,
    ) -> Zeroizing<Vec<u8>> {
        let notes = notes.map(|(org, notes)| ([NOTES_PREFIX, org].concat(), notes));
        let prefixes = self.groups.keys().chain(notes.iter().map(|(name, _)| name));
        let prefixes: usize = prefixes.map(|prefix| prefix.len()).sum();
        // A growing buffer would leave copies of the keys behind.
        let capacity = prefixes + ITEM_BYTES * (2 + self.len() + self.keys());
        let mut bytes = Zeroizing::new(Vec::with_capacity(capacity));
        let w = &mut Writer::new(&mut *bytes);
        match self.history_ms() {
            None => w.array(3).unsigned(1).bytes(realm.as_bytes()),
            Some(keep_ms) => w
                .array(4)
                .unsigned(2)
                .bytes(realm.as_bytes())
                .unsigned(keep_ms),
        };
        w.array(self.len() + usize::from(notes.is_some()));
        for (prefix, group) in &self.groups {
            let periods = group.periods.iter();
            let live = periods.filter_map(|period| Some((period, period.secret.as_deref()?)));
            w.array(3).text(prefix).bytes(group.creator.as_bytes());
            w.array(live.clone().count());
            for (period, secret) in live {
                w.array(4).bytes(&period.id).bytes(&**secret);
                w.unsigned(period.start.as_millis());
                w.unsigned(period.end.as_millis());
            }
        }
        if let Some((prefix, notes)) = notes {
            let fields = [
                notes.settled.as_millis().to_be_bytes(),
                notes.secret,
                notes.served_at.as_millis().to_be_bytes(),
                u64::from(notes.has_fallen_back).to_be_bytes(),
            ];
            w.array(3).text(&prefix).bytes(fields.as_flattened());
            w.array(0);
        }
        bytes
    }

    /// Takes over a snapshot, and returns its notes about the clock. Fails unless it is of this
    /// realm, and `owns` the prefixes of all groups.
    pub(in crate::membership::distributor) fn restore(
        &mut self,
        now: Now,
        bytes: &[u8],
        realm: RealmId,
        owns: impl Fn(&str) -> bool,
    ) -> Option<Option<ClockNotes>> {
        let r = &mut Reader::new(bytes);
        let form = (r.array()?, r.unsigned()?);
        (r.bytes()? == realm.as_bytes()).then_some(())?;
        self.keep_ms = match form {
            (3, 1) => OPENS_MS,
            (4, 2) => r.unsigned()?.clamp(OPENS_MS, FOREVER_MS),
            _ => return None,
        };
        let (entries, mut notes) = (r.array()?, None);
        while !r.is_done() {
            r.array().filter(|items| *items == 3)?;
            let (prefix, creator) = (r.text()?, NodeId::new(r.bytes()?.try_into().ok()?));
            let count = r.array().filter(|count| *count < bytes.len() as u64)?;
            if prefix.starts_with(NOTES_PREFIX) && count == 0 && r.is_done() {
                notes = Some(clock_notes(creator.as_bytes())?);
                break;
            }
            owns(prefix).then_some(())?;
            let periods = (0..count).map(|_| period(now, r)).collect::<Option<_>>()?;
            self.groups
                .insert(prefix.into(), Group { creator, periods });
        }
        // A newer period may have been created under a wrong clock.
        let known = self.periods().map(|period| period.start).min();
        self.clock = SettledClock::new(now, known.unwrap_or(now.wall));
        (self.len() as u64 + u64::from(notes.is_some()) == entries).then_some(notes)
    }
}

fn clock_notes(bytes: &[u8]) -> Option<ClockNotes> {
    let ([settled, secret, served_at, has_fallen_back], _) = bytes.as_chunks() else {
        return None;
    };
    Some(ClockNotes {
        settled: WallMs::new(u64::from_be_bytes(*settled)),
        secret: *secret,
        served_at: WallMs::new(u64::from_be_bytes(*served_at)),
        has_fallen_back: *has_fallen_back != [0; 8],
    })
}

fn period(now: Now, r: &mut Reader<'_>) -> Option<Period> {
    r.array().filter(|items| *items == 4)?;
    let id = r.bytes()?.try_into().ok()?;
    let secret = Box::new(Zeroizing::new(r.bytes()?.try_into().ok()?));
    let (start, end) = (r.unsigned()?, r.unsigned()?);
    let is_valid = (MIN_ROTATION_MS..=MAX_ROTATION_MS).contains(&end.checked_sub(start)?);
    (is_valid && end < NUMBER_LIMIT).then_some(Period {
        id,
        secret: Some(secret),
        start: WallMs::new(start),
        end: WallMs::new(end),
        // The wall clock may be wrong, so the monotonic age counts from the period's own start.
        created: Now::new(now.mono, now.wall.min(WallMs::new(start))),
        revision: 0,
    })
}
