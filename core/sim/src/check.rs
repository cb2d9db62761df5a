//! Compares the output of every stream with the oracle. Each submodule checks one group of rules.

mod answers;
mod commits;
mod drops;
mod fates;
mod gap_windows;
mod jobs;
mod ledger;
mod notice_cause;
mod order;
mod resending;
mod resources;
mod unopened;
mod unsubscribe_race;
mod verdicts;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

pub(super) use self::resources::{check_wakeups, memory_violations};
use super::findings::Findings;
use super::oracle::Upstream;
use super::report::Broken;
use super::run::{Run, StreamItem};
use super::timing_bounds::ANSWER_TIMEOUT;
use tidings::Instant;
use tidings::Notice;

/// Identifies a sequence: the publisher's key, the topic and the epoch.
pub(super) type Sequence = (u8, u8, u64);

/// The items of one stream, grouped by kind.
#[derive(Debug, Default)]
pub(super) struct StreamSummary<'a> {
    /// Facts in delivery order: stream position, publication number, late flag.
    pub(super) facts: Vec<(usize, u32, bool)>,
    pub(super) notices: Vec<(usize, Instant, &'a Notice)>,
    pub(super) missed: u64,
    pub(super) lost_notices: u64,
    pub(super) dropped: u64,
    /// Skipped ranges: stream position, sequence, first seq, last seq.
    pub(super) skipped: Vec<(usize, Sequence, u64, u64)>,
    pub(super) conflicts: Vec<(Sequence, u64, u64)>,
    /// Unopened facts: stream position, sequence, seq.
    pub(super) unopened: Vec<(usize, Sequence, u64)>,
}

impl StreamSummary<'_> {
    /// Returns the sequence and seq of each unopened fact.
    fn not_opened(&self) -> impl Iterator<Item = (Sequence, u64)> {
        self.unopened.iter().map(|(_, of, seq)| (*of, *seq))
    }

    /// Whether a `Resynced` is among the notices directly before `place`.
    fn forgot_before(&self, place: usize) -> bool {
        let next = self.notices.partition_point(|(at, ..)| *at < place);
        let before = self.notices[..next].iter().rev().enumerate();
        before
            .take_while(|(back, (at, ..))| at + back + 1 == place)
            .any(|(_, (.., notice))| matches!(notice, Notice::Resynced { .. }))
    }
}

/// A lookup table shared by the checkers.
#[derive(Debug)]
pub(super) struct Index {
    /// Publication numbers by key, topic, epoch and seq.
    pub(super) by_number: BTreeMap<(u8, u8, u64, u64), Vec<u32>>,
}

impl Index {
    fn new(run: &Run) -> Self {
        let mut by_number: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        for (number, made) in run.oracle.publications.iter().enumerate() {
            if let Some(fact) = made.fact.filter(|_| !made.one) {
                let key = (made.key, made.topic, fact.epoch, fact.seq);
                by_number.entry(key).or_default().push(number as u32);
            }
        }
        Self { by_number }
    }

    /// The epochs of a publisher on a topic.
    pub(super) fn epochs(&self, key: u8, topic: u8) -> Vec<u64> {
        let all = self
            .by_number
            .range((key, topic, 0, 0)..=(key, topic, u64::MAX, u64::MAX));
        let mut epochs: Vec<u64> = all.map(|((_, _, epoch, _), _)| *epoch).collect();
        epochs.dedup();
        epochs
    }
}

impl Run {
    /// Runs every checker and returns the violations.
    pub(super) fn check_all(&mut self) -> Vec<Broken> {
        let wrong = core::mem::take(&mut self.violations);
        let mut broken: Vec<Broken> = wrong
            .into_iter()
            .map(|(rule, how)| Broken { rule, how })
            .collect();
        for how in core::mem::take(&mut self.oracle.broken) {
            broken.push(Broken { rule: "wire", how });
        }
        self.tally.runs = 1;
        self.tally
            .fault(super::Fault::ForgedPath, self.oracle.forged);
        self.tally
            .fault(super::Fault::TurnedBack, self.oracle.turned_back);
        self.tally
            .fault(super::Fault::DuplicateCopies, self.oracle.copies);
        self.tally
            .fault(super::Fault::Reordered, self.oracle.reordered);
        self.tally
            .fault(super::Fault::QuotaMet, self.oracle.quota_met());
        self.net.group_keys.add_to(&mut self.tally);
        self.net.lookups.add_to(&mut self.tally);
        self.tally
            .fault(super::Fault::RefusedAtLimit, self.oracle.refused_at_limit);
        if !broken.is_empty() {
            // The run was aborted, so the remaining rules do not apply.
            return broken;
        }
        self.stale = self.all_stale();
        self.reassign_upstreams();
        self.correct_arrivals();
        let index = Index::new(self);
        let mut found = Findings::default();
        let mut tally = super::Tally::default();
        for sub in 0..self.subs.len() {
            let sorted = self.summarize_stream(sub);
            tally.delivered += sorted.facts.len() as u64;
            self.check_once(sub, &sorted, &mut found);
            self.check_order(sub, &sorted, &mut found);
            self.check_ledger(sub, &sorted, &index, &mut tally, &mut found);
            self.check_fates(sub, &sorted, &mut found);
            self.check_unopened(sub, &sorted, &mut found);
            self.check_causes(sub, &sorted, &index, &mut found);
            self.check_windows(sub, &sorted, &mut found);
            self.check_commits(sub, &sorted, &index, &mut found);
        }
        self.check_answers(&mut found);
        self.check_jobs(&mut found);
        self.check_epochs(&mut found);
        self.check_stations(&mut found);
        self.check_tickets(&mut found);
        check_wakeups(&self.net, &mut found);
        self.tally.add(&tally);
        found.into_broken()
    }

    /// Returns each inbox and publication that was out of date once its signature was
    /// verified.
    fn all_stale(&self) -> BTreeSet<(usize, u32)> {
        let holds = self.oracle.holds.iter();
        let stale = holds.flat_map(|hold| {
            let Upstream {
                client_run, inbox, ..
            } = self.oracle.upstreams[hold.upstream];
            let host = self.oracle.client_runs[client_run].host;
            let verified = self.net.hosts[host].answers_after;
            let arrived = hold.arrived.iter();
            let late = arrived.filter(move |(number, at)| {
                !self.is_live_at(host, *number, at.saturating_add(verified))
            });
            late.map(move |(number, _)| (inbox, *number))
        });
        stale.collect()
    }

    fn summarize_stream(&self, sub: usize) -> StreamSummary<'_> {
        let mut sorted = StreamSummary::default();
        for (place, (at, told)) in self.subs[sub].items.iter().enumerate() {
            let notice = match told {
                StreamItem::Fact { number, late } => {
                    sorted.facts.push((place, *number, *late));
                    continue;
                }
                StreamItem::Notice(notice) => notice,
            };
            sorted.notices.push((place, *at, notice));
            match notice {
                Notice::Lagged {
                    missed, notices, ..
                } => {
                    sorted.missed += missed;
                    sorted.lost_notices += notices;
                }
                Notice::Dropped { count, .. } => sorted.dropped += count,
                Notice::Skipped { of, first, last } => {
                    if let Some(of) = self.numbering(of) {
                        sorted.skipped.push((place, of, *first, *last));
                    }
                }
                Notice::Conflict {
                    of, first, last, ..
                } => {
                    if let Some(of) = self.numbering(of) {
                        sorted.conflicts.push((of, *first, *last));
                    }
                }
                Notice::Unopened { of, seq, .. } => {
                    if let Some(of) = self.numbering(of) {
                        sorted.unopened.push((place, of, *seq));
                    }
                }
                _ => {}
            }
        }
        sorted
    }

    /// Converts a notice's sequence id to the simulator's indices.
    pub(super) fn numbering(&self, of: &tidings::SequenceId) -> Option<Sequence> {
        let key = self.key_of(&of.publisher)?;
        Some((key, self.plan.topics.number(&of.topic), of.epoch))
    }

    /// Returns the sequence and seq that a publication had on the wire.
    pub(super) fn place_of(&self, number: u32) -> Option<(Sequence, u64)> {
        let made = self.oracle.publications.get(number as usize)?;
        let fact = made.fact?;
        Some(((made.key, made.topic, fact.epoch), fact.seq))
    }
}

/// Formats a publication so that it can be found in a trace.
pub(super) fn describe(number: u32, place: Option<(Sequence, u64)>) -> String {
    match place {
        Some(((key, topic, epoch), seq)) => {
            alloc::format!("#{number} (key {key}, topic {topic}, epoch {epoch}, seq {seq})")
        }
        None => alloc::format!("#{number}"),
    }
}
