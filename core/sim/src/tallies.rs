//! Runs of an [`outbox`] that makes tallies. In odd seeds, the stations lie to the
//! readers.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `proof` | A reader has every fact of each span that a notice calls complete. |
//! | `cause` | With honest stations, no reader reports a loss. |
//! | `overdue` | With honest stations, a publisher is overdue only if they lack a recent tally. |
//! | `reach` | With honest stations, a reader of the whole history ends with a proof of it. |

use alloc::collections::BTreeSet;
use alloc::format;

use tidings::tally::Proof;
use tidings::wire::SKEW_MS;
use tidings::{Instant, Notice, WallMs};

use super::findings::Findings;
use super::net::START;
use super::trace::describe_notice;
use super::world::history::{Entry, History, Stream};
use super::world::scenario::{Op, OutboxOp, Scenario, Wants};
use super::{Options, Outcomes, Tally, outbox};

/// A proof is by its publisher's clock, which some runs set wrong for a while.
const CLOCK_SLACK_MS: u64 = 2 * SKEW_MS;

pub(super) fn run(seed: u64, options: &Options) -> Outcomes {
    let scenario = &Scenario::draw_tallies(seed);
    outbox::play(
        scenario,
        options,
        Tally::of_tallies_run(),
        |history, found| {
            let mut ops = history.ops.iter();
            let has_jump = ops.any(|(_, op)| matches!(op, Op::Outbox(OutboxOp::Jump(_))));
            let check = Check {
                scenario,
                history,
                slack: if has_jump { CLOCK_SLACK_MS } else { 0 },
            };
            let streams = history.streams.iter().enumerate();
            streams
                .map(|(reader, stream)| check.stream(reader, stream, found))
                .sum()
        },
    )
}

struct Check<'a> {
    scenario: &'a Scenario,
    history: &'a History,
    slack: u64,
}

impl Check<'_> {
    /// Returns the number of facts that the reader's last proof covers.
    fn stream(&self, reader: usize, stream: &Stream, found: &mut Findings) -> u64 {
        let (is_honest, mut last) = (!self.scenario.has_liars, None);
        for run in 0..stream.runs.len() {
            let mut had = BTreeSet::new();
            for (at, entry) in stream.entries_after(run) {
                let notice = match entry {
                    Entry::Fact(number, _) => {
                        had.insert(*number);
                        continue;
                    }
                    Entry::Notice(notice) => notice,
                    Entry::Accepted | Entry::Start => continue,
                };
                let describe = || format!("reader {reader}: {}", describe_notice(notice));
                if let Notice::Overdue { proof }
                | Notice::Tally { proof }
                | Notice::Unproven {
                    proof: Some(proof), ..
                } = notice
                {
                    last = Some(*proof);
                    if let Some(lacking) = self.covered(stream, proof).find(|it| !had.contains(it))
                    {
                        found.add("proof", || {
                            format!("{}, but it lacks #{lacking}", describe())
                        });
                    }
                }
                if is_honest
                    && notice.is_loss()
                    && !self.is_from_the_future(notice)
                    && !self.is_hole_at_the_start(stream, &had, notice)
                {
                    found.add("cause", describe);
                }
                if is_honest && matches!(notice, Notice::Overdue { .. }) && self.is_alive(*at) {
                    found.add("overdue", describe);
                }
            }
        }
        let newest = self.history.publications.last().map(|made| wall(made.at));
        let is_whole = |proof: Proof| proof.from.is_none() && Some(proof.until) > newest;
        if is_honest && stream.plan.wants == Wants::Oldest && !last.is_some_and(is_whole) {
            found.add("reach", || format!("reader {reader} ends with {last:?}"));
        }
        last.map_or(0, |proof| self.covered(stream, &proof).count() as u64)
    }

    /// The facts of a reader's filter that were stored within the span of a proof.
    fn covered(&self, stream: &Stream, proof: &Proof) -> impl Iterator<Item = usize> {
        let (from, until) = (proof.from, proof.until.saturating_sub(self.slack));
        let from = from.map(|from| from.saturating_add(self.slack));
        let (filter, all) = (stream.plan.filter, self.history.publications.iter());
        all.enumerate().filter_map(move |(number, made)| {
            let is_within = from < Some(wall(made.at)) && wall(made.at) < until;
            let is_wanted = self.scenario.topics.matches(filter, made.topic);
            (is_within && is_wanted && !self.history.never_stored.contains(&number))
                .then_some(number)
        })
    }

    /// A reader that joins a run expects its start if the epoch is far ahead (docs/guarantees.md).
    fn is_from_the_future(&self, notice: &Notice) -> bool {
        let Notice::Skipped { of, first: 1, .. } = notice else {
            return false;
        };
        self.history.publications.iter().any(|made| {
            let limit = wall(made.at).saturating_add(SKEW_MS).as_millis();
            made.place == Some((of.epoch, 1)) && of.epoch / 1000 > limit
        })
    }

    /// A reader can get one fact from before its start, as a late copy. If it then lacks the next
    /// ones, which are as old, its order reports a true hole (docs/guarantees.md).
    fn is_hole_at_the_start(
        &self,
        stream: &Stream,
        had: &BTreeSet<usize>,
        notice: &Notice,
    ) -> bool {
        let Notice::Skipped { of, first, last } = notice else {
            return false;
        };
        let made = &self.history.publications;
        let find = |seq| made.iter().position(|it| it.place == Some((of.epoch, seq)));
        let start = match stream.plan.wants {
            Wants::Now => stream.runs.iter().find_map(|run| run.accepted).map(wall),
            Wants::Since(since) => Some(START.saturating_add(since)),
            _ => None,
        };
        let is_lacking_and_early =
            |it: usize| !had.contains(&it) && Some(wall(made[it].at)) < start;
        find(first - 1).is_some_and(|it| had.contains(&it))
            && (*first..=*last).all(|seq| find(seq).is_some_and(is_lacking_and_early))
    }

    /// Whether the stations have had a recent tally for a minute.
    fn is_alive(&self, now: Instant) -> bool {
        let patience = 2 * self.scenario.tally.unwrap_or(0) + SKEW_MS;
        self.history.tallies.iter().any(|(at, until)| {
            let is_known = wall(*at).saturating_add(60_000) < wall(now);
            is_known
                && *until <= wall(*at)
                && until.saturating_add(patience) >= wall(now).saturating_add(self.slack)
        })
    }
}

fn wall(at: Instant) -> WallMs {
    START.saturating_add(at.as_micros() / 1000)
}
