//! What the wall clocks of a test have shown.
//!
//! "What the promise assumes": a wrong clock can lose facts, with a notice. That excuses only what
//! the clock's own host takes part in, and only while the clock is wrong or has just been
//! corrected.

use alloc::vec::Vec;

use super::{Fault, RECOVERY_MS, World};
use crate::{NodeId, WallMs};

/// The most that some clocks were behind and ahead, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Errors {
    pub(crate) behind: u64,
    pub(crate) ahead: u64,
}

/// The time during which a clock had one error, and the recovery from it.
struct Span {
    from: WallMs,
    to: WallMs,
    error: i64,
}

impl World {
    /// The stations and these nodes.
    pub(crate) fn stations_and(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        [&self.stations, nodes].concat()
    }

    /// These nodes, and each host without an invitation, such as a station or the distributor.
    pub(crate) fn services_and(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let services = self.nodes.iter().filter(|it| it.invited.is_none());
        let services = services.map(|it| it.id);
        services.chain(self.stations_and(nodes)).collect()
    }

    /// Whether the clock of one of `hosts` was wrong, or had just been corrected, between `from`
    /// and `to`.
    pub(crate) fn had_wrong_clock(&self, hosts: &[NodeId], from: WallMs, to: WallMs) -> bool {
        let errors = self.errors_between(hosts, from, to);
        errors.behind > 0 || errors.ahead > 0
    }

    /// The errors that the clocks of `hosts` have had from `from` to `to`.
    pub(crate) fn errors_between(&self, hosts: &[NodeId], from: WallMs, to: WallMs) -> Errors {
        self.errors(hosts, to, &|span| from <= span.to)
    }

    /// The earliest true time at which a clock of `hosts` may have shown `shown`, by `date`.
    pub(crate) fn earliest_date(&self, hosts: &[NodeId], shown: WallMs, date: WallMs) -> WallMs {
        let has_shown = |span: &Span| {
            let then = shown.saturating_sub(span.error.unsigned_abs());
            (span.from.saturating_sub(RECOVERY_MS)..=span.to).contains(&then)
        };
        shown.saturating_sub(self.errors(hosts, date, &has_shown).ahead)
    }

    /// The errors of those spans that have begun by `date`, and that `counts` selects.
    fn errors(&self, hosts: &[NodeId], date: WallMs, counts: &dyn Fn(&Span) -> bool) -> Errors {
        let mut errors = Errors::default();
        for host in hosts {
            let mut jumps = self.jumps(Some(*host), date).peekable();
            while let Some((from, _, shown)) = jumps.next() {
                let end = jumps.peek().map_or(date, |(next, ..)| *next);
                let (to, error) = (end.saturating_add(RECOVERY_MS), shown.since(from));
                if counts(&Span { from, to, error }) {
                    errors.behind = errors.behind.max(error.min(0).unsigned_abs());
                    errors.ahead = errors.ahead.max(error.max(0).unsigned_abs());
                }
            }
        }
        errors
    }

    /// The latest time that a node's clock has shown by `date`, when it shows `clock`.
    pub(crate) fn latest_clock(&self, node: NodeId, date: WallMs, clock: WallMs) -> WallMs {
        (self.jumps(Some(node), date)).fold(clock, |latest, (_, from, _)| latest.max(from))
    }

    /// The true time of each jump, and what the clock showed before and after it.
    pub(super) fn jumps(
        &self,
        of: Option<NodeId>,
        date: WallMs,
    ) -> impl Iterator<Item = (WallMs, WallMs, WallMs)> {
        self.faults.iter().filter_map(move |it| match it.fault {
            Fault::Clock { host, from, to }
                if it.from <= date && of.is_none_or(|of| of == host) =>
            {
                Some((it.from, from, to))
            }
            _ => None,
        })
    }
}
