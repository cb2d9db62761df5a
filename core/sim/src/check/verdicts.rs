//! Compares deliveries and missing facts with the resolver's verdicts.

use tidings::inbound::drop_report::LONGEST;
use tidings::{Duration, Instant, NodeId};

use super::Sequence;
use crate::lookups::LookupSubject;
use crate::run::{End, Run};

impl Run {
    /// Returns the lookup that a subscription needs for a publication, if any.
    pub(super) fn about(&self, sub: usize, number: u32) -> Option<LookupSubject> {
        let this = &self.subs[sub];
        let made = self.oracle.publications.get(number as usize)?;
        Some(LookupSubject {
            host: self.oracle.client_runs[this.client_run].host,
            source: this.looked_up.clone()?,
            publisher: self.keys.node_id(usize::from(made.key)),
        })
    }

    /// Whether a lookup for a subscription's source had refused a publisher by `by`.
    pub(super) fn has_refused(&self, sub: usize, publisher: NodeId, by: Instant) -> bool {
        let this = &self.subs[sub];
        this.looked_up.clone().is_some_and(|source| {
            let about = LookupSubject {
                host: self.oracle.client_runs[this.client_run].host,
                source,
                publisher,
            };
            self.net.lookups.has_refused(&about, by)
        })
    }

    /// Whether the source policy had refused a publication by `by`. Such refusals are no loss.
    pub(super) fn was_refused_by(&self, sub: usize, number: u32, by: Instant) -> bool {
        let client_run = &self.oracle.client_runs[self.subs[sub].client_run];
        let Some(came) = self.arrivals(sub).get(&number).filter(|came| **came <= by) else {
            return false;
        };
        let clock = &self.net.hosts[client_run.host].clock;
        let (about, came) = (
            self.about(sub, number),
            (*came, self.subs[sub].wanted.on_full),
        );
        about.is_some_and(|about| self.net.lookups.refuses(&about, came, by, clock))
    }

    /// Whether the source policy ever refused a publication.
    pub(super) fn is_refused(&self, sub: usize, number: u32) -> bool {
        self.was_refused_by(sub, number, Instant::from_micros(u64::MAX))
    }

    /// Whether the source policy had refused any publication with this sequence and seq.
    pub(super) fn was_refused(&self, sub: usize, of: Sequence, seq: u64, by: Instant) -> bool {
        if self.subs[sub].looked_up.is_none() {
            return false;
        }
        let mut all = self.numbered(of, seq);
        all.any(|number| self.was_refused_by(sub, number, by))
    }

    /// Whether this seq may be in a drop report that was still open when the reader was killed.
    pub(super) fn may_be_unreported(&self, sub: usize, of: Sequence, seq: u64) -> bool {
        let this = &self.subs[sub];
        let Some((end, End::Crash)) = this.ended.filter(|_| this.looked_up.is_some()) else {
            return false;
        };
        let patience = Duration::from_millis(self.net.lookups.limits.lookup_timeout_ms);
        let arrivals = self.arrivals(sub);
        let mut came = self
            .numbered(of, seq)
            .filter_map(|number| arrivals.get(&number));
        came.any(|came| came.saturating_add(patience + LONGEST) > end)
    }

    /// Returns the publications with this sequence and seq.
    pub(super) fn numbered(&self, of: Sequence, seq: u64) -> impl Iterator<Item = u32> + '_ {
        let all = 0..self.oracle.publications.len() as u32;
        all.filter(move |number| self.place_of(*number) == Some((of, seq)))
    }

    /// Checks that a delivered fact's publisher had a valid admission.
    pub(crate) fn check_verdict(&mut self, now: Instant, sub: usize, number: u32) {
        // After a clock step, the expiry time of a verdict is ambiguous.
        if !self.net.lookups.on || self.clocks_may_differ() {
            return;
        }
        let Some(about) = self.about(sub, number) else {
            return;
        };
        let came = self.arrivals(sub).get(&number).copied().unwrap_or(now);
        let wall = self.net.hosts[about.host].clock.wall(came);
        if !self.net.lookups.admits(&about, came, wall, now) {
            self.violation(
                "verdict",
                alloc::format!("#{number} was delivered to q{sub} without a valid admission"),
            );
        }
    }
}
