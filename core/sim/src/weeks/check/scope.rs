//! What one run of a reader is owed, what it can have lost, and which limits it has exceeded.
//!
//! All clocks are right. Times without a type are milliseconds since the start of the world.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use tidings::code::DropReason;
use tidings::{Instant, WallMs};
use tidings::{Notice, SequenceId};

use super::NOTICE_DELAY;
use crate::clock::START;
use crate::frame_log::Fact;
use crate::world::history::{Entry, History, Publication, ReaderRun, Stored, Stream};
use crate::world::scenario::{DiskOp, Op, Scenario, Wants};

/// A run that began this long after a reader's start is owed from number 1.
const TOLERANCE: i64 = 5 * 60_000;
/// The reader and the checker can differ by this much about a time, because frames take time.
const TRANSIT: i64 = 100;

/// A key, a topic and an epoch.
pub(super) type Sequence = (usize, u8, u64);

pub(super) fn sequence_of(made: &Publication) -> Sequence {
    (
        made.key,
        made.topic,
        made.place.map_or(0, |(epoch, _)| epoch),
    )
}

fn millis(at: Instant) -> i64 {
    (at.as_micros() / 1000) as i64
}

/// When a fact's run began, as far as that fact shows: the earlier of its epoch and its date.
fn began(fact: &Fact) -> i64 {
    let began = WallMs::new(fact.epoch / 1000).min(fact.published_at);
    began.since(START)
}

/// The first publication of a sequence that has arrived at the reader.
#[derive(Clone, Copy)]
struct Arrival {
    at: Instant,
    began: i64,
}

pub(super) struct Scope<'a> {
    scenario: &'a Scenario,
    pub(super) history: &'a History,
    stream: &'a Stream,
    pub(super) run_index: usize,
    run: &'a ReaderRun,
    /// This run, and those before it from which it has its position.
    lineage: &'a [ReaderRun],
    /// The reader has asked for what the station stored from this time on.
    start: i64,
    arrivals: BTreeMap<Sequence, Arrival>,
    /// The publications under each number, the original first.
    signed: BTreeMap<(Sequence, u64), Vec<&'a Publication>>,
}

impl<'a> Scope<'a> {
    pub(super) fn new(
        scenario: &'a Scenario,
        history: &'a History,
        stream: &'a Stream,
        run_index: usize,
    ) -> Self {
        let runs = &stream.runs[..=run_index];
        let first = runs.iter().rposition(|run| run.resumes_at == 0);
        let mut this = Self {
            scenario,
            history,
            stream,
            run_index,
            run: &runs[run_index],
            lineage: &runs[first.unwrap_or(0)..],
            start: 0,
            arrivals: BTreeMap::new(),
            signed: BTreeMap::new(),
        };
        this.start = this.find_start();
        for made in &history.publications {
            if let Some((_, seq)) = made.place {
                let place = (sequence_of(made), seq);
                this.signed.entry(place).or_default().push(made);
            }
        }
        for (at, fact) in this.events() {
            let (at, began) = (*at, began(fact));
            let sequence = this.sequence_of(fact);
            this.arrivals
                .entry(sequence)
                .or_insert(Arrival { at, began });
        }
        this
    }

    fn find_start(&self) -> i64 {
        let Some(accepted) = self.acceptances().next() else {
            return i64::MAX / 2;
        };
        let all = self.history.publications.iter();
        let entries = all.flat_map(|made| &made.stored);
        let removed = entries.filter(|entry| entry.removed.is_some_and(|at| at <= accepted));
        match self.stream.plan.wants {
            Wants::Oldest => removed
                .map(|entry| millis(entry.at))
                .max()
                .unwrap_or(-TRANSIT),
            Wants::Since(since) => millis(accepted).min(since as i64),
            Wants::Nothing | Wants::Now | Wants::Last => millis(accepted),
        }
    }

    pub(super) fn sequence(&self, of: &SequenceId) -> Sequence {
        let topic = self.scenario.topics.number(&of.topic);
        (self.history.nodes[&of.publisher], topic, of.epoch)
    }

    fn sequence_of(&self, fact: &Fact) -> Sequence {
        sequence_of(&self.history.publications[fact.number as usize])
    }

    fn events(&self) -> impl Iterator<Item = &'a (Instant, Fact)> + use<'a> {
        self.lineage.iter().flat_map(|run| &run.events)
    }

    /// The publications that arrived early enough for this run to report on them.
    pub(super) fn settled_events(&self) -> impl Iterator<Item = &'a (Instant, Fact)> + use<'a> {
        let ended = self.run.ended;
        let is_settled =
            move |at: Instant| ended.is_none_or(|end| end.saturating_since(at) > NOTICE_DELAY);
        self.run
            .events
            .iter()
            .filter(move |(at, _)| is_settled(*at))
    }

    fn acceptances(&self) -> impl Iterator<Item = Instant> {
        let entries = self.stream.entries_after(self.run_index);
        entries.filter_map(|(at, entry)| matches!(entry, Entry::Accepted).then_some(*at))
    }

    fn notices(&self) -> impl Iterator<Item = &Notice> {
        let entries = self.stream.entries_after(self.run_index);
        entries.filter_map(|(_, entry)| match entry {
            Entry::Notice(notice) => Some(notice),
            _ => None,
        })
    }

    fn signed(&self, sequence: Sequence, seq: u64) -> &[&'a Publication] {
        self.signed.get(&(sequence, seq)).map_or(&[], Vec::as_slice)
    }

    fn matches(&self, made: &Publication) -> bool {
        let topics = &self.scenario.topics;
        topics.matches(self.stream.plan.filter, made.topic)
    }

    /// Whether the reader has asked for a publication that the log has not lost.
    pub(super) fn is_owed(&self, made: &Publication) -> bool {
        let is_owed = |entry: &Stored| !entry.is_erased && millis(entry.at) > self.start + TRANSIT;
        self.matches(made) && made.stored.iter().any(is_owed)
    }

    /// Whether the reader may have asked for a number.
    pub(super) fn covers(&self, sequence: Sequence, seq: u64) -> bool {
        let mut entries = self.signed(sequence, seq).iter().flat_map(|of| &of.stored);
        entries.any(|entry| millis(entry.at) >= self.start - TRANSIT)
    }

    /// Whether this run must expect a sequence from number 1. Its live stream begins at the
    /// acceptance. Its replay begins at the first fact, or when the previous run ended. A position
    /// need not have that time until its reader has caught up.
    pub(super) fn owes_from_one(&self, sequence: Sequence) -> bool {
        let first_fact = self.run.events.first();
        let first_fact = first_fact.map(|(_, fact)| fact.published_at.since(START));
        let entries = self.stream.entries_after(self.run_index);
        let has_time = entries
            .take(self.run.resumes_at)
            .any(|(_, entry)| matches!(entry, Entry::Notice(Notice::CaughtUp)));
        let replay = match (self.stream.plan.wants, self.lineage) {
            (_, [.., previous, _]) if has_time => previous.ended.map(millis),
            (Wants::Last | Wants::Now, _) => None,
            (_, [.., previous, _]) => previous.ended.map(millis).max(first_fact),
            _ => first_fact,
        };
        let start = [replay, self.run.accepted.map(millis)]
            .into_iter()
            .flatten()
            .min();
        let began = self.arrivals[&sequence].began;
        start.is_some_and(|start| began > start.max(self.start) + TOLERANCE + TRANSIT)
    }

    /// Whether the reader has to assume that a sequence began after its start. That is wrong only
    /// if the epoch is ahead of the clock, and the publisher was quiet after the reader's start.
    pub(super) fn seems_new(&self, sequence: Sequence) -> bool {
        // Each run judges by the first fact that its lanes have not dropped.
        self.lineage.iter().any(|run| {
            let facts = run.events.iter().map(|(_, fact)| fact);
            let mut facts = facts.filter(|fact| self.sequence_of(fact) == sequence);
            let is_new = |fact: &Fact| began(fact) > self.start + TOLERANCE - TRANSIT;
            let first = facts.find(|fact| is_new(fact) || !self.is_dropped(sequence, fact.seq));
            first.is_some_and(is_new)
        })
    }

    /// Whether a number was used, and the reader cannot have had its original by this time.
    pub(super) fn is_out_of_reach(&self, sequence: Sequence, seq: u64, at: Instant) -> bool {
        let Some(made) = self.signed(sequence, seq).first() else {
            return false;
        };
        let is_lost = made
            .stored
            .iter()
            .all(|entry| millis(entry.at) <= self.start + TRANSIT || self.is_lost(entry, at));
        let has_arrived = self.run.events.iter().any(|(time, fact)| {
            let signed = (fact.number as usize, fact.published_at.since(START));
            *time <= at && signed == (made.payload, millis(made.at))
        });
        is_lost && !has_arrived || self.is_dropped(sequence, seq)
    }

    fn is_lost(&self, entry: &Stored, at: Instant) -> bool {
        entry.is_erased && self.was_rolled_back(entry.at, at)
            || entry.removed.is_some_and(|removed| removed <= at)
    }

    fn was_rolled_back(&self, from: Instant, to: Instant) -> bool {
        let mut ops = self.history.ops.iter();
        ops.any(|(at, op)| matches!(op, Op::Disk(_, DiskOp::Restore)) && (from..=to).contains(at))
    }

    /// Whether the log has lost entries, or one that the reader wants has expired.
    pub(super) fn may_have_gap(&self, at: Instant) -> bool {
        self.history.publications.iter().any(|made| {
            let mut entries = made.stored.iter();
            entries.any(|entry| {
                // The station cannot tell the topic of an entry that it no longer has.
                let is_gone = entry.is_erased || entry.removed.is_some();
                (is_gone || self.matches(made)) && self.is_lost(entry, at)
            })
        }) || self.was_rolled_back(Instant::ORIGIN, at)
    }

    /// Whether a publication is lost to the reader, and a `Gap` covers it.
    pub(super) fn is_in_gap(&self, made: &Publication) -> bool {
        let end = self.history.ops.last().map_or(made.at, |(at, _)| *at);
        let end = end.saturating_add(2 * NOTICE_DELAY);
        made.stored.iter().any(|entry| {
            let covers = |notice: &Notice| {
                let (from, to) = notice.window();
                let window = from.since(START) - TRANSIT..=to.since(START) + TRANSIT;
                matches!(notice, Notice::Gap { .. }) && window.contains(&millis(entry.at))
            };
            self.is_lost(entry, end) && self.notices().any(covers)
        })
    }

    pub(super) fn is_signed_again(&self, sequence: Sequence, seq: u64) -> bool {
        self.signed(sequence, seq).len() > 1
    }

    /// Whether different payloads have arrived under one number.
    pub(super) fn has_two_payloads(&self, sequence: Sequence, seq: u64, at: Instant) -> bool {
        let events = self.events().filter(|(time, fact)| {
            *time <= at && (self.sequence_of(fact), fact.seq) == (sequence, seq)
        });
        BTreeSet::from_iter(events.map(|(_, fact)| fact.number)).len() > 1
    }

    /// The sequences that have arrived by this time.
    fn sequences(&self, at: Instant) -> impl Iterator<Item = Sequence> {
        let arrived = self.arrivals.iter().filter(move |(_, of)| of.at <= at);
        arrived.map(|(sequence, _)| *sequence)
    }

    pub(super) fn has_greater_epoch(&self, (key, topic, epoch): Sequence, at: Instant) -> bool {
        let mut all = self.sequences(at);
        all.any(|other| (other.0, other.1) == (key, topic) && other.2 > epoch)
    }

    /// Whether the reader has exceeded `resting_lanes`.
    pub(super) fn may_evict(&self, at: Instant) -> bool {
        self.sequences(at).count() > self.scenario.client_limits.resting_lanes
    }

    /// Whether the reader has exceeded `lanes`.
    pub(super) fn may_drop(&self, at: Instant) -> bool {
        let lanes = BTreeSet::from_iter(self.sequences(at).map(|(key, topic, _)| (key, topic)));
        lanes.len() > self.scenario.client_limits.lanes
    }

    /// Whether a number has arrived when the lanes were full. The reader is told so, unless it dies
    /// first.
    pub(super) fn is_dropped(&self, sequence: Sequence, seq: u64) -> bool {
        let mut events = self.events();
        events.any(|(at, fact)| {
            let covers = |notice: &Notice| {
                let (from, to) = notice.window();
                let window = from.since(START) - TRANSIT..=to.since(START) + TRANSIT;
                matches!(
                    notice,
                    Notice::Dropped {
                        reason: DropReason::LanesFull,
                        ..
                    }
                ) && window.contains(&millis(*at))
            };
            let is_unsettled = self
                .run
                .ended
                .is_some_and(|end| end.saturating_since(*at) <= NOTICE_DELAY);
            (self.sequence_of(fact), fact.seq) == (sequence, seq)
                && self.may_drop(*at)
                && (is_unsettled || self.notices().any(covers))
        })
    }
}
