//! Creates, rotates and wipes the random keys of a distributor that has no secret to derive them.
//!
//! A distributor is the node from which members fetch the keys that encrypt a *group* of topics.
//! Each group has a series of *periods* with one key each. Groups and periods are created only when
//! a member asks for the current key. From the last third of a period on, the answer also has the
//! next one. After its period, a key is served for `OPENS_MS`, or for `keep_ms` as history.
//!
//! A key is refused as soon as either clock says that it has expired. But wiping cannot be undone,
//! so `sweep` follows a `SettledClock`, which does not trust a jump of the wall clock at once.
//!
//! A new group is refused if `max_groups` are in use, or if a quarter of that number are in use and
//! were created by the member that asks. Beyond `MAX_PERIODS`, the largest groups lose their oldest
//! keys early, and the distributor reports `NearLimit`.

mod snapshot;

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use zeroize::Zeroizing;

use super::config::MAX_GROUPS;
use super::pull::RANGE_PERIODS;
use crate::base::settled_clock::SettledClock;
use crate::call::draw;
use crate::code::UnopenedReason;
use crate::collections::btree::BTreeMap;
use crate::keyring::{KeyPeriod, MOST_PERIODS, OPENS_MS};
use crate::wire::{NUMBER_LIMIT, SKEW_MS};
use crate::{Duration, Entropy, NodeId, Now, WallMs};

/// The most periods of all groups. One group needs 30 years for them at the default rotation.
const MAX_PERIODS: usize = 1 << 20;
/// The longest time to keep a key, which stands for "for ever", in milliseconds.
const FOREVER_MS: u64 = NUMBER_LIMIT - 1;
/// A key that is overdue by more than this points to a wrong clock or a long stop, in milliseconds.
const LONG_OVERDUE_MS: i64 = 86_400_000;

struct Period {
    id: [u8; 8],
    /// `None` once the key is wiped. Boxed, so that moving a period leaves no copy of it.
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

    /// The milliseconds by which the key has outlasted a life of `life_ms` after its period.
    fn overdue(&self, now: Now, life_ms: u64) -> i64 {
        self.since_end(now).saturating_sub(life_ms as i64)
    }

    fn key(&self, now: Now, life_ms: u64) -> Option<KeyPeriod> {
        let secret = self.secret.as_deref();
        let secret = secret.filter(|_| self.overdue(now, life_ms) <= 0)?;
        Some(KeyPeriod::new(self.id, **secret, self.start, self.end))
    }
}

struct Group {
    creator: NodeId,
    /// In the order of creation.
    periods: VecDeque<Period>,
}

impl Group {
    /// Whether its newest key still opens live facts. Other groups only keep keys for history.
    fn is_in_use(&self, now: Now) -> bool {
        let newest = self.periods.back();
        newest.is_some_and(|period| period.overdue(now, OPENS_MS) <= 0)
    }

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
        *revision += 1;
        // An earlier copy of this process's memory must not reveal the new key.
        entropy.refresh();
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
    /// How long a key stays after its period, in milliseconds.
    keep_ms: u64,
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
            keep_ms: OPENS_MS,
            revision: 0,
            clock: SettledClock::new(now, now.wall),
        }
    }

    /// Sets how long a key stays after its period.
    pub(super) fn keep_for(&mut self, time: Duration) {
        let keep_ms = time.as_millis().clamp(OPENS_MS.into(), FOREVER_MS.into()) as u64;
        // The snapshot has this time too.
        self.revision += u64::from(keep_ms != self.keep_ms);
        self.keep_ms = keep_ms;
    }

    /// Makes a snapshot due.
    pub(super) fn mark_changed(&mut self) {
        self.revision += 1;
    }

    pub(super) fn kept_for(&self) -> Duration {
        match self.keep_ms {
            FOREVER_MS => Duration::MAX,
            millis => Duration::from_millis(millis),
        }
    }

    /// How long a key stays after its period, in milliseconds.
    pub(super) fn keep_ms(&self) -> u64 {
        self.keep_ms
    }

    /// How long a key stays, if that is longer than it opens live facts.
    pub(super) fn history_ms(&self) -> Option<u64> {
        (self.keep_ms > OPENS_MS).then_some(self.keep_ms)
    }

    /// Returns the current period, and in its last third also the next one. Returns `None` if the
    /// group is not in use and there is no room for it.
    pub(super) fn current(
        &mut self,
        now: Now,
        prefix: &str,
        member: NodeId,
        entropy: &mut Entropy,
    ) -> Option<Vec<KeyPeriod>> {
        if !self.has_room_for(now, prefix, member) {
            return None;
        }
        let group = self.groups.entry(prefix.into()).or_insert_with(|| Group {
            creator: member,
            periods: VecDeque::new(),
        });
        let count = group.rotate(now, self.rotation_ms, &mut self.revision, entropy);
        let periods = group.periods.range(group.periods.len() - count..);
        let mut keys = Vec::with_capacity(MOST_PERIODS);
        keys.extend(periods.filter_map(|period| period.key(now, OPENS_MS)));
        Some(keys)
    }

    /// A group that returns to use needs room only within its creator's share, so that the groups
    /// of others cannot lock it out.
    fn has_room_for(&self, now: Now, prefix: &str, member: NodeId) -> bool {
        let in_use = || self.groups.values().filter(|group| group.is_in_use(now));
        let has_share = |creator| {
            let created = in_use().filter(|group| group.creator == creator);
            created.count() < self.max_groups.div_ceil(4)
        };
        match self.groups.get(prefix) {
            Some(group) => group.is_in_use(now) || has_share(group.creator),
            None => {
                self.len() < MAX_GROUPS && in_use().count() < self.max_groups && has_share(member)
            }
        }
    }

    pub(super) fn by_id(
        &self,
        now: Now,
        prefix: &str,
        id: [u8; 8],
    ) -> Result<KeyPeriod, UnopenedReason> {
        let (periods, at) = self.find(prefix, &id)?;
        let key = periods[at].key(now, OPENS_MS);
        key.ok_or(UnopenedReason::PeriodExpired)
    }

    /// Returns the kept keys of the range that has the period `id`, oldest first.
    ///
    /// The ranges do not overlap, so they serve a replay and a scatter of last values alike.
    pub(super) fn range(
        &self,
        now: Now,
        prefix: &str,
        id: [u8; 8],
    ) -> Result<Vec<KeyPeriod>, UnopenedReason> {
        let (periods, at) = self.find(prefix, &id)?;
        let kept = |period: &Period| period.key(now, self.keep_ms);
        kept(&periods[at]).ok_or(UnopenedReason::PeriodExpired)?;
        let range = periods.range(at - at % RANGE_PERIODS..).take(RANGE_PERIODS);
        let mut keys = Vec::with_capacity(range.len());
        keys.extend(range.filter_map(kept));
        Ok(keys)
    }

    /// A group's periods, and the place of one of them.
    fn find(
        &self,
        prefix: &str,
        id: &[u8; 8],
    ) -> Result<(&VecDeque<Period>, usize), UnopenedReason> {
        let found = self.groups.get(prefix).and_then(|group| {
            let at = group.periods.iter().rposition(|period| period.id == *id)?;
            Some((&group.periods, at))
        });
        found.ok_or(UnopenedReason::UnknownPeriod)
    }

    pub(super) fn revision(&self) -> u64 {
        self.revision
    }

    /// The first revision that has all these keys, which are in the order of their creation.
    pub(super) fn revision_of(&self, prefix: &str, keys: &[KeyPeriod]) -> u64 {
        let newest = keys.last();
        let newest = newest.and_then(|key| self.find(prefix, key.key().id()).ok());
        newest.map_or(0, |(periods, at)| periods[at].revision)
    }

    /// Wipes the keys whose time is over. Their ids stay for one more rotation.
    ///
    /// Returns whether the limit on periods has removed a key before its time.
    pub(super) fn sweep(&mut self, now: Now) -> bool {
        let before = self.keys();
        self.clock.advance(now);
        let now = Now::new(now.mono, self.clock.passed());
        self.groups.retain(|_, group| {
            group.periods.retain_mut(|period| {
                let overdue = period.overdue(now, self.keep_ms);
                period.secret.take_if(|_| overdue > 0);
                overdue <= self.rotation_ms as i64
            });
            !group.periods.is_empty()
        });
        let has_evicted = self.evict(MAX_PERIODS);
        self.revision += u64::from(self.keys() < before);
        has_evicted
    }

    /// Removes the oldest periods of the largest groups until `limit` remain. Returns whether one
    /// of them had a key.
    fn evict(&mut self, limit: usize) -> bool {
        let mut has_evicted = false;
        for _ in limit..self.periods().count() {
            let groups = self.groups.values_mut().map(|group| &mut group.periods);
            let oldest = groups.max_by_key(|periods| periods.len());
            let oldest = oldest.and_then(VecDeque::pop_front);
            has_evicted |= oldest.is_some_and(|period| period.secret.is_some());
        }
        has_evicted
    }

    /// Whether the wall clock alone would have wiped all keys, or one of them long ago.
    pub(super) fn are_held(&self, now: Now) -> bool {
        let keys = self.periods().filter(|period| period.secret.is_some());
        let mut overdue = keys.map(|period| period.overdue(now, self.keep_ms));
        overdue.clone().min() > Some(0) || overdue.any(|millis| millis > LONG_OVERDUE_MS)
    }

    fn periods(&self) -> impl Iterator<Item = &Period> + Clone {
        self.groups.values().flat_map(|group| &group.periods)
    }

    pub(super) fn len(&self) -> usize {
        self.groups.len()
    }

    /// The number of keys that have not been wiped.
    pub(super) fn keys(&self) -> usize {
        let periods = self.periods();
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
            .restore(at(1, 40), &keys.encode(realm, None), realm, |_| true)
            .unwrap();
        for mut keys in [keys, restarted] {
            keys.sweep(at(2, 40));
            assert!(keys.by_id(at(2, 40), GROUP, id).is_err() && keys.are_held(at(2, 40)));
            keys.sweep(at(3, 0));
            assert!(keys.by_id(at(3, 0), GROUP, id).is_ok() && !keys.are_held(at(3, 0)));
            keys.sweep(at(81, 0));
            assert_eq!(keys.keys(), 0);
        }
    }

    #[test]
    fn each_key_takes_fresh_bytes_so_that_a_clone_cannot_draw_it() {
        let second_key = |source| {
            let (mut keys, member) = (GroupKeys::new(at(0, 0), MINUTE, 4), NodeId::new([1; 32]));
            let entropy = &mut Entropy::from_os([1; 32]);
            keys.current(at(0, 0), GROUP, member, entropy);
            entropy.source = Some(source);
            let current = keys.current(at(5, 0), GROUP, member, entropy).unwrap();
            *current[0].key().secret()
        };
        assert_eq!(second_key(|| None), second_key(|| None));
        assert_ne!(second_key(|| Some([2; 32])), second_key(|| Some([3; 32])));
    }

    /// A group that keeps its keys for ten days, with one period for each of the first five.
    fn kept() -> (GroupKeys, Vec<[u8; 8]>) {
        let mut keys = GroupKeys::new(at(0, 0), 15 * MINUTE, 4);
        keys.keep_for(Duration::from_millis(10 * DAY));
        let (member, entropy) = (NodeId::new([1; 32]), &mut Entropy::from_os([1; 32]));
        let ids = Vec::from_iter((0..5).map(|day| {
            let current = keys.current(at(day * 1440, 0), GROUP, member, entropy);
            *current.unwrap()[0].key().id()
        }));
        (keys, ids)
    }

    #[test]
    fn kept_keys_end_by_a_clock_only_after_it_has_held_for_an_hour() {
        let ((mut keys, ids), start) = (kept(), 5 * 1440);
        keys.sweep(at(start, 8));
        assert!(keys.are_held(at(start, 8)));
        keys.sweep(at(start + 1, 0));
        assert!(!keys.are_held(at(start + 1, 0)));
        assert_eq!(
            keys.range(at(start + 1, 0), GROUP, ids[0]).unwrap().len(),
            5
        );
        keys.sweep(at(start + 2, 8));
        keys.sweep(at(start + 61, 8));
        assert_eq!(keys.keys(), 5);
        keys.sweep(at(start + 62, 8));
        assert_eq!(keys.keys(), 1);
    }

    #[test]
    fn the_limit_removes_the_oldest_keys_of_the_largest_group() {
        let ((mut keys, ids), now) = (kept(), at(5 * 1440, 0));
        let entropy = &mut Entropy::from_os([2; 32]);
        keys.current(now, "demo/acme/b", NodeId::new([2; 32]), entropy);
        assert!(!keys.evict(6) && keys.evict(4));
        let left = keys.range(now, GROUP, ids[4]).unwrap();
        let left = Vec::from_iter(left.iter().map(|period| *period.key().id()));
        assert_eq!((&left[..], keys.keys()), (&ids[2..], 4));
    }
}
