//! Counts the bytes that each publisher has put into one kept or external log.
//!
//! The counts enforce the optional daily quota, and let a warning about a full log name the
//! heaviest publishers. Once a publisher has used its quota, `check` fails until the day changes in
//! UTC. The station then refuses its publications with `not_stored`, and warns the operator with
//! `quota_used` at the first refusal of the day.
//!
//! When the table of publishers is full, it forgets the lighter half, so a crowd of small
//! publishers cannot reset the count of a heavy one. The counts are only in memory.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::effect::Effect;
use crate::api::limits::fleet::{MEMBERS, room_for};
use crate::base::time::{Duration, Instant};
use crate::code::DiagnosticCode;
use crate::{NodeId, WallMs};

const DAY_MS: u64 = 86_400_000;
/// The most publishers that a log counts without a quota, and with one.
const MAX_WATCHED: usize = 256;
const MAX_RATIONED: usize = room_for(MEMBERS);
/// The most publishers that a warning names.
const MAX_NAMED: usize = 3;
/// A log at its size limit evicts all the time, so it warns only this often.
const WARN_EVERY: Duration = Duration::from_secs(3600);

#[derive(Clone, Copy, Debug, Default)]
struct Account {
    /// The bytes of the current day.
    today: u64,
    /// The bytes since the station started.
    total: u64,
    /// Whether the publisher has been refused today.
    was_refused: bool,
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
    /// The current day in UTC, counted from 1970.
    day: u64,
    accounts: BTreeMap<NodeId, Account>,
    warn_at: Instant,
}

impl Usage {
    pub(super) fn new(quota: Option<u64>) -> Self {
        Self {
            quota,
            day: 0,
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
        self.set_day(now);
        match self.accounts.get_mut(publisher) {
            Some(account) if account.today >= quota => Err(Exceeded {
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
        self.set_day(now);
        let limit = self.quota.map_or(MAX_WATCHED, |_| MAX_RATIONED);
        if self.accounts.len() >= limit && !self.accounts.contains_key(&publisher) {
            self.accounts = self.ranked(true).take(limit / 2).collect();
        }
        let account = self.accounts.entry(publisher).or_default();
        account.total = account.total.saturating_add(bytes as u64);
        if self.quota.is_some() && admitted_at.as_millis() / DAY_MS >= self.day {
            account.today = account.today.saturating_add(bytes as u64);
        }
    }

    fn set_day(&mut self, now: WallMs) {
        let day = now.as_millis() / DAY_MS;
        if core::mem::replace(&mut self.day, day) != day {
            for account in self.accounts.values_mut() {
                (account.today, account.was_refused) = (0, false);
            }
        }
    }

    /// The accounts, with the heaviest first. With `by_today`, the use of the quota counts most.
    fn ranked(&self, by_today: bool) -> impl Iterator<Item = (NodeId, Account)> + use<> {
        let mut all = Vec::from_iter(self.accounts.iter().map(|(id, account)| (*id, *account)));
        all.sort_by_key(|(_, account)| Reverse((by_today.then_some(account.today), account.total)));
        all.into_iter()
    }

    /// A report that names the heaviest publishers.
    pub(super) fn report(&self, code: DiagnosticCode, reason: &'static str) -> Effect {
        let heaviest = self.ranked(false).take(MAX_NAMED);
        let heaviest = heaviest.map(|(id, account)| (id, account.total));
        Effect::ReportUsage(code, reason, heaviest.collect())
    }

    /// The warning that the size limit has removed entries before their age, if one is due.
    pub(in crate::station) fn warn_of_eviction(&mut self, now: Instant) -> Option<Effect> {
        (self.warn_at <= now).then(|| {
            self.warn_at = now.saturating_add(WARN_EVERY);
            self.report(DiagnosticCode::NearLimit, "log_evicting")
        })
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
    fn a_crowd_of_light_publishers_does_not_push_out_a_heavy_one() {
        let now = WallMs::new(DAY_MS);
        for (quota, limit) in [(None, MAX_WATCHED), (Some(1000), MAX_RATIONED)] {
            let mut usage = Usage::new(quota);
            usage.add(now, node(0), 1000, now);
            for number in 1..3 * limit {
                usage.add(now, node(number), 10, now);
                assert!(usage.accounts.len() <= limit);
            }
            assert_eq!(usage.ranked(false).next().map(|(id, _)| id), Some(node(0)));
            assert_eq!(usage.check(now, &node(0)).is_err(), quota.is_some());
        }
    }

    #[test]
    fn a_backlog_of_an_earlier_day_uses_no_quota() {
        let (mut usage, now) = (Usage::new(Some(1000)), WallMs::new(DAY_MS));
        usage.add(now, node(0), 1000, now.saturating_sub(1));
        assert!(usage.check(now, &node(0)).is_ok());
    }
}
