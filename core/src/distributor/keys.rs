//! The key periods of a distributor's groups. Keys are random.

mod snapshot;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;

use zeroize::Zeroizing;

use crate::call::draw;
use crate::code::UnopenedReason;
use crate::keyring::{ACCEPT_MS, KeyPeriod, MOST_PERIODS};
use crate::settled_clock::SettledClock;
use crate::wire::SKEW_MS;
use crate::{Entropy, NodeId, Now, WallMs};

/// The most periods of one group. Only a jumping clock exceeds the 74 of the shortest rotation.
const MAX_PERIODS: usize = 128;
/// How long a key decrypts after the end of its period, in milliseconds.
const OPENS_MS: i64 = (ACCEPT_MS + SKEW_MS) as i64;

struct Period {
    id: [u8; 8],
    /// `None` once the key has expired. Boxed, so that moving a period leaves no copy of it.
    secret: Option<Box<Zeroizing<[u8; 32]>>>,
    start: WallMs,
    end: WallMs,
    created: Now,
    /// The first revision of the keys that has this period.
    revision: u64,
}

impl Period {
    /// The milliseconds since the end of the period, by whichever clock is ahead.
    fn since_end(&self, now: Now) -> i64 {
        let age = now.longest_since(self.created).as_millis() as u64;
        self.created.wall.saturating_add(age).since(self.end)
    }

    fn key(&self, now: Now) -> Option<KeyPeriod> {
        let secret = self
            .secret
            .as_deref()
            .filter(|_| self.since_end(now) <= OPENS_MS)?;
        Some(KeyPeriod::new(self.id, **secret, self.start, self.end))
    }
}

struct Group {
    creator: NodeId,
    /// In the order of creation.
    periods: VecDeque<Period>,
}

impl Group {
    /// Creates the periods that are due, and returns how many of the newest ones to hand out.
    fn rotate(
        &mut self,
        now: Now,
        rotation_ms: u64,
        revision: &mut u64,
        entropy: &mut Entropy,
    ) -> usize {
        let ahead_ms = rotation_ms / 3;
        let mut newest_first = self.periods.iter().rev();
        // The monotonic clock ends a period that the wall clock keeps stepping back into.
        let newest = newest_first
            .next()
            .filter(|period| period.since_end(now) < ahead_ms as i64);
        let start = match (newest, newest_first.next()) {
            (Some(next), Some(current))
                if current.end == next.start
                    && (current.start..current.end).contains(&now.wall) =>
            {
                return 2;
            }
            (Some(newest), _) if newest.start <= now.wall => {
                if now.wall < newest.end.saturating_sub(ahead_ms) {
                    return 1;
                }
                newest.end
            }
            // A member whose clock is behind can seal at once under a backdated period.
            _ => now.wall.saturating_sub(ahead_ms.min(SKEW_MS)),
        };
        if self.periods.len() == MAX_PERIODS {
            self.periods.pop_front();
        }
        *revision += 1;
        self.periods.push_back(Period {
            id: draw(entropy),
            secret: Some(Box::new(Zeroizing::new(entropy.draw()))),
            start,
            end: start.saturating_add(rotation_ms),
            created: now,
            revision: *revision,
        });
        1 + usize::from(now.wall < start)
    }
}

pub(super) struct GroupKeys {
    groups: BTreeMap<String, Group>,
    rotation_ms: u64,
    max_groups: usize,
    /// Grows whenever a key is created or wiped.
    revision: u64,
    /// Decides when a key is wiped. An expired key is not handed out meanwhile.
    clock: SettledClock,
}

impl GroupKeys {
    pub(super) fn new(now: Now, rotation_ms: u64, max_groups: usize) -> Self {
        Self {
            groups: BTreeMap::new(),
            rotation_ms,
            max_groups,
            revision: 0,
            clock: SettledClock::new(now, now.wall),
        }
    }

    /// Returns the current period, and in its last third also the next one. Returns `None` if the
    /// group is new and there is no room for it.
    pub(super) fn current(
        &mut self,
        now: Now,
        prefix: &str,
        member: NodeId,
        entropy: &mut Entropy,
    ) -> Option<Vec<KeyPeriod>> {
        if !self.groups.contains_key(prefix) && !self.has_room_for(member) {
            return None;
        }
        let group = self.groups.entry(prefix.into()).or_insert_with(|| Group {
            creator: member,
            periods: VecDeque::new(),
        });
        let count = group.rotate(now, self.rotation_ms, &mut self.revision, entropy);
        let periods = group.periods.range(group.periods.len() - count..);
        let mut keys = Vec::with_capacity(MOST_PERIODS);
        keys.extend(periods.filter_map(|period| period.key(now)));
        Some(keys)
    }

    fn has_room_for(&self, member: NodeId) -> bool {
        let created = self.groups.values().filter(|group| group.creator == member);
        self.len() < self.max_groups && created.count() < self.max_groups.div_ceil(4)
    }

    pub(super) fn by_id(
        &self,
        now: Now,
        prefix: &str,
        id: [u8; 8],
    ) -> Result<KeyPeriod, UnopenedReason> {
        self.find(prefix, &id)
            .ok_or(UnopenedReason::UnknownPeriod)?
            .key(now)
            .ok_or(UnopenedReason::PeriodExpired)
    }

    fn find(&self, prefix: &str, id: &[u8; 8]) -> Option<&Period> {
        let mut periods = self.groups.get(prefix)?.periods.iter();
        periods.find(|period| period.id == *id)
    }

    pub(super) fn revision(&self) -> u64 {
        self.revision
    }

    /// The first revision that has all these keys.
    pub(super) fn revision_of(&self, prefix: &str, keys: &[KeyPeriod]) -> u64 {
        let periods = keys
            .iter()
            .filter_map(|key| self.find(prefix, key.key().id()));
        periods.map(|period| period.revision).max().unwrap_or(0)
    }

    /// Wipes expired keys. Their ids stay for one more rotation.
    pub(super) fn sweep(&mut self, now: Now) {
        let before = self.keys();
        self.clock.advance(now);
        let now = Now::new(now.mono, self.clock.passed());
        self.groups.retain(|_, group| {
            group.periods.retain_mut(|period| {
                let expired_for = period.since_end(now).saturating_sub(OPENS_MS);
                period.secret.take_if(|_| expired_for > 0);
                expired_for <= self.rotation_ms as i64
            });
            !group.periods.is_empty()
        });
        self.revision += u64::from(self.keys() < before);
    }

    /// Whether there are keys, and the wall clock alone would have wiped them all.
    pub(super) fn are_all_held(&self, now: Now) -> bool {
        let mut periods = self.groups.values().flat_map(|group| &group.periods);
        self.keys() > 0 && periods.all(|period| period.since_end(now) > OPENS_MS)
    }

    pub(super) fn len(&self) -> usize {
        self.groups.len()
    }

    /// The number of keys that have not been wiped.
    pub(super) fn keys(&self) -> usize {
        let periods = self.groups.values().flat_map(|group| &group.periods);
        periods.filter(|period| period.secret.is_some()).count()
    }
}

impl core::fmt::Debug for GroupKeys {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("GroupKeys")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Instant, RealmId};

    const MINUTE: u64 = 60_000;
    const DAY: u64 = 24 * 60 * MINUTE;
    const GROUP: &str = "demo/acme/a";

    fn at(minutes: u64, days_ahead: u64) -> Now {
        let wall = WallMs::new((1000 + days_ahead) * DAY + minutes * MINUTE);
        Now::new(Instant::from_millis(minutes * MINUTE), wall)
    }

    #[test]
    fn a_wrong_clock_withholds_a_key_but_does_not_wipe_it() {
        let mut keys = GroupKeys::new(at(0, 0), 15 * MINUTE, 4);
        let (member, entropy) = (NodeId::new([1; 32]), &mut Entropy::from_os([1; 32]));
        let current = keys.current(at(0, 0), GROUP, member, entropy).unwrap();
        let (id, realm) = (*current[0].key().id(), RealmId::of_name("demo"));
        let mut restarted = GroupKeys::new(at(1, 40), 15 * MINUTE, 4);
        restarted
            .restore(at(1, 40), &keys.encode(realm), realm, |_| true)
            .unwrap();
        for mut keys in [keys, restarted] {
            keys.sweep(at(2, 40));
            assert!(keys.by_id(at(2, 40), GROUP, id).is_err() && keys.are_all_held(at(2, 40)));
            keys.sweep(at(3, 0));
            assert!(keys.by_id(at(3, 0), GROUP, id).is_ok() && !keys.are_all_held(at(3, 0)));
            keys.sweep(at(81, 0));
            assert_eq!(keys.keys(), 0);
        }
    }
}
