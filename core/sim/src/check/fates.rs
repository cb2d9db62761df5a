//! Checks that a stream gives each publication one fate, however many copies arrive.
//!
//! Drops are reported as counts, so each count is compared with the publications that can be in it.

use alloc::collections::BTreeMap;
use alloc::format;

use tidings::Instant;
use tidings::Notice;
use tidings::code::DropReason;

use super::{Findings, StreamSummary};
use crate::Habit;
use crate::run::Run;

/// The copies of one publication that reached a client.
#[derive(Clone, Copy, Debug, Default)]
struct Copies {
    count: usize,
    last: Instant,
}

impl Run {
    pub(super) fn check_fates(&self, sub: usize, sorted: &StreamSummary<'_>, found: &mut Findings) {
        let this = &self.subs[sub];
        let drops = sorted
            .notices
            .iter()
            .filter_map(|(_, at, notice)| match notice {
                Notice::Dropped { reason, count, .. } => Some((*at, *reason, *count)),
                _ => None,
            });
        let Some((first_report, ..)) = drops.clone().next() else {
            return;
        };
        // Only a prompt reader shows when a notice was queued.
        let is_prompt = self.options.habit == Habit::Prompt && !this.was_stalled;

        // A dropped publication is delivered only if a copy is accepted after the report.
        let delivered: BTreeMap<u32, Instant> = sorted
            .facts
            .iter()
            .map(|(place, number, _)| (*number, this.items[*place].0))
            .collect();
        let mut candidates = self.copies(sub);
        candidates.retain(|number, copies| {
            delivered
                .get(number)
                .is_none_or(|at| copies.count > 1 && *at >= first_report)
        });
        if sorted.dropped > candidates.len() as u64 {
            found.add("fates", || {
                let (dropped, most) = (sorted.dropped, candidates.len());
                format!("q{sub} reports {dropped} drops, but at most {most} facts were dropped")
            });
        }

        // A publication that was verified and dropped on arrival is not skipped afterwards.
        let on_arrival = drops.filter(|(_, reason, _)| match reason {
            DropReason::HoldFull | DropReason::DedupFull => true,
            DropReason::OutOfDate | DropReason::LanesFull => this.looked_up.is_none(),
            _ => false,
        });
        let dropped: u64 = on_arrival.map(|(.., count)| count).sum();
        candidates
            .retain(|number, copies| !self.is_skipped_after(sub, sorted, *number, copies.last));
        if is_prompt && dropped > candidates.len() as u64 {
            found.add("fates", || {
                let most = candidates.len();
                format!("q{sub} reports {dropped} verified drops, but only {most} were not skipped")
            });
        }
    }

    /// Whether a fact's first copy may have been dropped, and that drop withdrawn by a later copy.
    /// With large limits, only a lookup or the clock can drop a fact.
    pub(super) fn may_be_second_copy(&self, sub: usize, number: u32) -> bool {
        let this = &self.subs[sub];
        let may_drop = this.looked_up.is_some() || self.stale.contains(&(this.inbox, number));
        may_drop
            && self
                .copies(sub)
                .get(&number)
                .is_some_and(|copies| copies.count > 1)
    }

    /// Returns the copies of each publication that matches a subscription's filter.
    fn copies(&self, sub: usize) -> BTreeMap<u32, Copies> {
        let this = &self.subs[sub];
        let holds = self.oracle.holds.iter();
        let holds = holds.filter(|hold| self.oracle.upstreams[hold.upstream].inbox == this.inbox);
        let mut all: BTreeMap<u32, Copies> = BTreeMap::new();
        for (number, at) in holds.flat_map(|hold| &hold.arrived) {
            let topic = self.oracle.publications[*number as usize].topic;
            if self.plan.topics.matches(this.wanted.filter, topic) {
                let copies = all.entry(*number).or_default();
                copies.count += 1;
                copies.last = copies.last.max(*at);
            }
        }
        all
    }

    /// Whether a publication was skipped after the copy that arrived at `arrival` was verified.
    fn is_skipped_after(
        &self,
        sub: usize,
        sorted: &StreamSummary<'_>,
        number: u32,
        arrival: Instant,
    ) -> bool {
        let this = &self.subs[sub];
        let host = &self.net.hosts[self.oracle.client_runs[this.client_run].host];
        let verified = arrival.saturating_add(host.answers_after + host.clock.slept_since(arrival));
        self.place_of(number).is_some_and(|(sequence, seq)| {
            sorted.skipped.iter().any(|(place, of, first, last)| {
                *of == sequence
                    && (*first..=*last).contains(&seq)
                    && this.items[*place].0 > verified
            })
        })
    }
}
