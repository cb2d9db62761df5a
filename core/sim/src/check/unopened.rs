//! Checks that each sealed fact that was not opened is reported once, with a true reason.

use alloc::collections::BTreeMap;
use alloc::format;

use tidings::code::UnopenedReason;

use super::{Findings, Sequence, StreamSummary};
use crate::foreign::unknown;
use crate::plan::Op;
use crate::run::Run;

impl Run {
    /// Checks that an unopened fact is reported once and is not also delivered.
    pub(super) fn check_unopened(
        &self,
        sub: usize,
        sorted: &StreamSummary<'_>,
        found: &mut Findings,
    ) {
        if sorted.unopened.is_empty() {
            return;
        }
        let facts = sorted.facts.iter();
        let delivered = facts.filter_map(|(_, number, _)| self.place_of(*number));
        let mut told: BTreeMap<(Sequence, u64), usize> = BTreeMap::new();
        for place in delivered.chain(sorted.not_opened()) {
            *told.entry(place).or_default() += 1;
        }
        for (place, times) in told.iter().filter(|(_, times)| **times > 1) {
            // Two processes with one key can reuse a seq, also for anycast publications.
            let all = 0..self.oracle.publications.len() as u32;
            let made = all.filter(|number| self.place_of(*number) == Some(*place));
            if *times > made.count() {
                found.add("unopened", || {
                    format!("q{sub} reported {place:?} twice, or also delivered it")
                });
            }
        }
    }

    /// Checks that the scenario explains `reason`.
    pub(super) fn unopened(&self, sub: usize, reason: UnopenedReason) -> Result<(), &'static str> {
        let group_keys = &self.net.group_keys;
        if !group_keys.on {
            return Err("the run has no sealed group");
        }
        let plan = &self.plan.nodes[self.nodes[self.node_of(sub)].plan];
        let is_outside = group_keys.outsider == Some(plan.key);
        let fails = group_keys.fails();
        let sleeps = self.plan.acts.iter().any(|act| {
            matches!(act.op, Op::SleepNode { .. }) || matches!(act.op, Op::CrashNode { .. })
        });
        let accounted = match reason {
            UnopenedReason::NotAMember => is_outside,
            UnopenedReason::MembershipUnknown => fails,
            UnopenedReason::NoDistributor => {
                fails || sleeps || group_keys.comes_late(plan.skew) || self.clocks_may_differ()
            }
            UnopenedReason::UnknownPeriod => {
                // With room for one key, the next period evicts the current one. With room for one
                // request, a second missing period cannot be requested. With room for two keys, the
                // periods that a node has slept through evict each other.
                let limits = self.client_limits(self.node_of(sub));
                let at_limit = limits.group_periods == 1
                    || limits.group_pulls == 1
                    || limits.group_periods == 2 && sleeps;
                fails || at_limit || self.clocks_may_differ()
            }
            UnopenedReason::PeriodExpired => self.clocks_may_differ(),
            UnopenedReason::NoGroup
            | UnopenedReason::NotAuthorized
            | UnopenedReason::TagInvalid => false,
            other => unknown(&other),
        };
        match accounted {
            true => Ok(()),
            false => Err("the key was available"),
        }
    }
}
