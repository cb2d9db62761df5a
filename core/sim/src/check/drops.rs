//! Decides whether a `Dropped` or `Lagged` notice can explain a fact that a simulated reader lacks.
//!
//! These notices do not name their facts, but have a count and a *window* of time. `ledger.rs`
//! checks the counts, and asks here about the windows. The window of `Dropped` is by the
//! subscriber's wall clock, so it is converted to the simulator's *true* time, and widened by how
//! long a fact can wait before the client drops it.

use alloc::vec::Vec;

use tidings::Notice;
use tidings::code::DropReason;
use tidings::{Duration, Instant, OnFull, WallMs};

use super::{ANSWER_TIMEOUT, StreamSummary};
use crate::commit::Commit;
use crate::run::Run;

/// The time window of one `Dropped` or `Lagged` notice.
#[derive(Clone, Copy, Debug)]
pub(super) enum Drops {
    /// A client run dropped facts between these true times, in milliseconds since the start. Each
    /// fact had waited at most `waits`.
    Within {
        client_run: usize,
        from: i64,
        to: i64,
        waits: Duration,
    },
    /// Facts that waited in their lanes had outlived their time to live at this time, by the
    /// subscriber's clock.
    Outlived { at: WallMs },
    /// The lost facts were published between these times, by their publishers' clocks.
    Published { from: WallMs, to: WallMs },
}

impl Run {
    /// Returns the drop windows of a stream and of the committed streams it resumes from.
    pub(super) fn drops(&self, sub: usize, sorted: &StreamSummary<'_>) -> Vec<Drops> {
        let mut drops = Vec::new();
        self.add_drops(sub, sorted, &mut drops);
        for Commit { sub, place, .. } in self.ancestors(sub) {
            let mut sorted = self.summarize_stream(sub);
            sorted.notices.retain(|(at, ..)| *at < place);
            self.add_drops(sub, &sorted, &mut drops);
        }
        drops
    }

    fn add_drops(&self, sub: usize, sorted: &StreamSummary<'_>, drops: &mut Vec<Drops>) {
        let client_run = self.subs[sub].client_run;
        let clock = &self.net.hosts[self.oracle.client_runs[client_run].host].clock;
        for (_, at, notice) in &sorted.notices {
            if let Notice::Dropped {
                reason: DropReason::HoldExpired,
                to,
                ..
            } = **notice
            {
                drops.push(Drops::Outlived { at: to });
            }
            match **notice {
                Notice::Dropped {
                    reason, from, to, ..
                } => drops.push(Drops::Within {
                    client_run,
                    from: clock.true_range(from, *at).0,
                    to: clock.true_range(to, *at).1.saturating_add(2),
                    waits: self.waits_for(sub, reason),
                }),
                Notice::Lagged {
                    missed, from, to, ..
                } if missed > 0 => drops.push(Drops::Published { from, to }),
                _ => {}
            }
        }
    }

    /// Returns the longest time between a fact's arrival and its drop for `reason`.
    fn waits_for(&self, sub: usize, reason: DropReason) -> Duration {
        let this = &self.subs[sub];
        let plan = &self.plan.nodes[self.nodes[self.node_of(sub)].plan];
        let host = self.oracle.client_runs[this.client_run].host;
        let verified = self.net.hosts[host].answers_after;
        let looked_up = match this.looked_up {
            Some(_) => self.net.lookups.longest_wait(this.wanted.on_full),
            None => Duration::ZERO,
        };
        let waits = match reason {
            DropReason::LookupsFull if this.wanted.on_full == OnFull::Pause => verified + looked_up,
            DropReason::OutOfDate | DropReason::HoldFull | DropReason::LookupsFull => verified,
            DropReason::DedupFull
            | DropReason::HoldExpired
            | DropReason::LanesFull
            | DropReason::UndecidedSource
            | DropReason::VerdictsFull => verified + looked_up,
            DropReason::Unanswered if plan.asks.is_some() => ANSWER_TIMEOUT + looked_up,
            DropReason::Unanswered => looked_up,
            _ => self.waits_at_most(sub),
        };
        // Notices round to whole milliseconds.
        waits + Duration::from_millis(1)
    }

    /// Whether a publication falls within one of the drop windows.
    pub(super) fn may_be_dropped(&self, number: u32, drops: &[Drops]) -> bool {
        let fact = self.oracle.publications[number as usize].fact;
        let holds = self.oracle.holds.iter();
        let came = holds.flat_map(|hold| {
            let client_run = self.oracle.upstreams[hold.upstream].client_run;
            let arrived = hold.arrived.iter().filter(|(of, _)| *of == number);
            arrived.map(move |(_, at)| (client_run, *at))
        });
        let came: Vec<(usize, Instant)> = came.collect();
        drops.iter().any(|drops| match *drops {
            Drops::Outlived { at } => {
                fact.is_some_and(|fact| fact.has_ttl() && fact.expires_at < at)
            }
            Drops::Published { from, to } => {
                fact.is_some_and(|fact| (from..=to).contains(&fact.published_at))
            }
            Drops::Within {
                client_run,
                from,
                to,
                waits,
            } => {
                let clock = &self.net.hosts[self.oracle.client_runs[client_run].host].clock;
                let mut came = came.iter().filter(|(of, _)| *of == client_run);
                came.any(|(_, at)| {
                    // Time spent suspended extends the wait.
                    let waits = (waits + clock.slept_since(*at)).as_millis() as i64;
                    let at = (at.as_micros() / 1000) as i64;
                    (from.saturating_sub(waits)..=to).contains(&at)
                })
            }
        })
    }
}
