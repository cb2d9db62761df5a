//! The stored form of a distributor's keys, in CBOR:
//!
//! ```text
//! snapshot = [1, realm, [group, ...]] / [2, realm, keep_ms, [group, ...]]
//! group    = [prefix, creator, [[id, key, start, end], ...]]
//! ```
//!
//! Only a distributor that keeps keys for history writes the second form.

use alloc::boxed::Box;
use alloc::vec::Vec;

use zeroize::Zeroizing;

use super::{FOREVER_MS, Group, GroupKeys, Period};
use crate::base::settled_clock::SettledClock;
use crate::keyring::{MAX_ROTATION_MS, MIN_ROTATION_MS, OPENS_MS};
use crate::wire::NUMBER_LIMIT;
use crate::wire::cbor::{Reader, Writer};
use crate::{NodeId, Now, RealmId, WallMs};

/// Holds a period, or the fixed part of a group or of the snapshot.
const ITEM_BYTES: usize = 64;

impl GroupKeys {
    /// Encodes the keys that have not been wiped.
    pub(in crate::distributor) fn encode(&self, realm: RealmId) -> Zeroizing<Vec<u8>> {
        let prefixes: usize = self.groups.keys().map(|prefix| prefix.len()).sum();
        // A growing buffer would leave copies of the keys behind.
        let capacity = prefixes + ITEM_BYTES * (1 + self.len() + self.keys());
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
        w.array(self.len());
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
        bytes
    }

    /// Takes over a snapshot. Fails unless it is of this realm, and `owns` all prefixes.
    pub(in crate::distributor) fn restore(
        &mut self,
        now: Now,
        bytes: &[u8],
        realm: RealmId,
        owns: impl Fn(&str) -> bool,
    ) -> Option<()> {
        let r = &mut Reader::new(bytes);
        let form = (r.array()?, r.unsigned()?);
        (r.bytes()? == realm.as_bytes()).then_some(())?;
        self.keep_ms = match form {
            (3, 1) => OPENS_MS,
            (4, 2) => r.unsigned()?.clamp(OPENS_MS, FOREVER_MS),
            _ => return None,
        };
        let groups = r.array()?;
        while !r.is_done() {
            r.array().filter(|items| *items == 3)?;
            let prefix = r.text().filter(|prefix| owns(prefix))?;
            let creator = NodeId::new(r.bytes()?.try_into().ok()?);
            let count = r.array().filter(|count| *count < bytes.len() as u64)?;
            let periods = (0..count).map(|_| period(now, r)).collect::<Option<_>>()?;
            self.groups
                .insert(prefix.into(), Group { creator, periods });
        }
        // A newer period may have been created under a wrong clock.
        let known = self.periods().map(|period| period.start).min();
        self.clock = SettledClock::new(now, known.unwrap_or(now.wall));
        (self.len() as u64 == groups).then_some(())
    }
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
