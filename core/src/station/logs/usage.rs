//! Counts the bytes that each publisher has put into one persistent log, on the station's disk or
//! in NATS JetStream.
//!
//! The counts enforce the optional daily quota, decide who may use the reserve of a full log
//! (`room.rs`), and let a warning name the heaviest publishers. Once a publisher has used its
//! quota, `check` fails until the day changes in UTC. The station then refuses its publications
//! with `not_stored`, and warns the operator with `quota_used` at the first refusal of the day.
//!
//! Each count has its own day, so midnight needs no work, and a wrong clock resets only the counts
//! of those who publish meanwhile. When the table of publishers is full, it forgets the lightest
//! eighth, so a crowd of small publishers cannot reset the count of a heavy one. After a restart,
//! `kept/snapshots.rs` or `external/recount.rs` restores the counts of the day.

use alloc::vec::Vec;
use core::cmp::Reverse;

use super::effect::Effect;
use crate::api::limits::fleet::{MEMBERS, room_for};
use crate::base::time::{Duration, Instant};
use crate::code::DiagnosticCode;
use crate::collections::btree::BTreeMap;
use crate::{NodeId, WallMs};

pub(super) const DAY_MS: u64 = 86_400_000;
/// The most publishers that a log counts.
const MAX_ACCOUNTS: usize = room_for(MEMBERS);
/// A full table keeps this many, which must be enough for every member.
const KEPT_ACCOUNTS: usize = MAX_ACCOUNTS / 8 * 7;
const _: () = assert!(KEPT_ACCOUNTS >= MEMBERS);
/// The most publishers that a warning names.
const MAX_NAMED: usize = 3;
/// A log at its size limit evicts all the time, so it warns only this often.
const WARN_EVERY: Duration = Duration::from_secs(3600);

/// The day in UTC, counted from 1970.
pub(super) fn day_of(time: WallMs) -> u32 {
    u32::try_from(time.as_millis() / DAY_MS).unwrap_or(u32::MAX)
}

/// Bytes that count towards a publisher's quota of one day.
#[derive(Clone, Copy, Debug)]
pub(super) struct Charge {
    pub(super) publisher: NodeId,
    pub(super) day: u32,
    pub(super) bytes: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Account {
    /// The day of the latest charge.
    day: u32,
    /// The bytes of that day.
    bytes: u64,
    /// Whether the publisher has been refused on that day.
    was_refused: bool,
    /// The bytes since the station started.
    total: u64,
}

impl Account {
    fn bytes_on(&self, day: u32) -> u64 {
        if self.day == day { self.bytes } else { 0 }
    }

    fn charge(&mut self, day: u32, bytes: u64) {
        if self.day != day {
            (self.day, self.bytes, self.was_refused) = (day, 0, false);
        }
        self.bytes = self.bytes.saturating_add(bytes);
    }
}

/// A publisher has used up its quota.
#[derive(Clone, Copy, Debug)]
pub(in crate::station) struct Exceeded {
    /// Whether this is its first refusal of the day.
    pub(in crate::station) is_first: bool,
}

#[derive(Debug)]
pub(in crate::station) struct Usage {
    quota: Option<u64>,
    accounts: BTreeMap<NodeId, Account>,
    warn_at: Instant,
}

impl Usage {
    pub(super) fn new(quota: Option<u64>) -> Self {
        Self {
            quota,
            accounts: BTreeMap::new(),
            warn_at: Instant::ORIGIN,
        }
    }

    /// Checks that a publisher has some of its quota left. Its last publication may overdraw it, so
    /// that a long one cannot be refused for ever.
    #[inline]
    pub(in crate::station) fn check(
        &mut self,
        now: WallMs,
        publisher: &NodeId,
    ) -> Result<(), Exceeded> {
        let Some(quota) = self.quota else {
            return Ok(());
        };
        match self.accounts.get_mut(publisher) {
            Some(account) if account.bytes_on(day_of(now)) >= quota => Err(Exceeded {
                is_first: !core::mem::replace(&mut account.was_refused, true),
            }),
            _ => Ok(()),
        }
    }

    /// Counts a publication that a station admitted at `admitted_at`. One of an earlier day uses
    /// no quota.
    pub(super) fn add(
        &mut self,
        now: WallMs,
        publisher: NodeId,
        bytes: usize,
        admitted_at: WallMs,
    ) {
        let day = day_of(now);
        let account = self.account(day, publisher);
        account.total = account.total.saturating_add(bytes as u64);
        if day_of(admitted_at) >= day {
            account.charge(day, bytes as u64);
        }
    }

    /// Counts bytes that were stored before the station started.
    pub(super) fn restore(&mut self, charge: Charge) {
        self.account(charge.day, charge.publisher)
            .charge(charge.day, charge.bytes);
    }

    /// Takes back what `add` has counted for a publication that has not become a new entry.
    pub(super) fn refund(&mut self, charge: Charge) {
        if let Some(account) = self.accounts.get_mut(&charge.publisher) {
            account.total = account.total.saturating_sub(charge.bytes);
            if account.day == charge.day {
                account.bytes = account.bytes.saturating_sub(charge.bytes);
            }
        }
    }

    fn account(&mut self, day: u32, publisher: NodeId) -> &mut Account {
        if self.accounts.len() >= MAX_ACCOUNTS && !self.accounts.contains_key(&publisher) {
            let weight = |account: &Account| (account.bytes_on(day), account.total);
            let kept = self.heaviest(KEPT_ACCOUNTS, weight).into_iter();
            self.accounts = kept.map(|(id, account)| (*id, *account)).collect();
        }
        self.accounts.entry(publisher).or_default()
    }

    pub(in crate::station) fn stored_today(&self, now: WallMs, publisher: &NodeId) -> u64 {
        let account = self.accounts.get(publisher);
        account.map_or(0, |account| account.bytes_on(day_of(now)))
    }

    /// The counts of `first_day` and of later days, or the `limit` largest of them.
    pub(super) fn charges(&self, first_day: u32, limit: usize) -> impl Iterator<Item = Charge> {
        let accounts = self.heaviest(limit, |account| (account.day >= first_day, account.bytes));
        let charges = accounts.into_iter().map(|(id, account)| Charge {
            publisher: *id,
            day: account.day,
            bytes: account.bytes,
        });
        charges.filter(move |charge| charge.day >= first_day)
    }

    /// Up to `limit` accounts with the greatest weights, in no particular order.
    fn heaviest<W: Ord>(
        &self,
        limit: usize,
        weight: impl Fn(&Account) -> W,
    ) -> Vec<(&NodeId, &Account)> {
        let mut all = Vec::from_iter(&self.accounts);
        if all.len() > limit {
            all.select_nth_unstable_by_key(limit, |&(id, account)| (Reverse(weight(account)), id));
            all.truncate(limit);
        }
        all
    }

    /// A report that names the heaviest publishers since the station started.
    pub(super) fn report(&self, code: DiagnosticCode, reason: &'static str) -> Effect {
        let heaviest = self
            .heaviest(MAX_NAMED, |account| account.total)
            .into_iter();
        let mut named = Vec::from_iter(heaviest.map(|(id, account)| (*id, account.total)));
        named.retain(|&(_, total)| total > 0);
        named.sort_by_key(|&(id, total)| (Reverse(total), id));
        Effect::ReportUsage(code, reason, named)
    }

    /// The warning that the size limit has removed entries before their age, if one is due.
    pub(in crate::station) fn warn_of_eviction(&mut self, now: Instant) -> Option<Effect> {
        (self.warn_at <= now).then(|| {
            self.warn_at = now.saturating_add(WARN_EVERY);
            self.report(DiagnosticCode::NearLimit, "log_evicting")
        })
    }

    pub(super) fn publishers(&self) -> usize {
        self.accounts.len()
    }

    pub(super) fn memory(&self) -> usize {
        self.accounts.len() * 2 * size_of::<(NodeId, Account)>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: usize) -> NodeId {
        NodeId::new(core::array::from_fn(|index| {
            (number >> (index % 4 * 8)) as u8
        }))
    }

    #[test]
    fn a_crowd_of_light_publishers_pushes_out_no_member() {
        let (mut usage, now) = (Usage::new(Some(1000)), WallMs::new(DAY_MS));
        for number in 0..2 * MAX_ACCOUNTS {
            let bytes = if number < MEMBERS { 1000 } else { 10 };
            usage.add(now, node(number), bytes, now);
            assert!(usage.publishers() <= MAX_ACCOUNTS);
        }
        assert!((0..MEMBERS).all(|number| usage.stored_today(now, &node(number)) == 1000));
        assert!((0..MEMBERS).all(|number| usage.check(now, &node(number)).is_err()));
        assert_eq!(usage.heaviest(1, |account| account.total)[0].1.total, 1000);
    }

    #[test]
    fn a_wrong_clock_resets_only_those_who_publish_meanwhile() {
        let (mut usage, now) = (Usage::new(None), WallMs::new(DAY_MS));
        usage.add(now, node(0), 1000, now);
        for wrong in [0, 9 * DAY_MS].map(WallMs::new) {
            usage.add(wrong, node(1), 10, wrong);
            assert_eq!(usage.stored_today(wrong, &node(0)), 0);
            assert_eq!(usage.stored_today(now, &node(0)), 1000);
            assert_eq!(usage.stored_today(now, &node(1)), 0);
        }
    }

    #[test]
    fn a_backlog_of_an_earlier_day_uses_no_quota() {
        let (mut usage, now) = (Usage::new(Some(1000)), WallMs::new(DAY_MS));
        usage.add(now, node(0), 1000, now.saturating_sub(1));
        assert!(usage.check(now, &node(0)).is_ok());
    }
}
