//! Checks that streams deliver only requested facts, at most once, and in order unless marked late.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;

use tidings::Notice;
use tidings::inbound::lane::Mode;

use super::{Findings, Sequence, StreamSummary, describe};
use crate::run::{End, Run};

impl Run {
    /// Checks that each delivered publication was requested and is delivered once.
    pub(super) fn check_once(&self, sub: usize, sorted: &StreamSummary<'_>, found: &mut Findings) {
        let wanted = &self.subs[sub].wanted;
        let mut seen = BTreeMap::new();
        for (place, number, _) in &sorted.facts {
            if let Some(first) = seen.insert(*number, *place) {
                found.add("once", || {
                    let named = describe(*number, self.place_of(*number));
                    format!("q{sub} got {named} at places {first} and {place}")
                });
            }
            let Some(made) = self.oracle.publications.get(*number as usize) else {
                found.add("once", || {
                    format!("q{sub} got #{number}, which was never published")
                });
                continue;
            };
            let admitted = wanted
                .sources
                .is_none_or(|bits| bits & (1 << made.key) != 0);
            if !admitted || !self.plan.topics.matches(wanted.filter, made.topic) {
                found.add("unwanted", || {
                    format!("q{sub} got #{number}, which it did not ask for")
                });
            }
        }
    }

    /// Checks the order of facts, and that a notice covers each hole.
    pub(super) fn check_order(&self, sub: usize, sorted: &StreamSummary<'_>, found: &mut Findings) {
        match self.subs[sub].wanted.mode {
            Mode::LatestOnly => self.check_newest(sub, sorted, found),
            Mode::AsArrives => {}
            _ => self.check_runs(sub, sorted, found),
        }
    }

    fn check_runs(&self, sub: usize, sorted: &StreamSummary<'_>, found: &mut Findings) {
        let mut edges: BTreeMap<Sequence, u64> = BTreeMap::new();
        // A late fact has no place in the order, but leaves no hole. An evicted epoch continues
        // this way.
        let mut came_late = BTreeSet::new();
        // Drops are reported as counts, and a killed client may not have reported them yet.
        let killed = matches!(self.subs[sub].ended, Some((_, End::Crash)));
        let whole = sorted.missed == 0
            && !(killed && self.clocks_may_differ())
            && sorted.dropped == 0
            && sorted.conflicts.is_empty()
            && self.has_large_limits(sub);
        let mut notices = sorted.notices.iter().peekable();
        for (place, number, late) in &sorted.facts {
            if sorted.forgot_before(*place) {
                edges.clear();
            }
            // An evicted epoch starts again.
            while let Some((_, _, notice)) = notices.next_if(|(at, ..)| at < place) {
                if let Notice::Restarted { of, .. } | Notice::Resynced { of } = notice
                    && let Some(of) = self.numbering(of)
                {
                    edges.remove(&of);
                }
            }
            let made = &self.oracle.publications[*number as usize];
            let Some((numbering, seq)) = self.place_of(*number).filter(|_| !made.one) else {
                continue;
            };
            if *late {
                came_late.insert((numbering, seq));
                continue;
            }
            let Some(before) = edges.insert(numbering, seq) else {
                continue;
            };
            if seq <= before {
                found.add("order", || {
                    let named = describe(*number, Some((numbering, seq)));
                    format!("q{sub} got {named} after seq {before}, not marked late")
                });
                continue;
            }
            let (at, _) = self.subs[sub].items[*place];
            // A withdrawn drop leaves no notice, so its second copy must fill the hole.
            let is_filled = |missing: u64| {
                sorted.facts.iter().any(|(_, other, late)| {
                    *late
                        && self.place_of(*other) == Some((numbering, missing))
                        && self.may_be_second_copy(sub, *other)
                })
            };
            let told = |missing: u64| {
                came_late.contains(&(numbering, missing))
                    || sorted.skipped.iter().any(|(told, of, first, last)| {
                        told < place && *of == numbering && (*first..=*last).contains(&missing)
                    })
                    || sorted
                        .unopened
                        .iter()
                        .any(|(told, of, seq)| told < place && *of == numbering && *seq == missing)
                    || self.was_refused(sub, numbering, missing, at)
                    || is_filled(missing)
                    || self.may_be_unreported(sub, numbering, missing)
                    || killed && self.was_stale(sub, numbering, missing)
            };
            if whole && let Some(missing) = (before + 1..seq).find(|missing| !told(*missing)) {
                found.add("order", || {
                    let named = describe(*number, Some((numbering, seq)));
                    format!("q{sub} got {named} after seq {before}, with no notice for {missing}")
                });
            }
        }
    }

    /// Checks that each fact is newer than the last, unless the publisher restarted.
    fn check_newest(&self, sub: usize, sorted: &StreamSummary<'_>, found: &mut Findings) {
        let mut newest: BTreeMap<(u8, u8), (u64, u64)> = BTreeMap::new();
        let mut restarts = sorted.notices.iter().peekable();
        for (place, number, _) in &sorted.facts {
            while let Some((at, _, notice)) = restarts.peek()
                && at < place
            {
                if let Notice::Restarted { of, .. } | Notice::Resynced { of } = notice
                    && let Some((key, topic, _)) = self.numbering(of)
                {
                    newest.remove(&(key, topic));
                }
                if let Notice::Lagged { .. } = notice {
                    // A restart notice may have been lost to lag.
                    newest.clear();
                }
                restarts.next();
            }
            let made = &self.oracle.publications[*number as usize];
            let Some(((key, topic, epoch), seq)) = self.place_of(*number).filter(|_| !made.one)
            else {
                continue;
            };
            if let Some(before) = newest.insert((key, topic), (epoch, seq))
                && before >= (epoch, seq)
            {
                found.add("order", || {
                    let named = describe(*number, Some(((key, topic, epoch), seq)));
                    format!("q{sub} got {named} after the newer {before:?}")
                });
            }
        }
    }

    /// Whether the node's limits are too large to affect ordering.
    pub(super) fn has_large_limits(&self, sub: usize) -> bool {
        let node = self.node_of(sub);
        let plan = &self.plan.nodes[self.nodes[node].plan];
        plan.order_max_buffer >= 64
            && plan.dedup_entries >= 1024
            && plan.held_bytes >= 1 << 20
            && plan.lanes >= 64
            && plan.resting_lanes >= 64
            && plan.asks.is_none()
    }
}
